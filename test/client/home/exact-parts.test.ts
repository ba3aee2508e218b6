// The rules by which the home decider trusts a watch, and recognizes its own puts.

import { expect, it } from 'vitest'
import type { Sibling, VersionVector } from '../../../dist/core/versions/object.js'
import { clockTimestamp } from '../../../dist/core/versions/timestamp.js'
import { Confirmations } from '../../../dist/owner/home/exact/confirmations.js'
import {
  mayBeForgotten,
  objectOf,
  wasStored,
  withWriters,
  writersMax,
} from '../../../dist/owner/home/exact/entries.js'

function version(actor: number, counter: number, second: number): Sibling {
  const stamp = clockTimestamp(1_000 * second)
  return { dot: { actor, counter }, stamp, expires: 0, deleted: false, encoding: 0, value: new Uint8Array(0) }
}

function writersAfter(versions: readonly Sibling[]): VersionVector {
  return versions.reduce<VersionVector>(
    (writers, each, at) => withWriters(objectOf(each), writers, at).clock,
    [],
  )
}

it('tells which of several attempts was stored, after other hosts have replaced it', () => {
  const attempts = [1, 2, 3].map((counter) => version(7, counter, 10))
  const writers = writersAfter([version(7, 2, 10), version(2, 9, 11), version(3, 1, 12)])
  expect(attempts.map((each) => wasStored(each, writers))).toEqual([false, true, false])
  expect(attempts.some((each) => mayBeForgotten(each, 0, writers))).toBe(false)
})

it('never denies a put that preceded an upload, which drops the writers', () => {
  const uploaded = objectOf(version(2, 9, 11)).clock
  const later = withWriters(objectOf(version(3, 1, 12)), uploaded, 50).clock
  for (const writers of [uploaded, later]) expect(mayBeForgotten(version(7, 1, 10), 40, writers)).toBe(true)
  expect(mayBeForgotten(version(7, 2, 12), 50, later)).toBe(false)
})

it.each([0, 1, 100])('never denies a stored put, with a new writer every %i seconds', (seconds) => {
  const versions = Array.from({ length: 3 * writersMax }, (_, at) => version(at + 2, 1, 10 + at * seconds))
  const writers = writersAfter(versions)
  expect(writers.length).toBeLessThanOrEqual(writersMax)
  expect(versions.filter((each) => !wasStored(each, writers) && !mayBeForgotten(each, 0, writers))).toEqual(
    [],
  )
})

it.each([
  ['current', 3, [2, 3]],
  ['skipped', 3, [3]],
  ['lagging', 3, [2]],
  ['failed', undefined, [2]],
])(
  'a confirmation is %s if its heartbeat gets revision %s and the watch delivers %j',
  async (result, revision, delivered) => {
    const beat = async () => {
      for (const each of delivered) confirmations.delivered(each)
      return revision
    }
    const after = (_ms: number, run: () => void) => {
      queueMicrotask(run)
      return () => {}
    }
    const session = { isSteady: true, phase: 'caught-up', beat }
    const confirmations = new Confirmations({
      clock: { now: () => 0, wall: () => 0, after },
      session: session as never,
    })
    confirmations.delivered(1)
    expect(await confirmations.confirm()).toBe(result)
    expect(confirmations.isRecent).toBe(result !== 'failed')
  },
)
