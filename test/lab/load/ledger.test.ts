// Tests the check of reads against acknowledged writes. It must find the writes that a faulty target drops,
// and never blame a correct target.

import assert from 'node:assert/strict'
import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { Client } from '../../../dist/lab/load/client.js'
import { combineFindings } from '../../../dist/lab/load/ledger/check-all.js'
import { matchEvictions } from '../../../dist/lab/load/ledger/evictions.js'
import { createLedgerMemory, KeyTable } from '../../../dist/lab/load/ledger/key-table.js'
import { Ledger, LedgerCounts, Ticket } from '../../../dist/lab/load/ledger/ledger.js'
import { Marker } from '../../../dist/lab/load/ledger/marks.js'
import { checkLoadOptions } from '../../../dist/lab/load/options.js'
import { seeds } from '../../support/runs.js'

const never = Number.POSITIVE_INFINITY
const strict = {
  consistency: 'linearizable',
  keepsSiblings: false,
  clockToleranceMs: 0,
  evicts: true,
  settleMs: 0,
}
const calm = { evictions: 0, wasDegraded: false, wallShiftMs: 0 }

function ledgersOf(memory = createLedgerMemory(1, 128), guarantees = strict) {
  return [0, 1, 2].map(
    (client) => new Ledger(new KeyTable(memory, true), new Marker(client, 3, true), guarantees),
  )
}

function put(ledger, began, ended, { key = 'key', ttl, outcome = 'acknowledged' } = {}) {
  const ticket = new Ticket()
  const value = Buffer.from(ledger.startPut(ticket, key, Buffer.alloc(20), ttl, began))
  ledger.endWrite(ticket, outcome, ended)
  return value
}

function read(ledger, values, at, key = 'key') {
  const ticket = new Ticket()
  ledger.startRead(ticket, key, at)
  return ledger.endRead(ticket, key, values, at + 1)
}

/** Counts the keys whose disappearance the record of their server does not excuse. */
function lostIn(ledgers, record) {
  const server = { mayHold: () => true, evictsAnyKey: true, incidents: [], ...record }
  return matchEvictions(
    ledgers.flatMap(({ disappearances }) => disappearances.all),
    [server],
  ).lost.size
}

describe('marks', () => {
  it('identify each write, and leave the buffer of the workload unchanged', () => {
    const value = Buffer.from('a value of the workload')
    const [one, other] = [new Marker(1, 64, true), new Marker(63, 64, true)]
    const marks = [one, one, other].map((marker) => {
      const marked = Buffer.from(marker.mark(7, value))
      expect(marked).toHaveLength(value.length)
      expect(one.fingerprintOf(7, marked)).toBe(marker.last)
      return marker.last
    })
    expect(new Set(marks).size).toBe(3)
    expect(value.toString()).toBe('a value of the workload')
  })

  it('are checksums for values that are too short to hold a mark', () => {
    const short = new Marker(0, 1, true)
    expect(short.mark(7, Buffer.from('ab'))).toEqual(Buffer.from('ab'))
    expect(short.fingerprintOf(7, Buffer.from('ab'))).toBe(short.last)
    expect(short.fingerprintOf(7, Buffer.from('ac'))).not.toBe(short.last)
  })

  it.each([16, 17, 35, 1002, 16_385])('cover the key and every one of %i bytes', (length) => {
    const marker = new Marker(0, 1, true)
    const value = Buffer.from(marker.mark(7, Buffer.alloc(length)))
    const isCorrupt = (keyHash) => marker.isCorrupt(value, marker.fingerprintOf(keyHash, value))
    expect([isCorrupt(7), isCorrupt(8)]).toEqual([false, true])
    for (let at = 0; at < length; at++) {
      value[at] ^= 1 << (at % 8)
      assert(isCorrupt(7), `byte ${at}`)
      value[at] ^= 1 << (at % 8)
    }
  })
})

interface Write {
  began: number
  ended: number
  outcome: string
  expires: number
  value?: Buffer
}

/**
 * Runs a history in which three clients read, write and delete one key at overlapping times. Some writes are
 * refused, and some get no response and take effect late or never. A correct target also evicts. A faulty one
 * returns any value, and each verdict is compared with a search through all writes.
 */
