// A walk over a partition visits every row once, page by page. It prefers newer versions in memory, and
// includes volatile keys. If the store fails, the page fails; it is never silently truncated.

import fc from 'fast-check'
import { describe, expect, it, vi } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import type { Key } from '../../../dist/base/units.js'
import { vnodeAddress } from '../../../dist/core/protocol/address.js'
import { keysIn } from '../../../dist/core/protocol/key-list.js'
import type { ListedForm, RowsRead } from '../../../dist/core/protocol/pages.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { decodeObject, encodeObject } from '../../../dist/core/versions/object-codec.js'
import { Admission } from '../../../dist/runtime/background/admission.js'
import { Walks } from '../../../dist/runtime/background/walks.js'
import { Journal } from '../../../dist/runtime/commit/journal.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import { runs } from '../../support/runs.js'
import { handDriven, journalHooks } from '../hand-driven.js'

const partition = 3
/** A hash that falls into `partition`, out of sixteen partitions. */
const hash = 0x3800_0000

function bytesOf(value: string, stamp = 1, deleted = false): Uint8Array {
  const dot = { actor: 5, counter: 1 }
  const encoding = withMode(1, 'siblings', false, 3)
  const sibling = { dot, stamp, expires: 0, deleted, encoding, value: Buffer.from(value) }
  return encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
}

/** Adds an object to the partition's hash tree. A walk skips the store if the tree is empty. */
function withKnownObject() {
  // If memory held all objects, client pages would be served from memory (see key-lists.test.ts).
  const driven = handDriven({ complete: false })
  driven.storage.trees.update(hash, undefined, bytesOf('known'), 0)
  return driven
}

function bench() {
  const driven = withKnownObject()
  const answers: RowsRead[] = []
  const journal = new Journal(driven.ports, driven.storage, { ...journalHooks, partitionOf: () => partition })
  const walks = new Walks(
    driven.ports,
    driven.storage,
    journal,
    () => hash,
    ({ message }) => void answers.push(message as RowsRead),
    new Admission(driven.ports.now, undefined),
    { asOf: 0, advance: () => true, of: () => undefined },
  )
  const store = (key: string, bytes: Uint8Array, of = partition) =>
    driven.store.rows.set(objectRow(of, key as Key), bytes)
  const remember = (
    key: string,
    bytes: Uint8Array,
    state: 'flushed' | 'unflushed' | 'volatile' = 'flushed',
  ) => driven.memory.put(key as Key, hash, bytes, state)
  const ask = (wanted: {
    prefix?: string
    after?: string
    limit?: number
    since?: number
    begunAt?: number
    form?: ListedForm
  }) => {
    walks.sendPage({
      asker: vnodeAddress(1, partition),
      partition,
      owner: 0,
      request: 1,
      prefix: wanted.prefix ?? '',
      after: wanted.after ?? '',
      limit: wanted.limit ?? 100,
      begunAt: wanted.begunAt ?? driven.clock.now,
      since: wanted.since ?? 0,
      priority: 'client',
      ...(wanted.form && { form: wanted.form }),
    })
  }
  const page = (wanted: Parameters<typeof ask>[0]) => {
    ask(wanted)
    const walk = driven.store.walks.shift()
    if (walk === undefined) throw new Error('the store was not asked')
    walk.end()
    return answers.pop() as RowsRead
  }
  const all = (options: { prefix?: string; limit: number; since?: number }) => {
    const keys: string[] = []
    let after: string | undefined = ''
    for (let pages = 0; after !== undefined; pages++) {
      if (pages > 1_000) throw new Error('a walk without end')
      const response: RowsRead = page({ ...options, after })
      keys.push(...response.rows.map(({ key }) => key))
      expect(response.rows.length).toBeLessThanOrEqual(options.limit)
      after = response.next
    }
    return keys
  }
  const { clock, store: disk, memory } = driven
  const { trees } = driven.storage
  return { clock, disk, memory, trees, walks, answers, journal, store, remember, ask, page, all }
}

