// Tests the check that no acknowledged write is missing. It must find the writes that a faulty target drops,
// and never blame a correct target.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../src/base/random.js'
import { Client } from '../../../src/lab/load/client.js'
import { checkLedgers } from '../../../src/lab/load/ledger/check-all.js'
import {
  deleteMark,
  faultOf,
  isCheckable,
  Ledger,
  Marker,
  markOf,
  mergedReport,
} from '../../../src/lab/load/ledger/ledger.js'
import { seeds } from '../../support/runs.js'

const never = Number.POSITIVE_INFINITY
const write = (key) => ({ type: 'put', key, value: Buffer.alloc(20) })

describe('marks', () => {
  it('identify each write, and leave the buffer of the workload unchanged', () => {
    const value = Buffer.from('a value of the workload')
    const [one, other] = [new Marker(1, true), new Marker(700, true)]
    const marks = [one, one, other].map((marker) => {
      const marked = marker.mark(value)
      expect(marked).toHaveLength(value.length)
      expect(markOf(marked, true)).toBe(marker.last)
      return marker.last
    })
    expect(new Set(marks).size).toBe(3)
    expect(value.toString()).toBe('a value of the workload')
  })

  it('are checksums for values that are too short to hold a mark', () => {
    const short = new Marker(1, true)
    expect(short.mark(Buffer.from('ab'))).toEqual(Buffer.from('ab'))
    expect(markOf(Buffer.from('ab'), true)).toBe(short.last)
    expect(markOf(Buffer.from('ac'), true)).not.toBe(short.last)
  })
})

/**
 * Generates a history in which clients write, delete and let values expire at overlapping times. Some writes
 * get no response, and take effect late or never. The write that takes effect last wins. Returns the key's
 * record in the ledger, and the writes that took effect, in order.
 */
function history(seed, most = 12) {
  const random = seededRandom(seed)
  const ledgers = [new Ledger(false), new Ledger(false), new Ledger(false)]
  const writes = Array.from({ length: 1 + randomBelow(random, most) }, (_, number) => {
    const began = random() * 300
    const ended = began + random() * 60
    const isUncertain = random() < 0.15
    const isDelete = random() < 0.2
    const happens = isUncertain ? began + random() * 500 : began + random() * (ended - began)
    return {
      began,
      ended: isUncertain ? never : ended,
      // The clocks of two threads may count the same millisecond differently.
      stamp: isUncertain && random() < 0.5 ? -1 : happens + random(),
      mark: isDelete ? deleteMark : number + 1,
      ttl: !isDelete && random() < 0.2 ? random() * 1000 : undefined,
      client: randomBelow(random, 3),
    }
  })
  const order = [...writes].sort((a, b) => Math.min(a.ended, 900) - Math.min(b.ended, 900))
  for (const { client, mark, ttl, began, ended } of order) {
    ledgers[client].note('key', mark, ttl, began, ended, write('key'))
  }
  const record = mergedReport(ledgers.map((ledger) => ledger.report())).keys.get('key')
  const stored = writes.filter(({ stamp }) => stamp >= 0).sort((a, b) => a.stamp - b.stamp)
  return { record, stored }
}

const marksAt = (last, at) =>
  last === undefined || last.mark === deleteMark || (last.ttl !== undefined && last.began + last.ttl <= at)
    ? []
    : [last.mark]

describe('the record of a key', () => {
  it('never blames a target that keeps the last write', () => {
    for (const seed of seeds(1, 20_000)) {
      const { record, stored } = history(seed)
      expect(faultOf(record, marksAt(stored.at(-1), 1000), 1000), `seed ${seed}`).toBeUndefined()
    }
  })

  it('never blames a correct target, even for a heavily contended key', () => {
    for (const seed of seeds(1, 1_000)) {
      const { record, stored } = history(seed, 600)
      expect(faultOf(record, marksAt(stored.at(-1), 1000), 1000), `seed ${seed}`).toBeUndefined()
    }
  })

  it('becomes checkable again after a burst of concurrent writes', () => {
    const ledger = new Ledger(false)
    for (let mark = 1; mark <= 100; mark++) ledger.note('key', mark, undefined, 50, 100 + mark, write('key'))
    const record = ledger.report().keys.get('key')
    expect(isCheckable(record)).toBe(false)
    expect(faultOf(record, [1], 300)).toBeUndefined()
    expect(faultOf(record, [], 300)).toMatch(/missing/)
    ledger.note('key', 101, undefined, 5000, 5001, write('key'))
    expect(isCheckable(record)).toBe(true)
    expect(faultOf(record, [101], 9000)).toBeUndefined()
    expect(faultOf(record, [100], 9000)).toMatch(/value older/)
    expect(faultOf(record, [], 9000)).toMatch(/missing/)
  })

  it('detects a dropped write that no other write could have replaced', () => {
    const ledger = new Ledger(false)
    ledger.note('key', 1, undefined, 0, 10, write('key'))
    ledger.note('key', 2, undefined, 100, 110, write('key'))
    const record = ledger.report().keys.get('key')
    expect(faultOf(record, [2], 200)).toBeUndefined()
    expect(faultOf(record, [1], 200)).toMatch(/value older/)
    expect(faultOf(record, [], 200)).toMatch(/missing/)
    // After this indeterminate delete, the key may be absent.
    ledger.note('key', deleteMark, undefined, 150, never, write('key'))
    expect(faultOf(record, [], 200)).toBeUndefined()
  })

  it('expects a value until it expires', () => {
    const ledger = new Ledger(false)
    ledger.note('key', 1, 500, 0, 10, write('key'))
    const record = ledger.report().keys.get('key')
    expect(faultOf(record, [], 100)).toMatch(/missing/)
    expect(faultOf(record, [], 600)).toBeUndefined()
  })
})

