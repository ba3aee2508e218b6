// Tests how the results of a shared cache are checked, counted and compared.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { withComparisonWarnings } from '../../../dist/lab/load/comparison.js'
import { TargetCpuMeter } from '../../../dist/lab/load/cpu-time.js'
import { LatencyCounts } from '../../../dist/lab/load/latency-counts.js'
import { createLedgerMemory, KeyTable } from '../../../dist/lab/load/ledger/key-table.js'
import { Ledger } from '../../../dist/lab/load/ledger/ledger.js'
import { Marker } from '../../../dist/lab/load/ledger/marks.js'
import {
  addSamples,
  distributionOf,
  latenciesOf,
  newHistogram,
  recordMillis,
} from '../../../dist/lab/load/measured.js'
import { OutageMeter } from '../../../dist/lab/load/outages.js'
import { performOnce, Slot } from '../../../dist/lab/load/perform.js'
import { CacheConnection } from '../../../dist/lab/load/targets/cache-connection.js'

/** Connects to a single-flight cache. With `isFaulty`, its sets and deletes have no effect. */
function connect(isFaulty = false) {
  const entries = new Map()
  const connection = new CacheConnection(undefined, {
    get: async (key) => entries.get(key),
    getOrSet: async (key, load) => entries.get(key) ?? entries.set(key, load()).get(key),
    set: async (key, value) => isFaulty || entries.set(key, value),
    delete: async (key) => isFaulty || entries.delete(key),
  })
  const table = new KeyTable(createLedgerMemory(4, 4), false)
  const ledger = new Ledger(table, new Marker(0, 1, true), connection.guarantees)
  const session = { connection, ledger, meter: new OutageMeter({}) }
  const perform = (type: string) =>
    performOnce(session, {
      type,
      key: 'a',
      value: Buffer.alloc(20),
      originMs: 1,
      change: () => Buffer.alloc(20),
    })
  return { perform, entries, counts: ledger.counts }
}

test.each([
  ['delete', 'after'],
  ['delete', 'during'],
  ['put', 'after'],
  ['put', 'during'],
])('a value that survives a %s %s its load is a stale hit', async (type, when) => {
  for (const isFaulty of [false, true]) {
    const { perform, counts } = connect(isFaulty)
    const waiting = Promise.all([perform('fill'), perform('fill')])
    if (when === 'after') await waiting
    await perform(type)
    await waiting
    await perform('fill')
    expect(counts.stale).toBe(Number(isFaulty))
  }
})

test("a call that waits for another call's loader is a miss", async () => {
  const { perform } = connect()
  const slots = [...(await Promise.all([perform('fill'), perform('fill')])), await perform('fill')]
  expect(slots.map(({ payload }) => payload.hits)).toEqual([0, 0, 1])
})

test("a dropped entry is no fault, and a call's own load confirms nothing", async () => {
  const { perform, entries, counts } = connect()
  await perform('put')
  entries.clear()
  await perform('get')
  await perform('fill')
  expect(counts).toMatchObject({ misses: 0, stale: 0, confirmed: 0 })
})

test('a client process reports the same latencies as a client thread', () => {
  const random = seededRandom(1)
  const [direct, converted, counts] = [newHistogram(), newHistogram(), new LatencyCounts()]
  for (let i = 0; i < 20_000; i++) {
    const ms = random() < 0.5 ? i % 3 : 10 ** (13 * random() - 6)
    for (const samples of [direct, counts]) recordMillis(samples, ms)
  }
  addSamples(converted, structuredClone(counts))
  expect(latenciesOf(converted)).toEqual(latenciesOf(direct))
  expect(distributionOf(converted)).toEqual(distributionOf(direct))
})

test.each([
  [[100, 130, 500, 520], 5],
  [[100, 130, 500, 20], undefined],
  [[100, undefined], undefined],
])(
  "the CPU times %j around a target's turns give %s µs for each of ten operations",
  async (samples, micros) => {
    const meter = new TargetCpuMeter({ observe: async () => ({ cpuMicros: samples.shift() }) })
    while (samples.length > 0) {
      meter.start()
      meter.stop()
    }
    expect(await meter.microsPer(10)).toBe(micros)
  },
)

test.each([
  [0, 1, 1],
  [900, 1, 1],
  [500, 1, 0],
  [0, 0, 0],
])(
  'a cache of 400 bytes beside a maxmemory of %i, with %i evictions, gives %i warnings',
  (memoryBytesMax, evictions, count) => {
    const [, { warnings }] = withComparisonWarnings([
      { cache: { memory: 400, evictions }, servers: [], warnings: [] },
      { servers: [{ memoryBytesMax, memoryBytes: 100 }], warnings: [] },
    ])
    expect(warnings).toHaveLength(count)
  },
)

test.each([0, 5])(
  'a fill with an origin of %i ms writes in the same turn only without a wait',
  (originMs) => {
    const calls: string[] = []
    const connection = {
      get: (_key, receiver) => receiver.resolve({ values: [] }),
      put: () => calls.push('put'),
    }
    new Slot({ connection, meter: {} }, {}).perform({ type: 'fill', key: 'a', value: Buffer.of(1), originMs })
    expect(calls).toEqual(originMs === 0 ? ['put'] : [])
  },
)

test('a cache refuses an update, because it has no atomic one', async () => {
  await expect(connect().perform('update')).rejects.toThrow('use the type get-put')
})