const texts = (response: RowsRead) =>
  response.rows.map(({ object }) => `${decodeObject(object, hash).siblings[0]?.value}`)

it('a walk does not read the store if the hash tree of the partition is empty', () => {
  const { ask, answers, trees, disk } = bench()
  const known = bytesOf('known')
  trees.update(hash, { bytes: known, start: 0, end: known.length }, undefined, 0)
  ask({})
  expect(answers).toEqual([{ type: 'rows-read', rows: [], next: undefined, failed: false }])
  expect(disk.walks).toEqual([])
})

describe('a walk', () => {
  it('looks up each volatile key about once, however small its pages are', () => {
    const { walks, memory, remember, all } = bench()
    const keys = Array.from({ length: 200 }, (_, at) => `b\0${at}`)
    for (const key of ['a\0before', ...keys, 'c\0after']) remember(key, bytesOf('value'), 'volatile')
    walks.volatileKeys.add(partition, keys[0] as Key, hash)
    const has = vi.spyOn(memory, 'has')
    expect(all({ prefix: 'b\0', limit: 10 })).toEqual(keys.toSorted())
    expect(has.mock.calls.length).toBeLessThan(2 * keys.length)
  })

  it('visits every row of the partition once, in order, for any page size', () => {
    const bucketed = fc.uniqueArray(
      fc
        .tuple(fc.constantFrom('a', 'b', 'c'), fc.uint8Array({ minLength: 1, maxLength: 3 }))
        .map(([bucket, bytes]) => {
          return `${bucket}\0${Buffer.from(bytes).toString('latin1')}`
        }),
      { maxLength: 30 },
    )
    fc.assert(
      fc.property(
        bucketed,
        fc.integer({ min: 1, max: 7 }),
        fc.constantFrom('', 'a\0', 'b\0'),
        (keys, limit, prefix) => {
          const { store, all } = bench()
          for (const key of keys) store(key, bytesOf(key))
          store('a\0other partition', bytesOf('x'), partition + 1)
          store('a\0other partition', bytesOf('x'), partition - 1)
          const expected = keys.filter((key) => key.startsWith(prefix)).sort((a, b) => (a < b ? -1 : 1))
          expect(all({ prefix, limit })).toEqual(expected)
        },
      ),
    )
  })

  it('returns the version in memory if it is newer than the row', () => {
    const { store, remember, page } = bench()
    store('a\0k', bytesOf('old'))
    remember('a\0k', bytesOf('new', 2), 'unflushed')
    expect(texts(page({}))).toEqual(['new'])
  })

  it('visits unflushed objects and those being written, without causing writes', () => {
    const { store, remember, journal, disk, all } = bench()
    store('a\0b', bytesOf('stored'))
    remember('a\0c', bytesOf('being written'), 'unflushed')
    journal.barrier(Number.MAX_SAFE_INTEGER, () => {}, true)
    journal.pump()
    expect(disk.commits).toHaveLength(1)
    remember('a\0a', bytesOf('unflushed'), 'unflushed')
    remember('a\0d', bytesOf('unflushed'), 'unflushed')
    for (const limit of [1, 2, 9]) expect(all({ limit })).toEqual(['a\0a', 'a\0b', 'a\0c', 'a\0d'])
    expect(disk.commits).toHaveLength(1)
  })

  it('visits objects that are flushed and evicted while the store is read', () => {
    const { store, remember, memory, ask, disk, answers } = bench()
    remember('a\0k', bytesOf('flushed'), 'unflushed')
    ask({})
    memory.remove('a\0k' as Key, hash)
    disk.walks.shift()?.end()
    expect(answers).toEqual([])
    store('a\0k', bytesOf('flushed'))
    disk.walks.shift()?.end()
    expect(texts(answers[0] as RowsRead)).toEqual(['flushed'])
  })

  it('omits objects older than a catching-up peer needs, and still reaches the end', () => {
    const { store, all } = bench()
    for (let i = 0; i < 20; i++) store(`a\0${String(i).padStart(2, '0')}`, bytesOf('v', 1_000 + i))
    expect(all({ limit: 3, since: 1_017 })).toEqual(['a\x0017', 'a\x0018', 'a\x0019'])
    expect(all({ limit: 3, since: 5_000 })).toEqual([])
  })

  it('passes a corrupt row through unchanged, because the reader verifies the checksum', () => {
    const { store, page } = bench()
    store('a\0k', Buffer.from('damaged'))
    expect(page({ since: 1_000 }).rows).toEqual([{ key: 'a\0k', object: Buffer.from('damaged') }])
  })

  it('ends a page early at the byte limit, but returns at least one row', () => {
    const { store, all, page } = bench()
    const large = 'x'.repeat(limits.walkBytesMax)
    for (const name of ['1', '2', '3']) store(`a\0${name}`, bytesOf(large))
    expect(page({}).rows).toHaveLength(1)
    expect(all({ limit: 100 })).toEqual(['a\x001', 'a\x002', 'a\x003'])
  })

  it('visits volatile keys until they are evicted', () => {
    const { walks, store, remember, all } = bench()
    store('a\0stored', bytesOf('v'))
    for (const name of ['a', 'm', 'z']) {
      remember(`a\0${name}`, bytesOf(name), 'volatile')
      walks.volatileKeys.add(partition, `a\0${name}` as Key, hash)
    }
    walks.volatileKeys.add(partition, 'a\0evicted' as Key, hash + 1)
    for (const limit of [1, 2, 10]) expect(all({ limit })).toEqual(['a\0a', 'a\0m', 'a\0stored', 'a\0z'])
  })

  it('fails as a whole when the store fails', () => {
    const { walks, clock, answers, disk } = bench()
    const vnode = vnodeAddress(1, partition)
    walks.sendPage({
      asker: vnode,
      partition,
      owner: 0,
      request: 1,
      prefix: '',
      after: '',
      limit: 9,
      begunAt: clock.now - 1,
      since: 0,
      priority: 'client',
    })
    disk.walks.shift()?.end(new Error('EIO'))
    expect(answers).toEqual([{ type: 'rows-read', rows: [], next: undefined, failed: true }])
  })
})