describe('the ledger', () => {
  it('samples the same subset of keys in every client when there are too many', () => {
    const ledgers = [new Ledger(false), new Ledger(false)]
    for (let at = 0; at < 250_000; at++) {
      for (const ledger of at < 90_000 ? ledgers : ledgers.slice(0, 1)) {
        ledger.note(`key${at}`, at + 1, undefined, 0, 1, write(`key${at}`))
      }
    }
    const [large, small] = ledgers.map((ledger) => ledger.report())
    expect(large.keys.size).toBeGreaterThan(40_000)
    expect(large.keys.size).toBeLessThanOrEqual(100_000)
    expect(small.keys.size).toBe(90_000)
    const all = mergedReport([large, small])
    expect(all).toMatchObject({ writes: 340_000, mask: large.mask })
    expect([...all.keys.keys()].sort()).toEqual([...large.keys.keys()].sort())
  })
})

/**
 * Creates a fake connection to an in-process store. `drops` selects the writes that it acknowledges but
 * discards.
 */
function connectionTo(store, drops = () => false) {
  return {
    keepsSiblings: false,
    stores: true,
    evicts: false,
    settleMs: 0,
    get: (key) => ({ values: store.has(key) ? [store.get(key)] : [] }),
    put: async (key, value) => {
      const copy = Buffer.from(value)
      await null
      if (!drops(key)) store.set(key, copy)
    },
    delete: async (key) => {
      store.delete(key)
    },
    scan: () => undefined,
    cleanUp: async () => store.clear(),
    close: async () => {},
  }
}

/** Runs the client until it has done enough. A run of fixed length could end before its first operation. */
async function runUntil(client, isDone) {
  const startAt = Number(process.hrtime.bigint() / 1_000_000n)
  const timer = setInterval(() => isDone() && client.end(), 5)
  await client
    .run({ startAt, fromMs: 0, untilMs: 60_000, warmUpMs: 0 }, async () => {})
    .finally(() => clearInterval(timer))
}

async function lostBy(drops, connect = connectionTo) {
  const settings = {
    seed: 3,
    clients: 2,
    keys: 100,
    parameters: {},
    inFlight: 8,
    bucket: {},
    durationMs: 100,
  }
  const store = new Map()
  const value = Buffer.alloc(40, 'x')
  const drawn = [0, 0]
  const clients = [0, 1].map(
    (client) =>
      new Client({
        client,
        settings,
        makeWorkload: ({ random, keys }) => ({
          marks: true,
          initial: (index) => ({ key: `key${index}`, value }),
          draw: () => {
            drawn[client]++
            const key = `key${randomBelow(random, keys)}`
            const type = random()
            if (type < 0.4) return { type: 'get', key }
            // Never delete key42: if a delete were its last write, nothing would be missing.
            if (type < 0.5 && key !== 'key42') return { type: 'delete', key }
            return type < 0.9 ? { type: 'put', key, value } : { type: 'update', key, change: () => value }
          },
        }),
        connect: async () => connect(store, drops),
      }),
  )
  for (const client of clients) await client.prepare()
  await Promise.all(clients.map((client, at) => runUntil(client, () => drawn[at] >= 10_000)))
  return checkLedgers(clients, { evictions: 0, wallShiftMs: 0 })
}

describe('a run', () => {
  it('finds nothing wrong with a target that keeps every write', async () => {
    expect(await lostBy(() => false)).toMatchObject({ keys: 100, lost: 0, uncertain: 0, examples: [] })
  })

  it('finds the key whose writes a faulty target drops', async () => {
    const found = await lostBy((key) => key === 'key42')
    expect(found).toMatchObject({ lost: 1, uncertain: 0 })
    expect(found.examples[0]).toMatch(/^key42 is missing/)
  })

  it('finds a key that shows an older value', async () => {
    let isWritten = false
    const found = await lostBy((key) => {
      const isDropped = key === 'key42' && isWritten
      isWritten ||= key === 'key42'
      return isDropped
    })
    expect(found).toMatchObject({ lost: 1, uncertain: 0 })
    expect(found.examples[0]).toMatch(/^key42 has a value older/)
  })

  it('reads all replicas before it blames a target that normally reads only one', async () => {
    const stale = (store) => ({
      ...connectionTo(store),
      settleMs: 500,
      get: () => ({ values: [] }),
      getFromAll: async (key) => ({ values: store.has(key) ? [store.get(key)] : [] }),
    })
    expect(await lostBy(() => false, stale)).toMatchObject({ keys: 100, lost: 0, uncertain: 0 })
  })

  it('counts an update that a concurrent writer has overwritten', async () => {
    const settings = {
      seed: 3,
      clients: 1,
      keys: 1,
      parameters: {},
      inFlight: 4,
      bucket: {},
      durationMs: 200,
    }
    const store = new Map()
    let number = 0
    const client = new Client({
      client: 0,
      settings,
      makeWorkload: () => ({
        draw: () => {
          if (number === 200) return { type: 'get', key: 'all' }
          const own = `${++number};`
          return { type: 'update', key: 'all', own, change: ([value]) => Buffer.from(`${value ?? ''}${own}`) }
        },
        contains: ([value], { own }) => `;${value}`.includes(`;${own}`),
      }),
      connect: async () => connectionTo(store),
    })
    await client.prepare()
    await runUntil(client, () => number === 200)
    const found = await checkLedgers([client], { evictions: 0, wallShiftMs: 0 })
    expect(found).toMatchObject({ lost: 0, uncertain: 0, overwritten: 1, examples: [] })
  })
})
