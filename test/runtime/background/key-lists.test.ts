// Tests listing keys from memory. Every page contains exactly the keys that are live in that turn, each once,
// regardless of writes, deletes and expiry since the first page.

import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import type { Key } from '../../../dist/base/units.js'
import { keysIn } from '../../../dist/core/protocol/key-list.js'
import type { ListedForm, RowsRead } from '../../../dist/core/protocol/pages.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { KeyLists, type KeysWanted } from '../../../dist/runtime/background/key-lists.js'
import { runs } from '../../support/runs.js'
import { handDriven } from '../hand-driven.js'

const wall = 1_000_000

/** Yields few distinct hashes, so that keys collide. All fall into partition 0 or 1 of 16. */
const hashOf = (key: string) => (key.length % 7) * 0x0400_0000 + (key.charCodeAt(key.length - 1) % 3)

function encoded(key: string, what: { deleted?: boolean; expires?: number } = {}): Uint8Array {
  const dot = { actor: 5, counter: 1 }
  const sibling = {
    dot,
    stamp: 1,
    expires: what.expires ?? 0,
    deleted: what.deleted ?? false,
    encoding: withMode(1, 'siblings', false, 3),
    value: Buffer.from(what.deleted === true ? '' : 'value'),
  }
  return encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hashOf(key))
}

/** Pumps the collection of hashes until the page can be built. */
function pageOf(lists: KeyLists, wanted: KeysWanted): RowsRead {
  let page: RowsRead | undefined
  lists.prepare(wanted, 0, (make) => {
    page = make(wall)
  })
  while (page === undefined && lists.pump());
  return page as RowsRead
}

function bench() {
  const { memory, storage } = handDriven()
  const partitionOf = (hash: number) => storage.trees.partitionOf(hash)
  const lists = new KeyLists(memory, partitionOf, (key) => hashOf(key))
  const page = (partition: number, prefix: string, after: string, limit: number, form: ListedForm = 'keys') =>
    pageOf(lists, { partition, prefix, after, limit, form })
  const put = (key: string, what?: { deleted?: boolean; expires?: number }) =>
    void memory.put(key as Key, hashOf(key), encoded(key, what), 'flushed')
  return { memory, lists, page, put, partitionOf }
}

const text = fc.string({ minLength: 1, maxLength: 8, unit: fc.constantFrom('a', 'b', 'ÿ', '\x01') })
const change = fc.record({
  key: text,
  bucket: fc.constantFrom('one\0', 'two\0'),
  kind: fc.constantFrom('put', 'put', 'put', 'delete', 'expire', 'remove'),
})

describe('a listing from memory', () => {
  it('contains each surviving key once and no previously deleted key, despite concurrent changes', () => {
    fc.assert(
      fc.property(
        fc.array(change, { maxLength: 60 }),
        fc.array(change, { maxLength: 60 }),
        fc.integer({ min: 1, max: 9 }),
        fc.constantFrom('', 'a', 'ab'),
        (before, during, limit, begins) => {
          const { page, put, memory, partitionOf } = bench()
          const live = new Set<string>()
          const apply = ({ key, bucket, kind }: (typeof before)[number]) => {
            const internal = bucket + key
            if (kind === 'remove') memory.remove(internal as Key, hashOf(internal))
            else if (kind === 'put') put(internal)
            else put(internal, kind === 'delete' ? { deleted: true } : { expires: wall - 1 })
            if (kind === 'put') live.add(internal)
            else live.delete(internal)
          }
          for (const one of before) apply(one)
          const prefix = `one\0${begins}`
          const lasting = new Set(live)
          const everLive = new Set(live)
          const found: string[] = []
          for (const partition of [0, 1]) {
            for (let after: string | undefined = ''; after !== undefined;) {
              const { keys, count, next } = page(partition, prefix, after, limit)
              const some = keysIn(keys as Uint8Array).map((key) => `one\0${key.toString('latin1')}`)
              expect(some.length).toBe(count)
              found.push(...some)
              after = next
              for (const one of during.splice(0, 3)) {
                apply(one)
                const internal = one.bucket + one.key
                if (live.has(internal)) everLive.add(internal)
                else lasting.delete(internal)
              }
            }
          }
          expect(new Set(found).size).toBe(found.length)
          const isDue = (key: string) => key.startsWith(prefix) && partitionOf(hashOf(key)) < 2
          for (const key of lasting) if (isDue(key)) expect(found).toContain(key)
          for (const key of found) expect(everLive.has(key) && isDue(key)).toBe(true)
        },
      ),
      { numRuns: runs(400) },
    )
  })

  it('counts the same keys that it would list', () => {
    const { page, put } = bench()
    for (const key of ['a', 'b', 'c', 'd']) put(`one\0${key}`)
    put('one\0b', { deleted: true })
    put('one\0c', { expires: wall })
    const counts = [0, 1].map((partition) => page(partition, 'one\0', '', 1, 'count').count as number)
    expect(counts[0] as number).toBe(2 - (counts[1] as number))
  })

  it('includes tombstones, in key order, when it lists versions', () => {
    const { page, put } = bench()
    for (const key of ['ab', 'aa', 'ac']) put(`one\0${key}`, { deleted: key === 'aa' })
    const keys = [0, 1].flatMap((partition) =>
      page(partition, 'one\0', '', 9, 'versions').rows.map(({ key }) => key),
    )
    expect(keys).toEqual(['one\0aa', 'one\0ab', 'one\0ac'])
  })

  it('frees its hashes some time after the last page', () => {
    const { lists, memory, page, put } = bench()
    put('one\0a')
    page(0, 'one\0', '', 9)
    const forget = vi.spyOn(memory, 'forgetNewHashes')
    lists.releaseIdle(1)
    expect(forget).not.toHaveBeenCalled()
    lists.releaseIdle(60_000)
    expect(forget).toHaveBeenCalledOnce()
  })
})
