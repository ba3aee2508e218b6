// Tests the invariant of a store with a redo log. After any writes and deletions, followed by any crash or
// close, the next incarnation finds the state after one of the calls, and no earlier than the last call that
// had to survive. Corruption is reported only if there is some, and only until it has been dealt with.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { metaRow } from '../../../dist/storage/meta.js'
import type { CommitLevel, RowKey } from '../../../dist/storage/store.js'
import { runs } from '../../support/runs.js'
import type { Crash } from './log-disk.js'
import { LoggedWorld, type Step } from './logged-world.js'

const seed = Number(process.env['RINGSPUN_LOG_SEED'] ?? 7)

/**
 * An entry with a record of this size is as long as two entries with 5-byte records, so in a reused file it
 * ends exactly where an old entry starts.
 */
const sizeOfTwo = 56
const level = fc.constantFrom('os' as const, 'disk' as const)
const batch = {
  records: fc.nat(2),
  meta: fc.boolean(),
  size: fc.constantFrom(5, sizeOfTwo, 100, 1_500),
  level,
}
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 8, arbitrary: fc.record({ do: fc.constant('log' as const), ...batch }) },
  {
    weight: 3,
    arbitrary: fc.record({
      do: fc.constant('mix' as const),
      row: fc.constantFrom('a', 'm:membership', 'o', 's'),
      removed: fc.boolean(),
      ...batch,
    }),
  },
  { weight: 3, arbitrary: fc.record({ do: fc.constant('trim' as const), left: fc.nat(3) }) },
  { weight: 1, arbitrary: fc.constant({ do: 'clear' as const }) },
  {
    weight: 1,
    arbitrary: fc.record({
      do: fc.constant('walk' as const),
      after: fc.constantFrom('', 'm', 'n'),
      limit: fc.integer({ min: 1, max: 5 }),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ do: fc.constant('run' as const), tasks: fc.integer({ min: 1, max: 9 }) }),
  },
  { weight: 4, arbitrary: fc.constant({ do: 'settle' as const }) },
)
const stepOrFull = fc.oneof({ weight: 30, arbitrary: step }, fc.constant<Step>({ do: 'fill' }))
const share = fc.constantFrom(0, 1, 0.5)
const crash = fc.record({
  kind: fc.constantFrom('process' as const, 'power' as const),
  kept: share,
})
const life = fc.record({
  steps: fc.array(stepOrFull, { maxLength: 16, size: 'max' }),
  isClosed: fc.boolean(),
  crash,
  /** If set, the next crash interrupts the opening of the store after this many tasks. */
  opening: fc.option(fc.nat(12), { nil: undefined, freq: 6 }),
})
const fileBytes = fc.constantFrom(4_096, 1_000, 300, 100)

describe('after any sequence of calls and crashes', () => {
  it('the store opens in the state after the last durable call, or after a later one', async () => {
    await fc.assert(
      fc.asyncProperty(
        fileBytes,
        fc.nat(),
        fc.array(life, { minLength: 1, maxLength: 6, size: 'max' }),
        async (bytes, luck, lives) => {
          const world = new LoggedWorld(bytes, luck)
          for (const { steps, isClosed, crash, opening } of lives) {
            const isOpen = await world.live(steps, opening)
            if (isOpen && isClosed) await world.close()
            await world.crash(crash)
          }
          await world.live([])
        },
      ),
      { numRuns: runs(300), seed },
    )
  })
})

const record = (level: CommitLevel): Step => ({ do: 'log', records: 1, meta: false, size: 5, level })
const other = (level: CommitLevel): Step => {
  return { do: 'mix', row: 'a', removed: false, records: 0, meta: false, size: 5, level }
}
const settle: Step = { do: 'settle' }
const trim = (left: number): Step => ({ do: 'trim', left })

/** A file size that fits one entry, so that the first of two entries can be lost alone. */
const oneEntry = 60
const lucks = Array.from({ length: 64 }, (_, luck) => luck + 1)

it('the log moves to a preallocated file after some fsyncs, long before its first file is full', async () => {
  const world = new LoggedWorld(64 * 1024, 0)
  const synced = (count: number) => Array.from({ length: count }, () => [record('disk'), settle]).flat()
  await world.live(synced(8))
  expect(world.disk.count).toBe(1)
  for (const step of synced(40)) await world.take(step)
  const { files } = world.disk
  const [first, second] = files.numbers().map((number) => files.length(number))
  expect([world.disk.count, second]).toEqual([2, 64 * 1024])
  expect(first).toBeLessThan(1024)
  await world.crash({ kind: 'power', kept: 0 })
  await world.live([])
})