function checkHistory(seed, most, isFaulty) {
  const random = seededRandom(seed)
  const ledgers = ledgersOf()
  const [steps, writes] = [[], []]
  let stored: Write | undefined
  let evictions = 0
  const periods = []
  const addRead = (ledger, ticket, began, happens, ended) => {
    let found: Write | undefined
    steps.push([began, () => ledger.startRead(ticket, 'key', began)])
    const look = () => {
      if (isFaulty)
        found = writes.filter(({ value }) => value).sort((a, b) => b.began - a.began)[
          randomBelow(random, 1 + most / 4)
        ]
      else found = stored?.expires > happens ? stored : undefined
    }
    const end = () => {
      if (isFaulty && found === undefined) return ledger.cancelRead(ticket)
      const anomaly = ledger.endRead(ticket, 'key', found?.value ? [found.value] : [], ended)
      if (!isFaulty)
        return assert(anomaly === undefined || (anomaly === 'missing' && evictions > 0), `seed ${seed}`)
      const acknowledged = writes.filter((each) => each.outcome === 'acknowledged' && each.ended < began)
      const isReplaced =
        found.outcome === 'acknowledged' && acknowledged.some((each) => each.began > found.ended)
      const isRefused = found.outcome === 'refused' && found.ended < ended
      assert.equal(anomaly, isReplaced || isRefused ? 'older' : undefined, `seed ${seed}`)
    }
    steps.push([happens, look], [ended, end])
  }
  const addWrite = (ledger, ticket, began, happens, ended) => {
    const outcome = ['refused', 'indeterminate'][randomBelow(random, 12)] ?? 'acknowledged'
    const ttl = random() < 0.1 ? random() * 100 : undefined
    const write = { began, ended, outcome, expires: happens + (ttl ?? never) }
    const start = () => {
      if (random() < 0.1) ledger.startDelete(ticket, 'key', began)
      else write.value = Buffer.from(ledger.startPut(ticket, 'key', Buffer.alloc(20), ttl, began))
    }
    const apply = () => {
      if (outcome !== 'refused') stored = write
    }
    writes.push(write)
    const delay = outcome === 'indeterminate' ? random() * 500 : 0
    steps.push(
      [began, start],
      [happens + delay, apply],
      [ended, () => ledger.endWrite(ticket, outcome, ended)],
    )
  }
  const evict = (time) => {
    if (stored?.value) evictions = periods.push({ from: time, until: time, count: 1 })
    stored = undefined
  }
  for (let left = 1 + randomBelow(random, most); left > 0; left--) {
    const began = 10 + random() * 300
    const ms = 0.01 + random() ** 3 * 100
    const add = random() < 0.5 ? addRead : addWrite
    add(ledgers[randomBelow(random, 3)], new Ticket(), began, began + random() * ms, began + ms)
    if (seed % 2 === 0 && random() < 0.1) steps.push([began, () => evict(began)])
  }
  for (const [, step] of steps.sort(([a], [b]) => a - b)) step()
  assert(ledgers.reduce((sum, { counts }) => sum + counts.disappearances, 0) <= evictions, `seed ${seed}`)
  assert.equal(lostIn(ledgers, { evictions: periods }), 0, `seed ${seed}`)
}

