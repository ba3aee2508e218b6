// Tests what survives a crash of the memory store, which is the disk of the simulator.

import { describe, expect, it } from 'vitest'
import { createMemoryStore, type MemoryStore } from '../../dist/storage/memory-store.js'
import { commit, deleteRange, put, read, readTexts, remove, rowsOf } from './store-calls.js'

const open = (): MemoryStore => createMemoryStore((task) => queueMicrotask(task))

/** Commits 'a' to disk. Then, without an fsync, puts 'b', 'c' and a new 'a', and deletes 'b'. */
async function fiveCommits(): Promise<MemoryStore> {
  const store = open()
  await commit(store, [put('a', 'old')], 'disk')
  await commit(store, [put('b', '1')], 'os')
  await commit(store, [put('c', '1')], 'os')
  await commit(store, [put('a', 'new')], 'os')
  await commit(store, [remove('b')], 'os')
  return store
}

describe('a process crash', () => {
  it('keeps every commit', async () => {
    const left = (await fiveCommits()).crash('process')
    expect(await readTexts(left, 'a', 'b', 'c')).toEqual(['new', undefined, '1'])
    expect(await rowsOf(left)).toEqual(['a', 'c'])
    expect(left.size).toBe(2)
  })

  it('leaves unsynced commits in the log, where a power failure may still lose them', async () => {
    const left = (await fiveCommits()).crash('process').crash('power')
    expect(await readTexts(left, 'a', 'b', 'c')).toEqual(['old', undefined, undefined])
    expect(await rowsOf(left)).toEqual(['a'])
  })
})

describe('a power failure', () => {
  it('keeps exactly the rows that `synced` shows, if it keeps none of the log', async () => {
    const store = await fiveCommits()
    await commit(store, [put('d', '1'), put('e', '1')], 'disk')
    await commit(store, [remove('a'), put('b', '2'), put('c', '2'), remove('e')], 'os')
    const { synced } = store
    const left = store.crash('power')
    expect(synced.rowsWithin('', 'e').map(({ row }) => row)).toEqual(['a', 'c', 'd'])
    expect(synced.rowsWithin('a', 'z')).toEqual(left.rowsWithin('a', 'z'))
    for (const row of 'abcde') expect(synced.peek(row)).toEqual(left.peek(row))
  })

  it.each([
    [0, ['old', undefined, undefined]],
    [0.19, ['old', undefined, undefined]],
    [0.2, ['old', '1', undefined]],
    [0.4, ['old', '1', '1']],
    [0.6, ['new', '1', '1']],
    [0.999, ['new', undefined, '1']],
  ])('that keeps %d of the log keeps its oldest part', async (keep, expected) => {
    const left = (await fiveCommits()).crash('power', keep)
    expect(await readTexts(left, 'a', 'b', 'c')).toEqual(expected)
    expect(await readTexts(left.crash('power'), 'a', 'b', 'c')).toEqual(expected)
  })

  it('keeps every commit that precedes an fsynced one, whichever rows it wrote', async () => {
    const store = await fiveCommits()
    await commit(store, [put('z', '1')], 'disk')
    expect(await readTexts(store.crash('power'), 'a', 'b', 'c', 'z')).toEqual(['new', undefined, '1', '1'])
  })

  it('restores a range whose deletion was not fsynced', async () => {
    const store = open()
    await commit(store, [put('a', '1'), put('b', '1')], 'disk')
    await deleteRange(store, 'a', 'c')
    expect(await rowsOf(store)).toEqual([])
    expect(await rowsOf(store.crash('power'))).toEqual(['a', 'b'])
  })
})

describe('a store that has crashed', () => {
  it('fails the calls in flight, though they may have taken effect', async () => {
    const store = open()
    const underWay = commit(store, [put('a', '1')], 'disk')
    const left = store.crash('power')
    await expect(underWay).rejects.toMatchObject({ code: 'storage-failed', outcome: 'indeterminate' })
    expect(await readTexts(left, 'a')).toEqual(['1'])
    await expect(read(store, ['a'])).rejects.toMatchObject({ code: 'storage-failed' })
  })

  it('and its copy are independent', async () => {
    const store = await fiveCommits()
    const left = store.crash('process')
    await commit(left, [put('a', 'later')])
    expect(await readTexts(left.crash('power'), 'a')).toEqual(['old'])
    expect(store.size).toBe(2)
  })
})

describe('callbacks', () => {
  it('are deferred until the scheduler runs them, but the state changes immediately', () => {
    const tasks: (() => void)[] = []
    const store = createMemoryStore((task) => void tasks.push(task))
    const seen: string[] = []
    store.commit([put('a', '1')], 'os', () => seen.push('committed'))
    store.read(['a'], (_error, [value]) => seen.push(`read ${value}`))
    store.commit([put('a', '2')], 'os', () => seen.push('committed again'))
    expect(seen).toEqual([])
    for (const task of tasks) task()
    expect(seen).toEqual(['committed', `read ${Buffer.from('1').join()}`, 'committed again'])
  })

  it('do not let the unsynced part of the log grow without limit', async () => {
    const store = open()
    const megabyte = Buffer.alloc(1_000_000)
    for (let i = 0; i < 20; i++) await commit(store, [{ row: `${i}`, value: megabyte }], 'os')
    // The first 16 MiB were written back, so a power failure loses at most the rest.
    expect(store.crash('power').size).toBeGreaterThanOrEqual(16)
  })
})
