// Tests how a restarted node determines which writes it may have lost. A table covers all cases, and a
// property checks that a store that is behind any witness never counts as complete.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Meta } from '../../dist/storage/meta.js'
import { assess, type Findings, stampFloorOf, stampMarginMs } from '../../dist/storage/recovery.js'

const storedUntil = 1_700_000_000_000
const recent = (storedUntil - stampMarginMs) * 2048

const meta: Meta = {
  incarnation: 7,
  sequence: 100,
  storedUntil,
  stampFloor: (storedUntil + 60_000) * 2048,
  clean: false,
  lacksSince: undefined,
  peers: [],
}

const dirty: Findings = { newborn: false, meta, highWater: 100, peersSaw: 100, adopted: undefined }

interface Case {
  readonly name: string
  readonly findings: Findings
  readonly lacksSince: number | undefined
  readonly amnesia: boolean
}

const whole = { dropped: 0, wasComplete: true, latestStamp: 0 }
const damaged = { dropped: 2, wasComplete: true, latestStamp: 0 }
const behind = { dropped: 0, wasComplete: false, latestStamp: 0 }

const table: readonly Case[] = [
  {
    name: 'a node of a new cluster is missing nothing',
    findings: { newborn: true, meta: undefined, highWater: undefined, peersSaw: 0, adopted: undefined },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'an empty store is missing everything',
    findings: { ...dirty, meta: undefined },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'an empty store is missing everything, even if no witness knows of a batch',
    findings: { ...dirty, meta: undefined, highWater: undefined, peersSaw: 0 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind the high-water mark may be missing anything',
    findings: { ...dirty, highWater: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind the batch that a peer has seen may be missing anything',
    findings: { ...dirty, highWater: 100, peersSaw: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind a peer may be missing anything, even without a high-water mark',
    findings: { ...dirty, highWater: undefined, peersSaw: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind the high-water mark may be missing anything, even if it is marked clean',
    findings: { ...dirty, meta: { ...meta, clean: true }, highWater: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind the high-water mark has lost evicted objects, even with intact memory',
    findings: { ...dirty, highWater: 101, adopted: whole },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a clean store ahead of its witnesses is complete',
    findings: { ...dirty, meta: { ...meta, clean: true }, highWater: 90, peersSaw: 80 },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'after a graceful shutdown, nothing is missing',
    findings: { ...dirty, meta: { ...meta, clean: true } },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'a graceful shutdown during a catch-up leaves the catch-up pending',
    findings: { ...dirty, meta: { ...meta, clean: true, lacksSince: 5_000 } },
    lacksSince: 5_000,
    amnesia: false,
  },
  {
    name: 'after a crash, recent writes that were unlogged or in mailboxes may be missing',
    findings: dirty,
    lacksSince: recent,
    amnesia: false,
  },
  {
    name: 'after a crash during a full catch-up, everything may be missing',
    findings: { ...dirty, meta: { ...meta, lacksSince: 0 } },
    lacksSince: 0,
    amnesia: false,
  },
  {
    name: 'after a crash during a catch-up from a later time, the last flush is the bound',
    findings: { ...dirty, meta: { ...meta, lacksSince: recent + 1 } },
    lacksSince: recent,
    amnesia: false,
  },
  {
    name: 'with intact adopted memory, nothing is missing',
    findings: { ...dirty, adopted: whole },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'with corrupt objects in adopted memory, writes since the last flush may be missing',
    findings: { ...dirty, adopted: damaged },
    lacksSince: recent,
    amnesia: false,
  },
  {
    name: 'with memory adopted during a catch-up, that catch-up is still pending',
    findings: { ...dirty, meta: { ...meta, lacksSince: 5_000 }, adopted: behind },
    lacksSince: 5_000,
    amnesia: false,
  },
  {
    name: 'with memory adopted during an unrecorded catch-up, everything may be missing',
    findings: { ...dirty, adopted: behind },
    lacksSince: 0,
    amnesia: false,
  },
  {
    name: 'with a corrupt log, everything may be missing, whatever the batch numbers say',
    findings: { ...dirty, corruption: 'corruption: bad record' },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'if nothing was ever flushed, everything may be missing',
    findings: { ...dirty, meta: { ...meta, storedUntil: 0 } },
    lacksSince: 0,
    amnesia: false,
  },
]

describe('the recovery verdict of a starting node', () => {
  it.each(table)('$name', ({ findings, lacksSince, amnesia }) => {
    const verdict = assess(findings)
    expect({ lacksSince: verdict.lacksSince, amnesia: verdict.amnesia }).toEqual({ lacksSince, amnesia })
    expect(verdict.reason).not.toBe('')
  })

  it('never treats a store that is behind a witness as complete, whatever the other findings are', () => {
    const sequence = fc.nat(50)
    const findings = fc.record({
      newborn: fc.constant(false),
      meta: fc.option(
        fc.record({
          incarnation: fc.constant(7),
          sequence,
          storedUntil: fc.nat(10_000_000),
          stampFloor: fc.constant(0),
          clean: fc.boolean(),
          lacksSince: fc.option(fc.nat(1_000), { nil: undefined }),
          peers: fc.constant([]),
        }),
        { nil: undefined },
      ),
      highWater: fc.option(sequence, { nil: undefined }),
      peersSaw: sequence,
      adopted: fc.option(
        fc.record({ dropped: fc.nat(2), wasComplete: fc.boolean(), latestStamp: fc.constant(0) }),
        { nil: undefined },
      ),
    })
    fc.assert(
      fc.property(findings, (each) => {
        const { lacksSince, amnesia } = assess(each)
        const known = Math.max(each.highWater ?? 0, each.peersSaw)
        const isBehind = each.meta === undefined || each.meta.sequence < known
        expect(amnesia).toBe(isBehind)
        if (isBehind) expect(lacksSince).toBe(0)
        if (each.meta?.lacksSince !== undefined && each.adopted?.wasComplete !== true) {
          expect(lacksSince).toBeLessThanOrEqual(each.meta.lacksSince)
        }
      }),
    )
  })
})

describe('the timestamp floor of a new incarnation', () => {
  const wall = storedUntil
  const clock = wall * 2048
  const ahead = clock + 5_000
  const adopted = { dropped: 0, wasComplete: true, latestStamp: 0 }

  it.each([
    ['is the clock if nothing else is known', undefined, undefined, 0, clock],
    [
      'is the clock if that is ahead of everything stored',
      { ...meta, stampFloor: clock - 1 },
      undefined,
      1,
      clock,
    ],
    ['is the timestamp in the store if that is later', { ...meta, stampFloor: ahead }, undefined, 0, ahead],
    [
      'is the timestamp in adopted memory if that is later',
      { ...meta, stampFloor: 0 },
      { ...adopted, latestStamp: ahead },
      0,
      ahead,
    ],
    ['is the timestamp of another node if that is later', undefined, adopted, ahead, ahead],
  ])('%s', (_name, found, memory, others, floor) => {
    expect(stampFloorOf(found, memory, others, wall)).toBe(floor)
  })

  it('is far above the floor of a clock-only meta row, but only while the clock is behind that row', () => {
    const old = { ...meta, isClockOnly: true } as const
    expect(stampFloorOf({ ...old, stampFloor: clock - 1 }, undefined, 0, wall)).toBe(clock)
    expect(stampFloorOf({ ...old, stampFloor: ahead }, undefined, 0, wall)).toBeGreaterThan(ahead + 1e9)
  })

  it('leaves room for timestamps even if the clock is centuries ahead', () => {
    const year2226 = Date.UTC(2226, 0, 1)
    const old = { ...meta, stampFloor: year2226 * 2048, isClockOnly: true } as const
    for (const floor of [
      stampFloorOf(undefined, undefined, 0, year2226),
      stampFloorOf(old, undefined, 0, wall),
    ])
      expect(floor).toBeLessThan(Number.MAX_SAFE_INTEGER - 2 ** 48)
  })
})