describe('the record of a key', () => {
  it('never blames a target that keeps the last write', () => {
    for (const seed of seeds(1, 20_000)) checkHistory(seed, 24, false)
  })

  it('never blames a correct target, even for a heavily contended key', () => {
    for (const seed of seeds(1, 1_000)) checkHistory(seed, 1200, false)
  })

  it('rejects exactly the reads that a search through all writes rejects', () => {
    for (const seed of seeds(1, 2_000)) checkHistory(seed, 100, true)
  })

  it('stays checkable during and after a burst of concurrent writes', () => {
    const [ledger] = ledgersOf()
    const before = put(ledger, 10, 20)
    const burst = Array.from({ length: 100 }, (_, at) => put(ledger, 50, 100 + at))
    expect(read(ledger, [burst[0]], 300)).toBeUndefined()
    expect(read(ledger, [before], 300)).toBe('older')
    expect(read(ledger, [put(ledger, 5000, 5001)], 9000)).toBeUndefined()
    expect(read(ledger, [burst[99]], 9000)).toBe('older')
    expect(read(ledger, [], 9000)).toBe('missing')
  })

  it('detects a dropped write that no other write could have replaced', () => {
    const [one, other, reader] = ledgersOf()
    const [first, second] = [put(one, 1, 10), put(other, 100, 110)]
    expect(read(reader, [second], 200)).toBeUndefined()
    expect(read(reader, [first], 200)).toBe('older')
    expect(read(reader, [], 200)).toBe('missing')
    expect(read(reader, [second], 210)).toBe('reappeared')
    // While this delete has no response, the key may be absent.
    one.startDelete(new Ticket(), 'key', 250)
    expect(read(reader, [], 300)).toBeUndefined()
  })

  it('lets the earlier of two nearly simultaneous writes win if clocks order them', () => {
    const [ledger] = ledgersOf(undefined, { ...strict, clockToleranceMs: 5 })
    const values = [put(ledger, 10, 11), put(ledger, 20, 21), put(ledger, 22, 23)]
    expect(values.map((value) => read(ledger, [value], 50))).toEqual(['older', undefined, undefined])
  })

  it('expects a value until it expires', () => {
    const [ledger] = ledgersOf()
    put(ledger, 1, 10, { ttl: 500 })
    expect(read(ledger, [], 100)).toBe('missing')
    expect(read(ledger, [], 600)).toBeUndefined()
  })
})

it.each([
  ['after the last hits', {}, 0],
  ['before the last hits', { evictions: [{ from: 0, until: 90, count: 99 }] }, 2],
  ['after the misses', { evictions: [{ from: 300, until: 400, count: 99 }] }, 2],
  ['that are too few', { evictions: [{ from: 110, until: 190, count: 1 }] }, 1],
  ['on another server', { mayHold: () => false }, 2],
  ['of expiring keys only', { evictsAnyKey: false }, 1],
])('evictions %s (%j) leave %i of two missing keys unexcused', (_, record, lost) => {
  const [ledger] = ledgersOf()
  for (const write of [{ key: 'lasting' }, { key: 'expiring', ttl: 9000 }]) {
    read(ledger, [put(ledger, 1, 2, write)], 100, write.key)
    read(ledger, [], 200, write.key)
  }
  expect(lostIn([ledger], { evictions: [{ from: 110, until: 190, count: 2 }], ...record })).toBe(lost)
})

describe('the ledger', () => {
  it.each([100, 1000])('tracks the same subset of 1000 keys in every client if it expects %i', (expected) => {
    const [writer, reader] = ledgersOf(createLedgerMemory(expected, 128))
    const keys = Array.from({ length: 1000 }, (_, at) => `key${at}`)
    const [first] = keys.map((key) => put(writer, 1, 2, { key }))
    expect(writer.ownKeys.length).toBeGreaterThan(80)
    expect(writer.ownKeys.length).toBeLessThanOrEqual(128)
    expect(keys.filter((key) => read(reader, [], 10, key) === 'missing')).toEqual(writer.ownKeys)
    expect(keys.filter((key) => read(reader, [first], 10, key) === 'corrupt')).toHaveLength(999)
  })

  it('reuses its memory while reads overlap, and stops checking a key only if the memory runs out', () => {
    const [ledger] = ledgersOf()
    const readers = [new Ticket(), new Ticket()]
    for (let time = 1; time < 10_000; time++) {
      ledger.startRead(readers[time % 2], 'key', time)
      put(ledger, time, time + 0.5)
      ledger.cancelRead(readers[1 - (time % 2)])
    }
    expect(ledger.historyOf('key').isCrowded).toBe(false)
    const values = Array.from({ length: 2000 }, () =>
      put(ledger, 20_000, 20_001, { outcome: 'indeterminate' }),
    )
    expect(read(ledger, [values.at(-1)], 30_000)).toBeUndefined()
    expect(ledger.historyOf('key').isCrowded).toBe(true)
  })
})

