// Compares the object buffer with a Map under random operations, in buffers so small that they reclaim space
// constantly. The invariants are:
// - Unflushed objects are present with their newest bytes. Other objects are correct or evicted.
// - The counts agree.
// - The signature of a stale row is the signature of the last flushed version.
// - A completed flush has handed out every object that was unflushed when it started.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { RowSignature } from '../../../dist/core/merkle/signature.js'
import { createObjectBuffer, entryHeaderBytes } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer, type ObjectState } from '../../../dist/storage/buffer/object-buffer.js'
import { compactSparseSegment } from '../../../dist/storage/buffer/reclaim.js'
import { runs } from '../../support/runs.js'
import { hashOf, isWhole, keyOf, makeValue, versionOf } from './values.js'

const KiB = 1024

interface Known {
  version: number
  length: number
  state: ObjectState
  token: number | undefined
  /** The version that the store has instead, 0 for none. */
  instead: number
}

/** Returns a unique signature that stands for a version in the store. */
function signatureOf(version: number): RowSignature {
  return { high: Math.imul(version, 0x9e3779b1) >>> 0, low: version, replicaCount: (version % 16) + 1 }
}

class Model {
  readonly memory: SharedArrayBuffer
  buffer: ObjectBuffer
  readonly known = new Map<number, Known>()
  /** Unflushed and not handed out. */
  readonly unflushed = new Set<number>()
  /** The objects that have been unflushed since the last flush started. */
  waiting = new Set<number>()
  handedOut: { number: number; token: number }[] = []
  version = 0
  wasComplete = true

  constructor(budgetBytes: number) {
    this.memory = createObjectBuffer(budgetBytes)
    this.buffer = new ObjectBuffer(this.memory)
    this.buffer.hasAllRows = true
  }

  put(number: number, length: number, wanted: ObjectState): void {
    const { buffer } = this
    const old = this.check(number)
    const state = old?.state === 'unflushed' && wanted === 'flushed' ? 'unflushed' : wanted
    const version = ++this.version
    const value = makeValue(number, version, length)
    const largest = buffer.capacityBytes / 4 - entryHeaderBytes - keyOf(number).length
    // The caller knows the current value, and the row if it is equal.
    const isInStore = old === undefined || old.state === 'flushed' || old.token !== undefined
    const instead = isInStore ? (old?.version ?? 0) : old.instead
    if (!buffer.put(keyOf(number), hashOf(number), value, state, signatureOf(old?.version ?? 0))) {
      // A put is refused only if it is too large, or if much of memory is unflushed.
      const isSmall = value.length <= largest
      if (isSmall) expect(buffer.unflushedBytes + value.length).toBeGreaterThan(buffer.capacityBytes / 3)
      return
    }
    expect(value.length).toBeLessThanOrEqual(largest)
    const isDirty = state === 'unflushed' || old?.state === 'unflushed'
    this.known.set(number, {
      version,
      length: value.length,
      state: isDirty ? 'unflushed' : state,
      token: undefined,
      instead,
    })
    if (isDirty) this.unflushed.add(number)
    if (state !== 'flushed') this.checkInstead(number)
    expect(versionOf(number, buffer.get(keyOf(number), hashOf(number)) as Uint8Array)).toBe(version)
  }

  checkInstead(number: number): void {
    const known = this.known.get(number) as Known
    const isSame = known.state === 'flushed' || known.token !== undefined
    expect(this.buffer.staleRow(keyOf(number), hashOf(number))).toEqual(
      isSame ? undefined : signatureOf(known.instead),
    )
  }

  /** Memory must have the known version of a key; only flushed objects may be evicted. */
  check(number: number): Known | undefined {
    const known = this.known.get(number)
    const value = this.buffer.get(keyOf(number), hashOf(number))
    expect(this.buffer.has(keyOf(number), hashOf(number))).toBe(value !== undefined)
    if (value !== undefined) {
      expect(versionOf(number, value)).toBe(known?.version)
      return known
    }
    if (known === undefined) return undefined
    expect(known.state).not.toBe('unflushed')
    if (known.state === 'flushed') this.wasComplete = false
    this.known.delete(number)
    return undefined
  }

  remove(number: number): void {
    this.buffer.remove(keyOf(number), hashOf(number))
    this.known.delete(number)
    this.leave(number)
    expect(this.buffer.has(keyOf(number), hashOf(number))).toBe(false)
  }

  handOut(countMax: number, bytesMax: number): void {
    if (this.buffer.flushLeft === 0) this.expectFlush()
    const isGoing = this.buffer.flushLeft > 0
    const got: number[] = []
    const count = this.buffer.handOutNext(countMax, bytesMax, (key, hash, value, token, stored) => {
      const number = Number(key.slice(2, 8))
      const known = this.known.get(number) as Known
      expect(hash).toBe(hashOf(number))
      expect(versionOf(number, value)).toBe(known.version)
      expect(stored).toEqual(signatureOf(known.instead))
      expect(this.unflushed.delete(number)).toBe(true)
      got.push(number)
      known.token = token
      this.handedOut.push({ number, token })
    })
    if (isGoing && countMax > 0) expect(count).toBeGreaterThan(0)
    for (const number of got) this.waiting.delete(number)
    if (this.buffer.flushLeft === 0) expect([...this.waiting]).toEqual([])
  }

  beginFlush(): void {
    this.expectFlush()
    expect(this.buffer.beginFlush()).toBe(this.unflushed.size)
  }

  /** Records that a flush starts now, whether or not it was requested explicitly. */
  expectFlush(): void {
    this.waiting = new Set(this.unflushed)
  }

