// A sorted list behaves like a sorted array, whichever of its pieces are loaded, in every thread.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { countEntry, emptyCounts, type Slots } from '../../../dist/core/indexing/counts.js'
import { ListMemory } from '../../../dist/core/indexing/list-memory.js'
import { ListReader } from '../../../dist/core/indexing/list-reader.js'
import { createListMemory, listFlag } from '../../../dist/core/indexing/list-view.js'
import { end, mergeEntryPages } from '../../../dist/core/indexing/pages.js'
import { type Gap, SortedList } from '../../../dist/core/indexing/sorted-list.js'
import { termsOf } from '../../../dist/core/indexing/terms.js'
import { seeds } from '../../support/runs.js'

const slots: Slots = { name: 'two', slots: 2, slotOf: (entry) => Number(entry) % 2 }

describe('a sorted list', () => {
  it.each(seeds(1, 10))(
    'pages and counts like an array while it is loaded and unloaded (seed %i)',
    (seed) => {
      const random = seededRandom(seed, 1)
      const anyEntry = () => String(randomBelow(random, 4_000)).padStart(4, '0')
      const memory = createListMemory(0)
      const list = new SortedList(new ListMemory(memory), 'name', false)
      const reader = new ListReader(memory)
      list.publish(listFlag.isReady, Infinity)
      const model = new Map<string, number>()
      const within = (from: string, to: string) =>
        [...model.keys()].filter((entry) => entry >= from && entry < to).sort()
      function loading<T extends object>(read: () => T | Gap | undefined): T {
        for (let found = read(); ; found = read()) {
          if (found === undefined) continue
          if (!('gap' in found)) return found
          const stored = within(found.gap.from, found.gap.to)
          const to = stored[300] ?? found.gap.to
          list.fill(
            { ...found.gap, to },
            stored.slice(0, 300).map((entry) => ({ entry, ends: model.get(entry) as number })),
          )
        }
      }
      for (let step = 0; step < 60; step++) {
        const removesUpTo = step % 10 === 9 ? anyEntry() : ''
        for (const entry of [...within('', removesUpTo), ...Array.from({ length: 400 }, anyEntry)]) {
          if (model.has(entry)) list.move({ entry, ends: model.get(entry) as number }, undefined)
          model.delete(entry)
          if (entry < removesUpTo || random() < 0.2) continue
          model.set(entry, seed % 2 === 1 || random() < 0.001 ? step + random() * 5 : Infinity)
          list.move(undefined, { entry, ends: model.get(entry) as number })
        }
        // The clock also moves backwards.
        const wall = step + 10 * (random() - 0.5)
        const how = { isPinned: () => random() < 0.1, keptFrom: list.reads, isForced: random() < 0.2, wall }
        if (random() < 0.6) list.unload(0, randomBelow(random, 5_000), how)
        const [from, to] = random() < 0.3 ? ['', end] : [anyEntry(), anyEntry() + (random() < 0.5 ? end : '')]
        const wanted = { from, to, limit: 1 + randomBelow(random, 900), isReverse: random() < 0.5 }
        const live = within(from, to).filter((entry) => (model.get(entry) as number) > wall)
        const page = {
          entries: (wanted.isReverse ? live.toReversed() : live).slice(0, wanted.limit),
          isCut: live.length > wanted.limit,
        }
        expect(reader.read('name', wanted, wall) ?? page).toEqual(page)
        expect(loading(() => list.page(wanted, wall))).toEqual(page)
        expect(reader.read('name', wanted, wall)).toEqual(page)
        const counts = emptyCounts(slots)
        for (const entry of within(from, to)) countEntry(counts, slots, entry, model.get(entry) as number, 1)
        if (random() < 0.5) expect(loading(() => list.countWithin(wanted, slots, 2))).toEqual(counts)
        expect(list.count).toBe(list.pieces.flatMap((piece) => piece.entries()).length)
      }
    },
  )

  it('merges pages only up to the first point at which one of them is truncated', () => {
    const pages = [
      { entries: ['a', 'c'], isCut: true },
      { entries: ['a', 'b', 'd'], isCut: false },
    ]
    const byKey = { fields: [], isReverse: false }
    expect(mergeEntryPages(pages, 9, byKey)).toEqual({ entries: ['a', 'b', 'c'], isCut: true })
    expect(mergeEntryPages(pages, 2, byKey)).toEqual({ entries: ['a', 'b'], isCut: true })
    expect(mergeEntryPages([pages[1] as never], 9, byKey)).toEqual({ entries: ['a', 'b', 'd'], isCut: false })
  })

  it('counts a key once toward the limit, wherever the replicas list it', () => {
    const [a1, b2, a3, c4] = [...'abac'].map((key, at) => termsOf([at]) + key)
    const pages = [
      [a1, b2],
      [b2, a3],
    ].map((entries) => ({ entries, isCut: false }))
    const byValue = { fields: ['v'], isReverse: false }
    expect(mergeEntryPages(pages, 2, byValue)).toEqual({ entries: [a1, b2, a3], isCut: false })
    pages.push({ entries: [c4], isCut: false })
    expect(mergeEntryPages(pages, 2, byValue)).toEqual({ entries: [a1, b2, a3], isCut: true })
  })
})