describe('a power failure', () => {
  it('that loses an entry and keeps the next one is not reported as corruption', async () => {
    for (const luck of lucks) {
      const world = new LoggedWorld(oneEntry, luck)
      await world.live([record('os'), record('os'), settle])
      await world.crash({ kind: 'power', kept: 0.5 })
      await world.live([])
    }
  })

  it('may undo a deletion that an earlier incarnation has seen, which restores the deleted records', async () => {
    const world = new LoggedWorld(oneEntry, 0)
    await world.live([record('disk'), record('disk'), trim(1), settle])
    await world.crash({ kind: 'process', kept: 1 })
    await world.live([])
    await world.crash({ kind: 'power', kept: 0 })
    await world.live([])
  })

  it('resurrects no entry that an earlier failure cut off, even if the log continues at its offset', async () => {
    for (const luck of lucks) {
      const world = new LoggedWorld(4_096, luck)
      // This is longer than a sector, so the header of a torn entry may survive and point to the next entry.
      const long: Step = { do: 'log', records: 1, meta: false, size: 700, level: 'os' }
      await world.live([record('disk'), long, record('os'), record('os'), settle])
      await world.crash({ kind: 'power', kept: 0.5 })
      // The lost numbers are reused and everything is deleted, so the next number matches an entry of the
      // first incarnation.
      await world.live([record('disk'), record('disk'), trim(0), settle])
      await world.crash({ kind: 'process', kept: 1 })
      await world.live([])
    }
  })

  it('resurrects no entry that an earlier failure cut off, even in a reused file with a torn first entry', async () => {
    const long = (size: number, level: CommitLevel): Step => ({
      do: 'log',
      records: 1,
      meta: false,
      size,
      level,
    })
    for (const luck of lucks) {
      const world = new LoggedWorld(2_048, luck)
      await world.live([record('disk'), long(700, 'os'), record('os'), record('os'), settle])
      await world.crash({ kind: 'power', kept: 0.5 })
      // Reuse the same numbers. Then start another file with an entry as long as the first two entries of the
      // first incarnation.
      await world.live([long(700, 'disk'), record('disk'), record('disk'), settle, trim(3), other('disk')])
      for (const each of [long(700, 'disk'), long(751, 'os'), settle]) await world.take(each)
      await world.crash({ kind: 'power', kept: 0.5 })
      await world.live([])
    }
  })

  it('resurrects no entry that an earlier failure cut off in a separate file', async () => {
    for (const luck of lucks) {
      const world = new LoggedWorld(oneEntry, luck)
      await world.live([record('disk'), record('os'), record('os'), settle])
      await world.crash({ kind: 'power', kept: 0.5 })
      await world.live([trim(0), record('disk'), trim(0), other('disk'), settle])
      await world.crash({ kind: 'power', kept: 0 })
      await world.live([])
    }
  })
})

describe('a reused file', () => {
  it('ends with its new entries, though an old entry with the next number follows them', async () => {
    for (const luck of lucks) {
      const world = new LoggedWorld(4_096, luck)
      await world.live([record('disk'), record('os'), record('os'), settle])
      await world.crash({ kind: 'power', kept: 0.5 })
      await world.live([
        trim(0),
        { do: 'log', records: 1, meta: false, size: sizeOfTwo, level: 'disk' },
        settle,
      ])
      await world.crash({ kind: 'process', kept: 1 })
      await world.live([])
    }
  })
})

function recordsOf(rows: ReadonlyMap<RowKey, string>): string[] {
  return [...rows].filter(([row]) => row > 'r' && row < 's').map(([, value]) => value)
}

