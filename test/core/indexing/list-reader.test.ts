// A reader of another thread's lists returns an intact page or nothing, whatever the node does meanwhile.

import { describe, expect, it, vi } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { ListMemory } from '../../../dist/core/indexing/list-memory.js'
import { ListReader } from '../../../dist/core/indexing/list-reader.js'
import { createListMemory, headerWords, listFlag } from '../../../dist/core/indexing/list-view.js'
import { end } from '../../../dist/core/indexing/pages.js'
import { SortedList } from '../../../dist/core/indexing/sorted-list.js'

const everything = { from: '', to: end, limit: 10_000, isReverse: false }
const lasting = (entry: string) => ({ entry, ends: Infinity })

function listOf(memory: ListMemory, name: string, entries: readonly string[]): SortedList {
  const list = new SortedList(memory, name, true)
  for (const entry of entries) list.move(undefined, lasting(entry))
  list.publish(listFlag.isReady, Infinity)
  return list
}

function start(entries = ['a', 'b', 'c']) {
  const buffer = createListMemory(0)
  const memory = new ListMemory(buffer)
  const reader = new ListReader(buffer)
  const read = (name = 'list') => reader.read(name, everything, 0)?.entries
  return { buffer, memory, reader, read, list: listOf(memory, 'list', entries) }
}

/** Runs `act` once, after the reader has copied its first entry. */
function duringRead(reader: ListReader, act: () => void): void {
  vi.spyOn(reader, 'textOf').mockImplementationOnce((entry) => {
    const text = ListReader.prototype.textOf.call(reader, entry)
    act()
    return text
  })
}

describe('a reader of shared lists', () => {
  it('starts over if an entry moves during the read', () => {
    const { reader, read, list } = start()
    duringRead(reader, () => list.move(lasting('c'), lasting('0')))
    expect(read()).toEqual(['0', 'a', 'b'])
  })

  it.each(['is dropped', 'is lost in a restart'])(
    'returns nothing if the list %s during the read',
    (event) => {
      const { buffer, memory, reader, read, list } = start()
      duringRead(reader, () => {
        if (event === 'is dropped') list.drop()
        else new ListMemory(buffer)
        // The lock of the list itself has not changed.
        memory.bytes.fill('x', memory.bytes.lastIndexOf('b'), memory.bytes.lastIndexOf('b') + 1)
      })
      expect(read()).toBeUndefined()
    },
  )

  it('gives up on a list whose node has died in the middle of a change, but reads its other lists', () => {
    const { buffer, memory, read, list } = start()
    listOf(memory, 'other', ['x'])
    const dying = {
      get entry(): string {
        throw new Error('killed')
      },
      ends: Infinity,
    }
    expect(() => list.move(lasting('a'), dying)).toThrow('killed')
    expect([read(), read('other')]).toEqual([undefined, ['x']])
    listOf(new ListMemory(buffer), 'list', ['d'])
    expect([read(), read('other')]).toEqual([['d'], undefined])
  })

  it('does not read a list that is still being built', () => {
    const { read, list } = start()
    list.publish(0, Infinity)
    expect(read()).toBeUndefined()
  })

  it('returns without an error, and writes only use marks, whatever the blocks hold', () => {
    const random = seededRandom(1, 1)
    const { memory, reader, list } = start(Array.from({ length: 1_200 }, (_, at) => `entry ${at}`))
    const { words } = memory
    const intact = words.slice()
    const directory = words.indexOf(list.pieces[0]?.block as number, headerWords)
    const anyWord = () => [randomBelow(random, 600), randomBelow(random, words.length), random() * 2 ** 32]
    for (let round = 0; round < 300; round++) {
      words.set(intact)
      for (const block of [directory, ...list.pieces.map((piece) => piece.block)])
        words[block + randomBelow(random, 8)] = anyWord()[randomBelow(random, 3)] as number
      const before = Buffer.from(memory.bytes)
      reader.read('list', { ...everything, limit: 20, isReverse: round % 2 === 0 }, 0)
      expect(before.compare(memory.bytes, 0, 64, 0, 64)).toBe(0)
      expect(before.subarray(4 * headerWords).equals(memory.bytes.subarray(4 * headerWords))).toBe(true)
    }
  })

  it('keeps the pieces that it reads loaded', () => {
    const { reader, list } = start(Array.from({ length: 2_000 }, (_, at) => `entry ${1_000 + at}`))
    const read = (from: string) => reader.read('list', { ...everything, from, limit: 1 }, 0)?.entries
    const sweep = () =>
      list.unload(0, Infinity, { isPinned: () => false, keptFrom: 1, isForced: false, wall: 0 })
    read('entry 2999')
    sweep()
    expect([read('entry 1000'), read('entry 2999')]).toEqual([undefined, ['entry 2999']])
    sweep()
    sweep()
    expect(read('entry 2999')).toBeUndefined()
  })

  it('tells a bound that follows all keys with a prefix from one that is a key', () => {
    const { memory, reader } = start()
    const list = new SortedList(memory, 'ü€', false)
    list.publish(listFlag.isReady, Infinity)
    list.fill({ from: 'a', to: `a${end}` }, ['a', 'a\0', 'a\xff'].map(lasting))
    const read = (to: string) => reader.read('ü€', { ...everything, from: 'a', to }, 0)?.entries
    expect([read(`a${end}`), read('b')]).toEqual([['a', 'a\0', 'a\xff'], undefined])
  })
})

describe('the memory of the lists', () => {
  const long = (count: number) => Array.from({ length: count }, (_, at) => `${1_000 + at}`.padEnd(20_000))

  it('grows on demand, and reuses and returns the blocks of removed entries', () => {
    const { buffer, memory, read, list } = start([])
    const first = buffer.byteLength
    const sizes = [0, 1, 2].map(() => {
      for (const entry of long(20)) list.move(undefined, lasting(entry))
      expect(read()).toEqual(long(20))
      for (const entry of long(20)) list.move(lasting(entry), undefined)
      return buffer.byteLength
    })
    expect(sizes[0]).toBeGreaterThan(first)
    expect(sizes[2]).toBe(sizes[0])
    list.move(undefined, lasting('kept'))
    const unused = memory.takeUnusedRanges(Infinity)
    expect(unused.reduce((sum, [from, to]) => sum + to - from, 0)).toBeGreaterThan(400_000)
    for (const [from, to] of unused) memory.bytes.fill(0, from, to)
    expect([read(), memory.takeUnusedRanges(Infinity)]).toEqual([['kept'], []])
  })

  it('drops the list that exhausts it, and no other', () => {
    const { memory, read } = start()
    const large = listOf(memory, 'large', [])
    for (const entry of long(900)) large.move(undefined, lasting(entry))
    expect([large.isDropped, read('large'), read()]).toEqual([true, undefined, ['a', 'b', 'c']])
    expect(listOf(memory, 'next', long(100)).isDropped).toBe(false)
  })
})
