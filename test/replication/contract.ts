// The contract that the replicator requires of every home. Both the simulated home and the real engines must
// pass it.

import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import type { Home, HomeNews } from '../../dist/replication/home.js'

export interface HomeForTests {
  /** Connects a host to the home, which starts out empty. */
  connect(host: string): Home | Promise<Home>
  end(): void | Promise<void>
}

const text = JSON.stringify({ format: 1, parts: 1, set: 'contract', secret: [1, 2] })
/** Gives each test its own keys. */
let lastKey = 0
const newKey = () => `contract-key-${String(++lastKey).padStart(9, '0')}`
const bytesOf = (value: string) => Buffer.from(value)

async function until(isSo: () => boolean): Promise<void> {
  await expect.poll(isSo, { interval: 5, timeout: 120_000 }).toBe(true)
}

/** Watches a home, and records its notifications. */
async function listen(home: Home, after = 0) {
  const told: HomeNews[] = []
  const watch = await home.watch(after, (news) => {
    told.push(news)
  })
  const entries = () => told.filter((news) => news.type === 'entry')
  const named = (key: string) => entries().filter((news) => news.key === key)
  return { told, entries, named, close: () => watch.close() }
}

interface Given {
  readonly homes: HomeForTests
  readonly home: Home
  readonly other: Home
}

async function put(home: Home, key: string, value: string, expected: number): Promise<number> {
  const revision = await home.put(key, bytesOf(value), expected)
  expect(revision).toBeTypeOf('number')
  return revision as number
}

