// The two persistent records of replication. The home has a descriptor, which its first host writes once.
// Each host has a checkpoint file, which records what the host has received from the home and what it has
// uploaded.

import { crc32 } from '../base/crc.js'
import { RingspunError } from '../base/errors.js'
import { attempt } from '../base/system/attempt.js'
import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { Revision } from './home.js'
import type { HostSeen } from './hosts.js'
import type { Proof } from './proofs.js'

const format = 1
const partsMax = 1

/** The identity of a home, which is the same on all its hosts. */
export interface Identity {
  /** The home's unique ID. */
  readonly set: string
  /** The secret that signs contexts. */
  readonly secret: readonly [number, number]
}

export interface HostRecord extends Identity {
  /** This host has durably stored every entry up to this revision. */
  readonly position: Revision
  /** The home has every version of this host with a timestamp before this one. */
  readonly through: Timestamp
  /** The revision of the last known heartbeat. */
  readonly beat: Revision
  /** The time of that heartbeat on the home's clock, or 0 if there has been none. */
  readonly beatAt: Millis
  /** When the checkpoint was written, on the local wall clock. */
  readonly savedAt: Millis
  /** The data directory's unique ID. */
  readonly directory: string
  /** When this host last reconciled all keys, on the home's clock, or 0 if it never has. */
  readonly comparedAt: Millis
  /**
   * Set while the host is resynchronizing (resynchronization.ts). Versions with an earlier timestamp are
   * dropped unless the home has them.
   */
  readonly renewSince?: Timestamp | undefined
  readonly hosts: readonly HostSeen[]
  readonly proofs: readonly Proof[]
  /** The pauses of exact buckets that are in progress (session-observer.ts). */
  readonly exact?: object | undefined
  /** True until the directory has caught up with its home for the first time (readiness.ts). */
  readonly isIncomplete?: boolean | undefined
  /**
   * Set if the last heartbeat may have signed off: the other hosts then wait only this long (departure.ts).
   */
  readonly awayMs?: Millis | undefined
  /** True if the home has every write of this directory, whatever `through` says. */
  readonly isDrained?: boolean | undefined
  /** True if the home had expiring entries (purger.ts). The checksum omits it, as earlier releases do. */
  readonly hasExpiring?: boolean | undefined
}

export function randomName(random: () => number): string {
  return Array.from({ length: 4 }, () => randomWord(random).toString(36).padStart(7, '0')).join('')
}

function randomWord(random: () => number): number {
  return Math.floor(random() * 2 ** 32)
}

export function newIdentity(random: () => number): Identity {
  return { set: randomName(random), secret: [randomWord(random), randomWord(random)] }
}

export function homeText({ set, secret }: Identity): string {
  return JSON.stringify({ format, parts: 1, set, secret })
}

/** Parses a home's descriptor. Throws `home-invalid`. */
export function parseHomeText(text: string): Identity {
  const found = objectOf(text)
  const { set, secret } = found
  const foundFormat = found['format']
  const parts = found['parts']
  const isLater = isCount(foundFormat) && isCount(parts) && (foundFormat > format || parts > partsMax)
  if (isLater) {
    const reason = `the home has format ${foundFormat} with ${parts} parts, and this version knows format ${format} with ${partsMax}: use a later version of ringspun`
    throw new RingspunError('home-invalid', reason)
  }
  if (foundFormat === format && parts === 1 && isName(set) && isSecret(secret)) return { set, secret }
  const reason = `the descriptor of the home is corrupt: ${JSON.stringify(text.slice(0, 200))}`
  throw new RingspunError('home-invalid', reason)
}

export function hostText(record: HostRecord): string {
  return JSON.stringify({ format, ...record, sum: sumOf(record) }, undefined, 2)
}

/** Parses a host's checkpoint. Throws `data-dir-invalid`. */
export function parseHostText(text: string): HostRecord {
  const { format: foundFormat, sum, ...record } = objectOf(text)
  if (isHostRecord(record) && foundFormat === format && sum === sumOf(record)) return record
  const isLater = isCount(foundFormat) && foundFormat > format
  const reason = isLater
    ? 'a later version of ringspun wrote the replication checkpoint of this host: use that version'
    : 'the replication checkpoint of this host is corrupt: delete home.json, and open the cluster once with `join: true` in the home settings'
  throw new RingspunError('data-dir-invalid', reason)
}

type Found = Readonly<Record<string, unknown>>

const fields = [
  'set',
  'secret',
  'position',
  'through',
  'beat',
  'beatAt',
  'savedAt',
  'directory',
  'comparedAt',
  'renewSince',
  'hosts',
  'proofs',
] as const satisfies readonly (keyof HostRecord)[]

function sumOf(record: HostRecord): number {
  const values = fields.map((field) => record[field] ?? null)
  // A record without these fields has the checksum that earlier releases compute.
  const added = [record.isIncomplete, record.awayMs, record.isDrained, record.exact]
  const summed = added.every((value) => value === undefined) ? values : [...values, ...added]
  return crc32(Buffer.from(JSON.stringify(summed)))
}

function objectOf(text: string): Found {
  const found: unknown = attempt(() => JSON.parse(text))
  return typeof found === 'object' && found !== null ? (found as Found) : {}
}

const isName = (value: unknown): value is string => typeof value === 'string' && /^[\w-]{1,64}$/.test(value)
const isCount = (value: unknown): value is number => Number.isSafeInteger(value) && (value as number) >= 0
const isTime = (value: unknown): value is Millis => Number.isFinite(value)

function isSecret(value: unknown): value is [number, number] {
  return Array.isArray(value) && value.length === 2 && value.every((word) => isCount(word) && word < 2 ** 32)
}

function isHostRecord(value: Found): value is Found & HostRecord {
  const { set, secret, position, through, beat, beatAt, savedAt, directory, comparedAt, renewSince } = value
  const { hosts, proofs } = value
  return (
    isName(set) &&
    isName(directory) &&
    isSecret(secret) &&
    [position, through, beat, renewSince ?? 0].every(isCount) &&
    [beatAt, savedAt, comparedAt].every(isTime) &&
    Array.isArray(hosts) &&
    hosts.every(
      (each: HostSeen | null) => isName(each?.host) && isCount(each?.position) && isTime(each?.at),
    ) &&
    Array.isArray(proofs) &&
    proofs.every((each: Proof | null) => isTime(each?.at) && isCount(each?.through))
  )
}
