// Generators of arbitrary objects that satisfy the invariants of object.ts, and shorthands for building one.

import fc from 'fast-check'
import type {
  ClockEntry,
  Dot,
  Sibling,
  StoredObject,
  VersionVector,
} from '../../../dist/core/versions/object.js'

const u32 = fc.integer({ min: 0, max: 0xffff_ffff })
export const keyHash = u32

/** Numbers of all sizes below 2^53, with a bias toward the smallest and the largest. */
const large = fc.oneof(
  fc.integer({ min: 1, max: 300 }),
  fc.constantFrom(127, 128, 2 ** 32 - 1, 2 ** 32, 2 ** 49 - 1, 2 ** 49, Number.MAX_SAFE_INTEGER),
  fc.maxSafeNat().filter((number) => number > 0),
)

const entry = fc.record({ actor: large, counter: large, time: u32 })
const lineEntry = fc
  .tuple(entry, fc.nat({ max: 1_000_000 }))
  .map(([each, back]) => ({ ...each, line: Math.max(1, each.counter - back) }))

/** Often replaces the actor with one of a few, so that entries with and without lines share an actor. */
const ofFew = (of: fc.Arbitrary<ClockEntry>) =>
  fc
    .tuple(of, fc.boolean(), fc.nat(3))
    .map(([each, isAny, actor]) => (isAny ? each : { ...each, actor: actor + 1 }))

export const clock: fc.Arbitrary<VersionVector> = fc
  .uniqueArray(ofFew(fc.oneof(entry, lineEntry)), {
    selector: ({ actor, line }) => `${actor} ${line}`,
    maxLength: 14,
  })
  .map(inOrder)

/** Sorts the entries, and drops any line that the actor's entry without a line already covers. */
export function inOrder(entries: readonly ClockEntry[]): VersionVector {
  const isCovered = ({ actor, counter, line }: ClockEntry) =>
    line !== undefined &&
    entries.some((full) => full.actor === actor && full.line === undefined && full.counter >= counter)
  return entries
    .filter((each) => !isCovered(each))
    .sort((a, b) => a.actor - b.actor || (a.line ?? 0) - (b.line ?? 0))
}

/** `encoding` fixes the mode: 0x80 is last-write-wins. */
export function sibling(encoding = fc.integer({ min: 0, max: 255 })): fc.Arbitrary<Sibling> {
  return fc
    .record({
      actor: large,
      counter: large,
      stamp: fc.oneof(fc.constant(0), large),
      expires: fc.oneof(fc.constant(0), large),
      deleted: fc.boolean(),
      encoding,
      value: fc.uint8Array({ maxLength: 300 }),
      line: fc.option(large, { nil: undefined }),
      attempt: fc.option(large, { nil: undefined }),
    })
    .map(({ actor, counter, value, deleted, line, attempt, ...rest }) => {
      const kept = deleted ? Buffer.alloc(0) : Buffer.from(value)
      const dot = {
        actor,
        counter,
        ...(line !== undefined && line < counter && { line }),
        ...(attempt !== undefined && { attempt }),
      }
      return { dot, deleted, value: kept, ...rest }
    })
}

/** Any object. Its siblings have distinct dots, are sorted, and are covered by the clock. */
export const anyObject: fc.Arbitrary<StoredObject> = fc
  .tuple(fc.uniqueArray(sibling(), { minLength: 1, maxLength: 6, selector: ({ dot }) => nameOf(dot) }), clock)
  .map(([siblings, base]) => {
    siblings.sort((a, b) => a.dot.actor - b.dot.actor || a.dot.counter - b.dot.counter)
    const full = new Map(base.filter(({ line }) => line === undefined).map((each) => [each.actor, each]))
    for (const { dot } of siblings) {
      const { actor, counter } = dot
      if ((full.get(actor)?.counter ?? 0) < counter) full.set(actor, { actor, counter, time: 1 })
    }
    const lines = base.filter(({ line }) => line !== undefined)
    return { clock: inOrder([...full.values(), ...lines]), siblings }
  })

/** A single last-write-wins value, whose clock holds only its own event. */
export const latestObject: fc.Arbitrary<StoredObject> = fc
  .tuple(sibling(fc.integer({ min: 0x80, max: 0xff })), u32)
  .map(([{ dot, ...only }, time]) => {
    // A last-write-wins version has neither a line nor an attempt.
    const { actor, counter } = dot
    return { clock: [{ actor, counter, time }], siblings: [{ dot: { actor, counter }, ...only }] }
  })

export const object = fc.oneof(anyObject, latestObject)

function nameOf({ actor, counter }: Dot): string {
  return `${actor}:${counter}`
}

/** Copies an object without its cached bytes, so that it is encoded again. */
export function bare({ clock: entries, siblings }: StoredObject): StoredObject {
  return {
    clock: entries,
    siblings: siblings.map((each) => ({ ...each, value: Buffer.from(each.value) })),
  }
}

/** Builds a sibling, with defaults for the fields that a test does not care about. */
export function made(actor: number, counter: number, fields: Partial<Sibling> = {}): Sibling {
  const value = Buffer.from(`${actor}:${counter}`)
  return {
    dot: { actor, counter },
    stamp: counter,
    expires: 0,
    deleted: false,
    encoding: 0,
    value,
    ...fields,
  }
}

/** A clock from pairs of actor and counter; the time of an entry is its counter. */
export function clockOf(...pairs: readonly (readonly [number, number])[]): VersionVector {
  return pairs.map(([actor, counter]) => ({ actor, counter, time: counter }))
}