it.each([
  ['older', 'seen', { consistency: 'linearizable' }, { wasDegraded: true, evictions: 9, wallShiftMs: 99 }, 2],
  ['older', 'seen', { consistency: 'quorum' }, {}, 2],
  ['older', 'seen', { consistency: 'quorum' }, { wasDegraded: true }, 0],
  ['older', 'seen', { consistency: 'eventual' }, {}, 0],
  ['older', 'persistent', { consistency: 'eventual' }, { evictions: 9 }, 2],
  ['older', 'persistent', { clockToleranceMs: 5 }, { wallShiftMs: 99 }, 0],
  ['corrupt', 'seen', { consistency: 'eventual' }, { evictions: 9 }, 2],
  ['missing', 'seen', {}, { evictions: 1 }, 1],
  ['missing', 'seen', {}, { evictions: 2 }, 0],
  ['missing', 'seen', { evicts: false }, { evictions: 2 }, 2],
])('of two keys that are %s (%s) on %j with %j, %i count as lost', (kind, when, promises, events, lost) => {
  const findings = {
    counts: new LedgerCounts(),
    seen: [],
    persistent: [],
    [when]: ['a', 'b'].map((key) => ({ key, kind })),
  }
  expect(combineFindings([findings], { ...strict, ...promises }, { ...calm, ...events }).lost).toBe(lost)
})

/**
 * Creates a fake connection to an in-process store. `drops` selects the writes that it acknowledges but
 * discards.
 */
function connectionTo(store, drops = () => false) {
  return {
    guarantees: strict,
    stores: true,
    get: (key, receiver) => receiver.resolve({ values: store.has(key) ? [store.get(key)] : [] }),
    put: async (key, value, _ttl, _context, receiver) => {
      const copy = Buffer.from(value)
      await null
      if (!drops(key)) store.set(key, copy)
      receiver.resolve()
    },
    delete: (key, receiver) => receiver.resolve(store.delete(key)),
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
  const settings = checkLoadOptions({ target: 'empty:', seed: 3, threads: 2, keys: 100, inFlight: 8 }).client
  const memory = createLedgerMemory(100, 4096)
  const store = new Map()
  const value = Buffer.alloc(40, 'x')
  const drawn = [0, 0]
  const clients = [0, 1].map(
    (client) =>
      new Client({
        client,
        settings,
        memory,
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
            return type < 0.9 ? { type: 'put', key, value } : { type: 'get-put', key, change: () => value }
          },
        }),
        connect: async () => connect(store, drops),
      }),
  )
  for (const client of clients) await client.prepare().then(() => client.preload())
  await Promise.all(clients.map((client, at) => runUntil(client, () => drawn[at] >= 10_000)))
  const findings = await Promise.all(clients.map((client) => client.check(false)))
  return combineFindings(findings, connect(store).guarantees, calm)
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
      guarantees: { ...strict, consistency: 'eventual', settleMs: 500 },
      get: (_key, receiver) => receiver.resolve({ values: [] }),
      getFromAll: async (key) => ({ values: store.has(key) ? [store.get(key)] : [] }),
    })
    expect(await lostBy(() => false, stale)).toMatchObject({ keys: 100, lost: 0, uncertain: 0 })
  })

  it('counts a get-put that a concurrent writer has overwritten', async () => {
    const settings = checkLoadOptions({ target: 'empty:', seed: 3, keys: 1, inFlight: 4 }).client
    const memory = createLedgerMemory(1, 128)
    const store = new Map()
    let number = 0
    const client = new Client({
      client: 0,
      settings,
      memory,
      makeWorkload: () => ({
        draw: () => {
          if (number === 200) return { type: 'get', key: 'all' }
          const own = `${++number};`
          return {
            type: 'get-put',
            key: 'all',
            own,
            change: ([value]) => Buffer.from(`${value ?? ''}${own}`),
          }
        },
        contains: ([value], { own }) => `;${value}`.includes(`;${own}`),
      }),
      connect: async () => connectionTo(store),
    })
    await client.prepare()
    await runUntil(client, () => number === 200)
    const found = combineFindings([await client.check(false)], strict, calm)
    expect(found).toMatchObject({ lost: 0, uncertain: 0, overwritten: 1, examples: [] })
  })
})