describe('a walk during writes', () => {
  const keysOf = ({ rows }: RowsRead) => rows.map(({ key }) => key)

  it.each(['unflushed', 'volatile'] as const)('visits %s keys that arrive between its pages', (state) => {
    const { store, remember, page } = bench()
    for (const name of 'ac') store(`a\0${name}`, bytesOf(name))
    expect(page({ limit: 1 }).next).toBe('a\0a')
    remember('a\0b', bytesOf('late'), state)
    expect(keysOf(page({ after: 'a\0a' }))).toEqual(['a\0b', 'a\0c'])
  })

  it('confirms a page with a sum although a stored key was deleted after the previous page', () => {
    const { store, remember, page, trees } = bench()
    for (const name of 'abc') store(`a\0${name}`, bytesOf(name))
    remember('a\0b', bytesOf('b'))
    page({ limit: 1, form: 'objects' })
    remember('a\0b', bytesOf('', 2, true), 'unflushed')
    trees.update(hash, undefined, bytesOf('', 2, true), 0)
    const second = page({ after: 'a\0a', form: 'objects' })
    expect(keysOf(second)).toEqual(['a\0c'])
    expect(second.sum?.all).toEqual(trees.sum(partition, 1))
  })

  it('scans memory once for 200 pages, and then looks up only the new keys', () => {
    const { store, remember, page, memory, clock, walks, trees } = bench()
    for (let i = 200; i < 400; i++) store(`a\0${i}`, bytesOf('stored'))
    const scans = vi.spyOn(memory, 'unflushedHashes')
    const lookups = vi.spyOn(memory, 'keysWithHashes')
    for (let i = 200; i < 400; i++) {
      expect(keysOf(page({ after: `a\0${i - 1}`, limit: 1 }))).toEqual([`a\0${i}`])
      remember(`b\0${i}`, bytesOf('new'), 'unflushed')
      trees.update(hash, undefined, bytesOf('new', i), 0)
      walks.pump(++clock.now)
    }
    expect(scans).toHaveBeenCalledTimes(1)
    expect(lookups.mock.calls.flatMap(([hashes]) => [...hashes]).length).toBeLessThanOrEqual(2 * 200)
  })

  it('makes puts record a key once, and nothing outside a walk', () => {
    const { remember, page, memory, clock, walks } = bench()
    walks.unflushedKeys(partition, clock.now)
    expect(memory.dirtiedHashes).toBeUndefined()
    page({})
    for (let i = 0; i < 1_000; i++) remember(`a\0${i % 10}`, bytesOf('v'), 'unflushed')
    remember('a\0read from the store', bytesOf('v'))
    expect(memory.dirtiedHashes?.count).toBe(10)
    walks.pump(clock.now + 10_000)
    expect(memory.dirtiedHashes).toBeUndefined()
  })

  it('stops recording after too many keys, and still visits those that arrive afterwards', () => {
    const { store, remember, page, memory, clock, walks } = bench()
    const bytes = bytesOf('v')
    store('a\0a', bytes)
    page({ limit: 1 })
    for (let i = 0; i < 70_000; i++) {
      remember('a\0brief', bytes, 'unflushed')
      memory.remove('a\0brief' as Key, hash)
    }
    walks.pump(clock.now)
    expect(memory.dirtiedHashes).toBeUndefined()
    remember('a\0b', bytes, 'unflushed')
    expect(keysOf(page({ after: 'a\0a' }))).toEqual(['a\0b'])
  })

  it('completes a page although a key is flushed and evicted during every read', () => {
    const { store, remember, memory, ask, disk, answers } = bench()
    remember('a\0k0', bytesOf('v'), 'unflushed')
    ask({})
    for (const i of [0, 1]) {
      store(`a\0k${i}`, bytesOf('v'))
      memory.remove(`a\0k${i}` as Key, hash)
      remember(`a\0k${i + 1}`, bytesOf('v'), 'unflushed')
      disk.walks.shift()?.end()
    }
    expect(answers.map(keysOf)).toEqual([['a\0k0', 'a\0k1']])
  })
})

