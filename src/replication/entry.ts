// A key with its object as the home keeps it:
//
//     u8 format, varint length, `bucket NUL key`, the object (core/versions/object-codec.ts)
//
// Hosts differ in their seeds, and in how many copies of a bucket they keep. So the object's checksum is seeded with a hash that all hosts
// have, and its values say one copy, on disk. The receiving host sets its own mode.

import { hash } from 'node:crypto'
import { Malformed, onlyMalformed, Reader, Writer } from '../base/bytes.js'
import { crc32 } from '../base/crc.js'
import type { Millis } from '../base/units.js'
import { withPlace } from '../core/versions/mode.js'
import type { Sibling, Stamp, StoredObject } from '../core/versions/object.js'
import { decodeObject, encodeObject } from '../core/versions/object-codec.js'
import type { HomedKey, HomeKey, Revision } from './home.js'

const format = 1
const homeKeyBytes = 16
const scratchBytes = 4_096
const scratch = new Writer(scratchBytes)

export interface KeyedObject {
  readonly key: HomedKey
  readonly object: StoredObject
}

export function homeKeyOf(key: HomedKey): HomeKey {
  return hash('sha256', Buffer.from(key, 'latin1'), 'buffer').toString('base64url', 0, homeKeyBytes)
}

export function encodeEntry(key: HomedKey, object: StoredObject): Uint8Array {
  const name = Buffer.from(key, 'latin1')
  const sealed = encodeObject(withPlace(object, false, 1), crc32(name))
  scratch.shrink(scratchBytes)
  scratch.u8(format)
  scratch.varint(name.length)
  scratch.raw(name)
  scratch.raw(sealed)
  return scratch.copy()
}

/** Undefined for a damaged entry. */
export function readEntry(bytes: Uint8Array): KeyedObject | undefined {
  try {
    return decodeEntry(bytes)
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
}

function decodeEntry(bytes: Uint8Array): KeyedObject {
  const reader = new Reader(bytes)
  if (reader.u8() !== format) throw new Malformed('unknown format of an entry')
  const name = reader.raw(reader.varint())
  const key = name.toString('latin1')
  if (key.indexOf('\0') <= 0) throw new Malformed('an entry without a bucket')
  const { clock, siblings } = decodeObject(reader.raw(reader.rest), crc32(name))
  // Without its encoded form, whose checksum is that of the home.
  return { key, object: { clock, siblings } }
}

/**
 * Names the versions of an object: two objects with the same text have the same values. Clocks are left out: each writer cuts them, so
 * those of two hosts stay different.
 */
export function versionsOf({ siblings }: StoredObject): string {
  return siblings.length === 1 ? versionOf(siblings[0] as Sibling) : siblings.map(versionOf).join(' ')
}

function versionOf({ dot, stamp, expires, deleted, value }: Sibling): string {
  return `${dot.actor}.${dot.counter}.${stamp}.${expires}.${deleted ? 'd' : crc32(value)}`
}

export function leastStamp({ siblings }: StoredObject): Stamp {
  return siblings.reduce((least, { stamp }) => Math.min(least, stamp), Number.POSITIVE_INFINITY)
}

// Up to which revision this host has heard from the home, and has it durably. A later life hears what comes after it.
//
// An entry counts when it and all earlier ones are merged here, and `settleMs` have passed. The host does not merge its own entries again,
// and the last copies of its writes reach the disk within a second or so.

const settleMs: Millis = 10_000

interface Told {
  readonly revision: Revision
  isMerged: boolean
}

export class Position {
  settled: Revision
  /** All entries up to this one are merged. */
  private merged: Revision
  private readonly told: Told[] = []
  /** What was merged at some time, the earliest first. */
  private readonly marks: { readonly revision: Revision; readonly at: Millis }[] = []

  constructor(settled: Revision) {
    this.settled = settled
    this.merged = settled
  }

  /** An entry was told. Returns what to call when it is merged. */
  begin(revision: Revision): () => void {
    const told = { revision, isMerged: false }
    this.told.push(told)
    return () => {
      told.isMerged = true
      this.advance()
    }
  }

  private advance(): void {
    let merged = 0
    for (const { revision, isMerged } of this.told) {
      if (!isMerged) break
      this.merged = Math.max(this.merged, revision)
      merged++
    }
    if (merged > 0) this.told.splice(0, merged)
  }

  /** To be called about once a second. */
  settle(now: Millis): void {
    if (this.merged > (this.marks.at(-1)?.revision ?? this.settled))
      this.marks.push({ revision: this.merged, at: now })
    while (this.marks[0] !== undefined && this.marks[0].at <= now - settleMs) {
      this.settled = this.marks[0].revision
      this.marks.shift()
    }
  }
}
