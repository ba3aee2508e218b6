// Tests an incremental round over the unflushed slots while objects are added, removed and moved. By its end,
// the round has handed out every object that was unflushed at its start, each part in hash order.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { UnflushedSlots } from '../../../dist/storage/buffer/unflushed-slots.js'
import { runs } from '../../support/runs.js'

const slots = 300

interface Story {
  readonly words: Int32Array
  readonly unflushed: UnflushedSlots
  /** The hashes of the unflushed objects, by slot. */
  readonly there: Map<number, number>
  /** The objects that existed when the round started and have not been handed out yet. */
  waiting: Set<number>
}

type Step = (story: Story) => void

const slot = fc.nat(slots - 1)

const add = fc.tuple(slot, fc.nat(0xffff)).map(([at, name]): Step => {
  // Each object gets a distinct hash.
  const hash = (Math.imul(name, 0x9e37_79b1) ^ at) | 0
  return ({ words, unflushed, there, waiting }) => {
    waiting.delete(there.get(at) ?? 0)
    words[2 * at] = hash
    there.set(at, hash)
    unflushed.add(at)
  }
})

const remove = slot.map((at): Step => {
  return ({ unflushed, there, waiting }) => {
    waiting.delete(there.get(at) ?? 0)
    there.delete(at)
    unflushed.remove(at)
  }
})

/** Moves an object, as a removal from the index does with the entries that follow it. */
const move = fc.tuple(slot, slot).map(([a, b]): Step => {
  const [to, from] = [Math.min(a, b), Math.max(a, b)]
  return ({ words, unflushed, there }) => {
    const hash = there.get(from)
    if (to === from || there.has(to)) return
    words[2 * to] = words[2 * from] as number
    unflushed.move(from, to)
    unflushed.remove(from)
    there.delete(from)
    if (hash !== undefined) there.set(to, hash)
  }
})

const handOut: Step = ({ unflushed, there, waiting }) => {
  if (unflushed.left === 0) return
  const { firstHash: first } = unflushed
  for (const [at, hash] of there) {
    if (hash !== first) continue
    unflushed.remove(at)
    there.delete(at)
  }
  waiting.delete(first)
  unflushed.advance()
}

const begin: Step = (story) => {
  expect(story.unflushed.beginRound()).toBe(story.there.size)
  story.waiting = new Set(story.there.values())
}

const step = fc.oneof(
  { weight: 8, arbitrary: add },
  { weight: 2, arbitrary: remove },
  { weight: 3, arbitrary: move },
  { weight: 8, arbitrary: fc.constant(handOut) },
  { weight: 1, arbitrary: fc.constant(begin) },
)

test('a round hands out every object that existed at its start, despite concurrent changes', () => {
  const stories = fc.tuple(fc.integer({ min: 1, max: 40 }), fc.array(step, { maxLength: 800, size: 'max' }))
  fc.assert(
    fc.property(stories, ([together, steps]) => {
      const words = new Int32Array(2 * slots)
      const unflushed = new UnflushedSlots(words, 0, slots, together)
      const story: Story = { words, unflushed, there: new Map(), waiting: new Set() }
      for (const run of steps) {
        run(story)
        if (unflushed.left === 0) expect([...story.waiting]).toEqual([])
        expect(unflushed.left).toBeGreaterThanOrEqual(0)
      }
      const found: number[] = []
      unflushed.each((at) => found.push(at))
      expect(found).toEqual([...story.there.keys()].sort((a, b) => a - b))
      for (let i = 0; unflushed.left > 0; i++) {
        expect(i).toBeLessThan(2 * slots)
        handOut(story)
      }
      expect([...story.waiting]).toEqual([])
    }),
    { numRuns: runs(300) },
  )
})

test('a round proceeds from the last slots to the first, with each part in hash order', () => {
  const words = new Int32Array(2 * 1000)
  const unflushed = new UnflushedSlots(words, 0, 1000, 320)
  for (let at = 0; at < 1000; at++) {
    words[2 * at] = Math.imul(at + 1, 0x9e37_79b1)
    unflushed.add(at)
  }
  expect(unflushed.beginRound()).toBe(1000)
  const lists: number[] = []
  for (; unflushed.left > 0; unflushed.advance()) lists.push(unflushed.firstHash >>> 24)
  expect(lists).toHaveLength(1000)
  // Parts consist of whole 32-slot words. The highest word has only 8 slots.
  for (const [from, to] of [
    [0, 328],
    [328, 648],
    [648, 968],
  ] as const) {
    const part = lists.slice(from, to)
    expect(part).toEqual([...part].sort((a, b) => a - b))
    expect(part[0]).toBeLessThan(8)
  }
})