describe('corruption', () => {
  const some = fc.array(step, { maxLength: 10, size: 'max' })
  const story = fc.record({ bytes: fileBytes, luck: fc.nat(), first: some, crash, second: some, later: some })
  type Story = typeof story extends fc.Arbitrary<infer S> ? S : never

  /**
   * Checks that every open reports the corruption until the meta row is written, and that later opens are
   * normal.
   */
  const goOn = async (world: LoggedWorld, { crash, later }: Story) => {
    await world.accept()
    for (const each of [other('disk'), settle]) await world.take(each)
    await world.crash(crash)
    await world.open()
    expect(world.corruption).toMatchObject({ code: 'storage-failed' })
    await world.accept()
    for (const each of [{ ...record('disk'), records: 0, meta: true }, settle]) await world.take(each)
    await world.crash(crash)
    await world.live(later)
    await world.crash(crash)
    await world.live([])
  }
  const everything: Crash = { kind: 'power', kept: 0 }

  it('of a file with synced entries is reported, and the entries of other files survive', async () => {
    const how = fc.constantFrom('removed' as const, 'emptied' as const, 'flipped' as const)
    await fc.assert(
      fc.asyncProperty(story, how, fc.nat(), async (told, hurt, which) => {
        const world = new LoggedWorld(told.bytes, told.luck)
        await world.live(told.first)
        await world.crash(told.crash)
        await world.live([...told.second, record('os'), record('os'), other('disk'), settle])
        const logged = world.recordsNow().filter((value) => world.disk.hasText(value))
        await world.crash(everything)
        const victim = which % logged.length
        world.disk.corrupt(logged[victim] as string, hurt)
        await world.open()
        expect(world.corruption).toMatchObject({ code: 'storage-failed' })
        const left = recordsOf(await world.rows()).filter((value) => logged.includes(value))
        expect(left).not.toContain(logged[victim])
        expect(left).toEqual(logged.filter((value) => world.disk.hasText(value)))
        await goOn(world, told)
      }),
      { numRuns: runs(300), seed },
    )
  })

  it('of the very last entry looks like a torn end: only records outside of the store can reveal it', async () => {
    const world = new LoggedWorld(4_096, 0)
    await world.live([record('disk'), record('disk'), settle])
    const [first, last] = world.recordsNow()
    await world.crash(everything)
    world.disk.corrupt(last as string, 'flipped')
    await world.open()
    expect(world.corruption).toBeUndefined()
    expect(recordsOf(await world.rows())).toEqual([first])
  })

  it('is reported again by the next incarnation, even though the evidence has been deleted', async () => {
    const long: Step = { do: 'log', records: 1, meta: true, size: 700, level: 'os' }
    const withMeta: Step = { ...long, size: 5, level: 'disk' }
    for (const luck of lucks) {
      const world = new LoggedWorld(8_192, luck)
      await world.live([record('disk'), record('os'), record('os'), withMeta, long, record('os'), settle])
      const [, second] = world.recordsNow()
      await world.crash({ kind: 'power', kept: 0.5 })
      world.disk.corrupt(second as string, 'flipped')
      await world.open()
      const found = await world.accept()
      const isTold = world.corruption !== undefined
      if (isTold) expect(found.has(metaRow)).toBe(true)
      await world.crash({ kind: 'process', kept: 1 })
      await world.open()
      expect([world.corruption !== undefined, await world.accept()]).toEqual([isTold, found])
    }
  })

  it('is reported when the rows come from a backup, and the log does not', async () => {
    await fc.assert(
      fc.asyncProperty(story, async (told) => {
        const world = new LoggedWorld(told.bytes, told.luck)
        await world.live([...told.first, other('disk'), settle])
        const backup = world.memory.copy()
        await world.crash(told.crash)
        await world.live([...told.second, other('os'), record('disk'), settle])
        await world.crash(everything)
        world.memory = backup
        await world.open()
        expect(world.corruption).toMatchObject({ code: 'storage-failed' })
        await goOn(world, told)
      }),
      { numRuns: runs(300), seed },
    )
  })
})

describe('a disk that is full', () => {
  it.each([60, 4_096])(
    'fails the commit and all later ones until a restart, with files of %d bytes',
    async (bytes) => {
      const world = new LoggedWorld(bytes, 0)
      await world.live([
        record('os'),
        settle,
        { do: 'fill' },
        record('os'),
        record('disk'),
        settle,
        record('os'),
        settle,
      ])
      expect(world.failures).toBe(3)
      await world.close()
      await world.crash({ kind: 'process', kept: 1 })
      await world.live([record('disk'), settle])
      expect(world.failures).toBe(3)
    },
  )
})

describe('the files of the log', () => {
  it.each([
    ['a log record', [record('os')]],
    ['an fsynced batch', [other('disk'), record('os')]],
    ['an unsynced batch', [other('os'), record('os')]],
  ])('are reused when their entries are deleted and %s follows', async (_name, following) => {
    const world = new LoggedWorld(300, 0)
    await world.live([])
    for (let round = 0; round < 200; round++) {
      for (const each of [record('os'), record('disk'), trim(3), ...following, settle]) await world.take(each)
      expect(world.disk.count).toBeLessThan(10)
    }
    expect(world.disk.bytes).toBeLessThan(3_000)
    await world.close()
  })

  it('do not keep the size of an entry that was larger than a file', async () => {
    const world = new LoggedWorld(300, 0)
    const large: Step = { do: 'log', records: 1, meta: true, size: 100_000, level: 'disk' }
    await world.live([large, record('os'), trim(1), other('os'), record('os'), settle])
    expect(world.disk.bytes).toBeLessThan(3_000)
  })
})
