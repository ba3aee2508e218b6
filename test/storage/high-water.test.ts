// Tests the high-water file, which is kept next to a node's store and records the last batch that the node
// has acknowledged.

import fs, { closeSync, openSync, readFileSync, truncateSync, writeFileSync, writeSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { createHighWater, lagBatchesMax, openHighWater } from '../../dist/storage/high-water.js'
import { expectMode } from '../support/platform.js'
import { type Place, temporaryPlace } from './store-calls.js'

let place: Place
let path: string
beforeEach(() => {
  place = temporaryPlace()
  path = join(place.path, 'high-water')
})
afterEach(() => place.remove())

const incarnation = 2 ** 53 - 1

function note(...sequences: number[]): void {
  const file = openHighWater(path)
  for (const sequence of sequences) file.note(incarnation, sequence)
  file.close()
}

function last(): number | undefined {
  const file = openHighWater(path)
  file.close()
  return file.last?.sequence
}

/** Overwrites bytes of the file, as a torn write or a bad sector would. */
function corrupt(position: number, bytes: Uint8Array): void {
  const file = openSync(path, 'r+')
  writeSync(file, bytes, 0, bytes.length, position)
  closeSync(file)
}

describe('a high-water file', () => {
  it('that is new has no note', () => {
    expect(last()).toBeUndefined()
    expectMode(path, 0o600)
  })

  it('that was created with the cluster counts as unused until its first note', () => {
    const isUnused = () => {
      const file = openHighWater(path)
      file.close()
      return file.isUnused
    }
    createHighWater(path)
    expect([isUnused(), isUnused()]).toEqual([true, true])
    note(1)
    createHighWater(path)
    expect([isUnused(), last()]).toEqual([false, 1])
  })

  it('that was lost never counts as unused, not even when no note follows', () => {
    for (let life = 0; life < 3; life++) {
      const file = openHighWater(path)
      file.close()
      expect(file.isUnused).toBe(false)
    }
    note(1, 2)
    expect(last()).toBe(2)
  })

  it('returns the last note and its incarnation when it is reopened', () => {
    note(1, 2, 3)
    const file = openHighWater(path)
    file.close()
    expect(file.last).toEqual({ incarnation, sequence: 3, synced: 0 })
  })

  it('remembers the last fsynced batch, and assumes none if an earlier release wrote it', () => {
    const reopen = () => {
      const file = openHighWater(path)
      file.close()
      return file.last
    }
    const file = openHighWater(path)
    file.note(incarnation, 1, true)
    file.close()
    note(2, 3)
    expect(reopen()).toMatchObject({ sequence: 3, synced: 1 })
    writeFileSync(
      path,
      readFileSync(path)
        .fill(0, 20, 32)
        .subarray(0, 4096 + 20),
    )
    expect(reopen()).toMatchObject({ sequence: 3, synced: 0 })
  })

  it('makes a note visible immediately, without a close or an fsync', () => {
    const file = openHighWater(path)
    file.note(incarnation, 41)
    file.note(incarnation, 42)
    expect(last()).toBe(42)
    file.close()
  })

  it('is fsynced in the background, after its batch is on disk, and never twice at a time', async () => {
    const { fdatasync } = fs
    const done: (() => void)[] = []
    let calls = 0
    fs.fdatasync = ((file: number, callback: fs.NoParamCallback) => {
      calls++
      fdatasync(file, (error) => done.push(() => callback(error)))
    }) as typeof fs.fdatasync
    syncBuiltinESMExports()
    try {
      const file = openHighWater(path)
      file.note(incarnation, 1, true)
      file.syncBehind()
      file.note(incarnation, 2)
      expect(calls).toBe(0)
      file.note(incarnation, 3, true)
      expect(calls).toBe(1)
      // Each request gets one fsync, which starts after the previous one has finished.
      file.note(incarnation, 4, true)
      file.syncBehind()
      file.note(incarnation, 5, true)
      expect(calls).toBe(1)
      // A batch that a power failure could lose is noted only later, because its note might be lost too.
      file.note(incarnation, 6)
      expect(last()).toBe(5)
      await vi.waitUntil(() => done.length > 0)
      done.shift()?.()
      expect(last()).toBe(6)
      file.note(incarnation, 7, true)
      expect(calls).toBe(2)
      // An fsync may outlive the close.
      file.close()
      await vi.waitUntil(() => done.length > 0)
      done.shift()?.()
    } finally {
      fs.fdatasync = fdatasync
      syncBuiltinESMExports()
    }
    expect(last()).toBe(7)
  })

  it('is fsynced before it is due only after many fsynced batches, and still records every batch', () => {
    const fdatasync = vi.spyOn(fs, 'fdatasync').mockImplementation((_file, done) => done(null))
    syncBuiltinESMExports()
    const file = openHighWater(path)
    try {
      const syncedAt: number[] = []
      for (let batch = 1; batch <= 3 * lagBatchesMax; batch++) {
        file.syncBehind(batch === 5)
        // A request stays in force until a batch is on disk.
        file.note(incarnation, 2 * batch)
        file.syncBehind(false)
        file.note(incarnation, 2 * batch + 1, true)
        if (fdatasync.mock.calls.length > syncedAt.length) syncedAt.push(batch)
        expect(last()).toBe(2 * batch + 1)
      }
      expect(syncedAt).toEqual([5, 6 + lagBatchesMax, 7 + 2 * lagBatchesMax])
    } finally {
      file.close()
      fdatasync.mockRestore()
      syncBuiltinESMExports()
    }
  })

  it('never overwrites its last note, not even with the first note after it is reopened', () => {
    note(1)
    for (let sequence = 2; sequence < 8; sequence++) {
      note(sequence)
      const bytes = readFileSync(path)
      expect([bytes.readDoubleLE(8), bytes.readDoubleLE(4096 + 8)]).toContain(sequence - 1)
      expect(last()).toBe(sequence)
    }
  })

  it.each([
    ['in its incarnation', 3],
    ['in its sequence', 12],
    ['in its checksum', 17],
  ])('uses the previous note when the newest is torn %s', (_where, at) => {
    note(1, 2)
    corrupt(4096 + at, Uint8Array.of(0xa5))
    expect(last()).toBe(1)
    note(3)
    expect(last()).toBe(3)
  })

  it.each([
    ['garbage', () => writeFileSync(path, Buffer.alloc(8192, 0x5a))],
    ['zeros', () => writeFileSync(path, Buffer.alloc(8192))],
    ['nothing', () => writeFileSync(path, '')],
    ['half a slot', () => truncateSync(path, 10)],
    ['both slots torn', () => [8, 4096 + 8].map((at) => corrupt(at, Uint8Array.of(0xff, 0xff)))],
  ])('that holds %s has no note, and can be used again', (_what, ruin) => {
    note(1, 2)
    ruin()
    expect(last()).toBeUndefined()
    note(9)
    expect(last()).toBe(9)
  })

  it('that cannot be opened reports the reason', () => {
    expect(() => openHighWater(join(place.path, 'missing', 'file'))).toThrow(
      expect.objectContaining({ code: 'storage-unavailable' }),
    )
  })
})
