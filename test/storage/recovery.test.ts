// Tests how a restarted node determines which writes it may have lost. A table covers all cases, and a
// property checks that a store that is behind any witness never counts as complete.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import type { Meta } from '../../src/storage/meta.js'
import { assess, type Findings, stampFloorOf, stampMarginMs } from '../../src/storage/recovery.js'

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
    name: 'a new cluster has nothing to lack',
    findings: { newborn: true, meta: undefined, highWater: undefined, peersSaw: 0, adopted: undefined },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'an empty store lacks everything',
    findings: { ...dirty, meta: undefined },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'an empty store lacks everything, even if no witness knows a batch',
    findings: { ...dirty, meta: undefined, highWater: undefined, peersSaw: 0 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind the high-water mark lacks anything',
    findings: { ...dirty, highWater: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store behind what a peer remembers lacks anything',
    findings: { ...dirty, highWater: 100, peersSaw: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'also when the high-water mark is gone',
    findings: { ...dirty, highWater: undefined, peersSaw: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'also when it says that it was closed in order',
    findings: { ...dirty, meta: { ...meta, clean: true }, highWater: 101 },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'also when memory was taken over whole: what memory had evicted is gone',
    findings: { ...dirty, highWater: 101, adopted: whole },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'a store ahead of its witnesses is whole as far as they know',
    findings: { ...dirty, meta: { ...meta, clean: true }, highWater: 90, peersSaw: 80 },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'closed in order: nothing is missing',
    findings: { ...dirty, meta: { ...meta, clean: true } },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'closed in order while still catching up: it still owes that',
    findings: { ...dirty, meta: { ...meta, clean: true, lacksSince: 5_000 } },
    lacksSince: 5_000,
    amnesia: false,
  },
  {
    name: 'not closed in order: what was not logged, and what lay in mailboxes',
    findings: dirty,
    lacksSince: recent,
    amnesia: false,
  },
  {
    name: 'not closed in order while catching up with everything: everything',
    findings: { ...dirty, meta: { ...meta, lacksSince: 0 } },
    lacksSince: 0,
    amnesia: false,
  },
  {
    name: 'not closed in order while catching up with what is newer than the flush: the flush counts',
    findings: { ...dirty, meta: { ...meta, lacksSince: recent + 1 } },
    lacksSince: recent,
    amnesia: false,
  },
  {
    name: 'memory taken over whole: nothing is missing',
    findings: { ...dirty, adopted: whole },
    lacksSince: undefined,
    amnesia: false,
  },
  {
    name: 'memory taken over with damaged objects: they were newer than the flush',
    findings: { ...dirty, adopted: damaged },
    lacksSince: recent,
    amnesia: false,
  },
  {
    name: 'memory taken over from a life that was catching up: what that one owed',
    findings: { ...dirty, meta: { ...meta, lacksSince: 5_000 }, adopted: behind },
    lacksSince: 5_000,
    amnesia: false,
  },
  {
    name: 'memory taken over from a life that was catching up, and no word of what it owed: everything',
    findings: { ...dirty, adopted: behind },
    lacksSince: 0,
    amnesia: false,
  },
  {
    name: 'the log was damaged in its middle: everything may be missing, whatever the counts say',
    findings: { ...dirty, damage: 'corruption: bad record' },
    lacksSince: 0,
    amnesia: true,
  },
  {
    name: 'nothing was ever flushed: everything may be missing',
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
    ['nothing is known but the clock', undefined, undefined, 0, clock],
    ['the clock is ahead of all that is stored', { ...meta, stampFloor: clock - 1 }, undefined, 1, clock],
    ['the store has a later stamp', { ...meta, stampFloor: ahead }, undefined, 0, ahead],
    ['memory that came over has', { ...meta, stampFloor: 0 }, { ...adopted, latestStamp: ahead }, 0, ahead],
    ['another node has', undefined, adopted, ahead, ahead],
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