describe('a page of a listing from the store', () => {
  const object = fc.constantFrom('none', 'live', 'dead')
  const objects = fc.uniqueArray(
    fc.record({
      name: fc.string({ minLength: 1, maxLength: 2, unit: fc.constantFrom('a', 'b', 'c') }),
      row: object,
      unflushed: object,
    }),
    { selector: ({ name }) => name, maxLength: 12 },
  )

  it('contains the live keys from both the store and memory, and a checksum if nothing has changed', () => {
    fc.assert(
      fc.property(objects, fc.integer({ min: 1, max: 5 }), fc.boolean(), (all, limit, changes) => {
        const { ask, answers, disk, store, remember, trees } = bench()
        for (const { name, row, unflushed } of all) {
          const bytes = (what: string) => bytesOf(what === 'dead' ? '' : 'v', 1, what === 'dead')
          if (row !== 'none') store(`a\0${name}`, bytes(row))
          if (unflushed !== 'none') remember(`a\0${name}`, bytes(unflushed), 'unflushed')
        }
        const found: string[] = []
        for (let after: string | undefined = ''; after !== undefined;) {
          ask({ prefix: 'a\0', after, limit, form: 'keys' })
          if (changes) trees.update(hash, undefined, bytesOf(`after ${after}`), 0)
          disk.walks.shift()?.end()
          const { keys, sum, next } = answers.pop() as RowsRead
          expect(sum?.all).toEqual(changes ? undefined : trees.sum(partition, 1))
          const some = keysIn(keys as Uint8Array).map(String)
          expect(some.length).toBeLessThanOrEqual(limit)
          found.push(...some)
          after = next
        }
        const isLive = ({ row, unflushed }: (typeof all)[number]) =>
          (unflushed === 'none' ? row : unflushed) === 'live'
        expect(found).toEqual(
          all
            .filter(isLive)
            .map(({ name }) => name)
            .sort(),
        )
      }),
      { numRuns: runs(200) },
    )
  })
})