  takeOne(number: number): void {
    const taken = this.buffer.handOut(keyOf(number), hashOf(number))
    const known = this.check(number)
    if (known?.state !== 'unflushed') return expect(taken).toBeUndefined()
    expect(versionOf(number, taken?.value as Uint8Array)).toBe(known.version)
    if (known.token === undefined) expect(taken?.stored).toEqual(signatureOf(known.instead))
    known.token = taken?.token
    this.handedOut.push({ number, token: taken?.token as number })
    this.leave(number)
  }

  /** Records that an object no longer waits for a flush. */
  leave(number: number): void {
    this.unflushed.delete(number)
    this.waiting.delete(number)
  }

  answer(): void {
    const answers = this.handedOut
    this.handedOut = []
    for (const { number, token } of answers) {
      const known = this.known.get(number)
      this.buffer.markFlushed(keyOf(number), hashOf(number), token)
      if (known?.state !== 'unflushed' || known.token !== token) continue
      known.token = undefined
      known.state = 'flushed'
    }
  }

  /** Compacts the buffer, and zeroes its unused ranges as the operating system would. */
  shrink(): void {
    while (compactSparseSegment(this.buffer));
    for (const range of this.buffer.arena.takeUnusedRanges(32 * KiB)) this.buffer.bytes.fill(0, ...range)
  }

  adopt(): void {
    const before = this.buffer
    const after = new ObjectBuffer(this.memory)
    const adoption = after.adopt(isWhole)
    expect(adoption).toEqual({ objects: before.objects, unflushed: before.unflushedObjects, dropped: 0 })
    expect([after.liveBytes, after.unflushedBytes, after.hasAllRows]).toEqual([
      before.liveBytes,
      before.unflushedBytes,
      before.hasAllRows,
    ])
    this.buffer = after
    this.handedOut = []
    this.waiting = new Set()
    for (const [number, known] of this.known) {
      // A row that was being written may or may not be in the store. This model assumes that it is.
      if (known.token !== undefined) {
        known.instead = known.version
        after.correctStaleRow(keyOf(number), hashOf(number), signatureOf(known.version))
      }
      known.token = undefined
      if (known.state === 'unflushed') this.unflushed.add(number)
    }
    this.beginFlush()
  }

  checkAll(numbers: number): void {
    let objects = 0
    let bytes = 0
    let dirty = 0
    let dirtyBytes = 0
    for (let number = 0; number < numbers; number++) {
      const known = this.check(number)
      if (known === undefined) continue
      objects++
      const size = footprint(this.buffer, entryHeaderBytes + keyOf(number).length + known.length)
      bytes += size
      if (known.state === 'unflushed') {
        dirty++
        dirtyBytes += size
      }
    }
    const { buffer } = this
    expect([buffer.objects, buffer.liveBytes, buffer.unflushedObjects, buffer.unflushedBytes]).toEqual([
      objects,
      bytes,
      dirty,
      dirtyBytes,
    ])
    if (!this.wasComplete) expect(buffer.hasAllRows).toBe(false)
    const seen = new Set<number>()
    for (let cursor = buffer.walk(0, 100, note); cursor !== 0; cursor = buffer.walk(cursor, 100, note));
    function note(key: string): void {
      seen.add(Number(key.slice(2, 8)))
    }
    expect([...seen].sort((a, b) => a - b)).toEqual([...this.known.keys()].sort((a, b) => a - b))
  }
}

/** Rounds up to 8-byte words, or to whole segments for an entry that is larger than a segment. */
function footprint(buffer: ObjectBuffer, bytes: number): number {
  const segmentBytes = buffer.capacityBytes < 100 * KiB ? 2 * KiB : 8 * KiB
  return bytes <= segmentBytes ? Math.ceil(bytes / 8) * 8 : Math.ceil(bytes / segmentBytes) * segmentBytes
}

const keys = 90
const number = fc.nat(keys - 1)
const length = fc.oneof(
  { weight: 6, arbitrary: fc.nat(300) },
  { weight: 3, arbitrary: fc.nat(2100) },
  { weight: 1, arbitrary: fc.nat(16_000) },
)
const state = fc.constantFrom<ObjectState>('flushed', 'unflushed', 'volatile')
type Step = (model: Model) => void
const step: fc.Arbitrary<Step> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.tuple(number, length, state).map(
      ([n, l, s]): Step =>
        (model) =>
          model.put(n, l, s),
    ),
  },
  {
    weight: 3,
    arbitrary: number.map(
      (n): Step =>
        (model) =>
          void model.check(n),
    ),
  },
  {
    weight: 1,
    arbitrary: number.map(
      (n): Step =>
        (model) =>
          model.remove(n),
    ),
  },
  {
    weight: 2,
    arbitrary: fc.tuple(fc.nat(20), fc.nat(8000)).map(
      ([count, bytes]): Step =>
        (model) =>
          model.handOut(count, bytes),
    ),
  },
  {
    weight: 1,
    arbitrary: number.map(
      (n): Step =>
        (model) =>
          model.takeOne(n),
    ),
  },
  { weight: 2, arbitrary: fc.constant<Step>((model) => model.answer()) },
  { weight: 1, arbitrary: fc.constant<Step>((model) => model.adopt()) },
  { weight: 1, arbitrary: fc.constant<Step>((model) => model.shrink()) },
  { weight: 1, arbitrary: fc.constant<Step>((model) => model.beginFlush()) },
)

test.each([64, 256])('a memory of %i KiB agrees with a Map', (budgetKiB) => {
  fc.assert(
    fc.property(fc.array(step, { minLength: 50, maxLength: 600, size: 'max' }), (steps) => {
      const model = new Model(budgetKiB * KiB)
      for (const [i, run] of steps.entries()) {
        run(model)
        if (i % 64 === 0) model.checkAll(keys)
      }
      model.checkAll(keys)
    }),
    { numRuns: runs(60) },
  )
})