/** The checks, keyed by the guarantee that each one tests. */
const promises: Readonly<Record<string, (given: Given) => Promise<void>>> = {
  async 'keeps the descriptor of the first host, even when a host joins again'({ home, other }) {
    const later = JSON.stringify({ format: 1, parts: 1, set: 'another', secret: [3, 4] })
    expect(await other.join(later)).toBe(text)
    expect(await home.join(later)).toBe(text)
  },

  async 'accepts an entry of exactly entryBytesMax bytes'({ home, other }) {
    expect(home.entryBytesMax).toBeGreaterThan(100_000)
    const key = newKey()
    const bytes = Buffer.alloc(
      home.entryBytesMax,
      Uint8Array.from({ length: 256 }, (_, at) => at),
    )
    expect(await home.put(key, bytes, 0)).toBeTypeOf('number')
    expect(Buffer.compare((await other.get(key))?.bytes ?? Buffer.alloc(0), bytes)).toBe(0)
  },

  async 'stores an entry only if the expected revision matches'({ home, other }) {
    const key = newKey()
    expect(await home.get(key)).toBeUndefined()
    const first = await put(home, key, 'first', 0)
    expect(await other.put(key, bytesOf('blind'), 0)).toBe('changed')
    expect(await other.put(key, bytesOf('guessed'), first + 1)).toBe('changed')
    const second = (await other.put(key, bytesOf('second'), first)) as number
    expect(second).toBeGreaterThan(first)
    expect(await home.put(key, bytesOf('late'), first)).toBe('changed')
    const found = await home.get(key)
    expect(found?.revision).toBe(second)
    expect(Buffer.from(found?.bytes ?? []).toString()).toBe('second')
  },

  async 'assigns increasing revisions across all keys'({ home }) {
    const [one, two] = [newKey(), newKey()]
    const first = await put(home, one, 'x', 0)
    const second = await put(home, two, 'x', 0)
    expect(second).toBeGreaterThan(first)
    expect(await put(home, one, 'y', first)).toBeGreaterThan(second)
  },

  async 'delivers the last entry of each key in order, and then new entries'({ home, other }) {
    const keys = Array.from({ length: 20 }, newKey)
    for (const key of keys) await put(home, key, 'old', 0)
    const changed = keys[3] as string
    const { revision } = (await home.get(changed)) as { revision: number }
    await put(home, changed, 'new', revision)
    const listener = await listen(other)
    await until(() => keys.every((key) => listener.named(key).length > 0))
    const added = newKey()
    await put(home, added, 'added', 0)
    await until(() => listener.named(added).length > 0)
    listener.close()
    expect(keys.map((key) => listener.named(key).length)).toEqual(keys.map(() => 1))
    expect(Buffer.from(listener.named(changed)[0]?.entry.bytes ?? []).toString()).toBe('new')
    const revisions = listener.told.map((news) =>
      news.type === 'entry' ? news.entry.revision : news.revision,
    )
    expect(revisions).toEqual([...revisions].sort((a, b) => a - b))
    expect(listener.told.at(-1)?.pending).toBe(0)
    expect(listener.told[0]?.pending).toBeGreaterThan(0)
  },

  async 'delivers only the entries after a given revision'({ home }) {
    const [before, behind] = [newKey(), newKey()]
    const revision = await put(home, before, 'x', 0)
    const next = await put(home, behind, 'x', 0)
    const listener = await listen(home, revision)
    await until(() => listener.named(behind).length > 0)
    listener.close()
    expect(listener.named(before)).toEqual([])
    expect(listener.entries()[0]?.entry.revision).toBe(next)
  },

  async 'keeps one heartbeat per host, checks its expected revision, and reports its time'({ home, homes }) {
    const three = await homes.connect('three')
    await three.join(text)
    const begun = Date.now()
    const first = (await three.beat('one', 0)) as number
    expect(first).toBeTypeOf('number')
    expect(await three.beat('again', 0)).toBe('changed')
    const second = (await three.beat('two', first)) as number
    expect(second).toBeGreaterThan(first)
    const listener = await listen(home)
    const beats = () => listener.told.filter((news) => news.type === 'beat' && news.host === 'three')
    await until(() => beats().length > 0)
    await three.beat('three', second)
    await until(() => beats().length > 1)
    listener.close()
    await three.close()
    expect(beats()).toMatchObject([{ text: 'two', revision: second }, { text: 'three' }])
    const [told] = beats()
    // The home runs on this machine, so its clock is close to ours.
    expect(Math.abs((told?.type === 'beat' ? told.at : 0) - begun)).toBeLessThan(60_000)
  },

  async 'purges an entry, but not a later revision of it'({ home }) {
    const [gone, changed] = [newKey(), newKey()]
    const revision = await put(home, gone, 'x', 0)
    await home.forget(gone, revision)
    expect(await home.get(gone)).toBeUndefined()
    const old = await put(home, changed, 'old', 0)
    const fresh = await put(home, changed, 'new', old)
    await home.forget(changed, old)
    expect((await home.get(changed))?.revision).toBe(fresh)
    // A purged key behaves like one that never existed.
    expect(await home.put(gone, bytesOf('y'), revision)).toBe('changed')
    await put(home, gone, 'y', 0)
    const listener = await listen(home, revision)
    await until(() => listener.named(gone).length > 0)
    listener.close()
    expect(listener.named(gone)).toHaveLength(1)
  },

  async 'delivers nothing to a closed watch'({ home, other }) {
    const listener = await listen(home)
    const key = newKey()
    await put(home, key, 'x', 0)
    await until(() => listener.named(key).length > 0)
    listener.close()
    const { length } = listener.told
    const witness = await listen(other)
    const last = newKey()
    await put(home, last, 'x', 0)
    await until(() => witness.named(last).length > 0)
    witness.close()
    expect(listener.told).toHaveLength(length)
  },

  async 'can be closed twice, and then fails'({ homes }) {
    const three = await homes.connect('three')
    await three.join(text)
    await three.close()
    await three.close()
    await expect(three.get(newKey())).rejects.toThrow()
  },
}

export function describeHome(name: string, begin: () => HomeForTests | Promise<HomeForTests>): void {
  describe(`${name} as a home`, () => {
    let given: Given | undefined
    beforeAll(async () => {
      const homes = await begin()
      const home = await homes.connect('one')
      const other = await homes.connect('two')
      given = { homes, home, other }
      expect(await home.join(text)).toBe(text)
      await other.join(text)
    })
    afterAll(async () => {
      await Promise.all([given?.home.close(), given?.other.close()])
      await given?.homes.end()
    })
    for (const [promise, check] of Object.entries(promises)) it(promise, () => check(given as Given))
  })
}
