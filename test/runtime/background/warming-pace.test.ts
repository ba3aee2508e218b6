// When warming starts, and how fast it reads. The clock and the load of the process are simulated.

import { beforeAll, beforeEach, describe, expect, it } from 'vitest'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { sliceRows, slicesMin } from '../../../dist/runtime/background/admission.js'
import { smallStore, warmingDelayMs } from '../../../dist/runtime/background/warming.js'
import { answerOf, mustPut, nodeOf, settle, startWorld, untilFlushed } from '../../lab/sim/helpers.js'
import { dropDerivedRows } from '../../lab/sim/store-meter.js'

const largeCount = smallStore.objects + 1_000
const slowestMs = (1000 * largeCount) / (slicesMin * sliceRows.read)

let world: World
/** The share of the cores that the process uses, and whether requests arrive. */
let machine = { cpuShare: 0, hasRequests: false }

function fill(count: number, value: string): void {
  world = startWorld({
    seed: 1,
    nodes: 1,
    partitions: 4,
    memoryBytes: 16 * 1024 * 1024,
    transcript: 'digest',
    lateness: { lateUntil: 0, declareLate: () => {} },
    load: {
      cpuMsPerCore: () => machine.cpuShare * (world?.now() ?? 0),
      hasRecentRequests: () => machine.hasRequests,
    },
  })
  for (let key = 1; key <= count; key++) {
    world.client.put(`k${key}`, value, { conflicts: 'last-write-wins', w: 1 })
    if (key % 50 === 0) world.pass(20)
  }
  flush()
}

/** Leaves nothing in the redo log, which a start would load. */
function flush(): void {
  untilFlushed(world)
  settle(world, 30_000)
}

function restart(whileDown: () => void = () => {}): void {
  world.crash('process')
  whileDown()
  world.start()
}

const memory = () => nodeOf(world, 1).storage.memory

function msUntilWarm(): number {
  const startedAt = world.now()
  expect(world.runUntil(() => memory().hasAllRows, 10_000)).toBe(true)
  return world.now() - startedAt
}

beforeEach(() => {
  machine = { cpuShare: 1, hasRequests: true }
})

describe('the warming of a large store', () => {
  beforeAll(() => fill(largeCount, 'v'))

  function msAfterDelay(): number {
    restart()
    const before = memory().objects
    world.pass(warmingDelayMs - 50)
    expect(memory().objects).toBe(before)
    return msUntilWarm() - 50
  }

  it('starts late, and finishes at the minimum rate on a machine that is always busy', () => {
    const share = msAfterDelay() / slowestMs
    expect(share).toBeGreaterThan(0.8)
    expect(share).toBeLessThan(1.2)
  })

  it('runs at full speed while no requests arrive', () => {
    machine.hasRequests = false
    expect(msAfterDelay()).toBeLessThan(slowestMs / 4)
  })

  it('speeds up gradually while the process has cores to spare', () => {
    machine.cpuShare = 0.1
    const share = msAfterDelay() / slowestMs
    expect(share).toBeGreaterThan(0.25)
    expect(share).toBeLessThan(0.75)
  })

  it('does not yield while a client watches for events', () => {
    restart()
    nodeOf(world, 1).dispatcher.engine.changes.hasEvents = true
    world.wake(nodeOf(world, 1))
    expect(msUntilWarm()).toBeLessThan(slowestMs / 4)
  })

  function list(partitions: readonly number[]): void {
    const scan = { type: 'scan', form: 'keys', prefix: internalKey(''), limit: 1_000, n: 1, r: 1 }
    for (const partition of partitions)
      for (let after = ''; after !== undefined;)
        after = answerOf(world, world.client.send({ ...scan, partition, after, begunAt: 0 })).next
  }

  it('does not yield once clients have listed many rows', () => {
    restart()
    list([0, 1, 2, 3])
    expect(msUntilWarm()).toBeLessThan(slowestMs / 4)
  })

  it('still starts late after a short listing', () => {
    restart()
    list([0])
    expect(msUntilWarm()).toBeGreaterThan(warmingDelayMs / 2)
  })

  it('does not yield while a census waits for it', () => {
    restart(() => dropDerivedRows(world))
    expect(msUntilWarm()).toBeLessThan(slowestMs / 4)
    settle(world)
  })

  it('does not yield once a count has missed the statistics of expired keys', () => {
    mustPut(world, 'mortal', 'v', { w: 1, expires: world.wall() + 600_000 })
    flush()
    restart(() => {
      world.wallOffset += 600_000
    })
    const count = () => answerOf(world, world.client.countKeys(internalKey(''), 1))
    expect(count()).toMatchObject({ unknown: [expect.any(Number)] })
    expect(msUntilWarm()).toBeLessThan(slowestMs / 4)
    world.pass(100)
    expect(count()).toMatchObject({ keys: largeCount, unknown: [] })
  })
})

describe('the warming of a store with few objects', () => {
  it('starts at once', () => {
    fill(100, 'v')
    restart()
    expect(msUntilWarm()).toBeLessThan(50)
  })

  it('waits after the first megabytes if the objects are large', () => {
    fill(1_000, 'v'.repeat(smallStore.bytes / 512))
    restart()
    world.pass(warmingDelayMs / 2)
    expect(memory().objects).toBeGreaterThan(500)
    expect(memory().objects).toBeLessThan(600)
    msUntilWarm()
  })
})
