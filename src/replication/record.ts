// The two records of a home. The home has a text that describes it, written once by its first host. Each host has a file that says how far it
// is: what it has heard from the home, and what the home has from it.

import { crc32 } from '../base/crc.js'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { Stamp } from '../core/versions/object.js'
import type { Revision } from './home.js'
import type { HostSeen, Proof } from './hosts.js'

const format = 1
const partsMax = 1

/** The same on all hosts of a home. */
export interface Identity {
  /** Names the home. */
  readonly set: string
  /** Signs contexts. */
  readonly secret: readonly [number, number]
}

export interface HostRecord extends Identity {
  /** This host has every entry up to this one, durably. */
  readonly position: Revision
  /** The home has every version of this host with an earlier stamp. */
  readonly through: Stamp
  /** The last beat that is known. */
  readonly beat: Revision
  /** The home's clock at that beat. 0: there was none. */
  readonly beatAt: Millis
  /** The wall clock. */
  readonly savedAt: Millis
  /** Names the data directory. */
  readonly directory: string
  /** The home's clock when this host had last compared all keys. 0: never. */
  readonly comparedAt: Millis
  /** The host begins anew (walks.ts): versions with an earlier stamp go unless the home has them. */
  readonly renewSince?: Stamp | undefined
  readonly hosts: readonly HostSeen[]
  readonly proofs: readonly Proof[]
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

/** Throws `home-invalid`. */
export function parseHomeText(text: string): Identity {
  const found = objectOf(text)
  const { set, secret } = found
  const made = found['format']
  const parts = found['parts']
  const isLater = isCount(made) && isCount(parts) && (made > format || parts > partsMax)
  if (isLater) {
    const reason = `the home has format ${made} with ${parts} parts, and this version knows format ${format} with ${partsMax}: use a later version of ringspun`
    throw new RingspunError('home-invalid', reason)
  }
  if (made === format && parts === 1 && isName(set) && isSecret(secret)) return { set, secret }
  const reason = `the descriptor of the home is corrupt: ${JSON.stringify(text.slice(0, 200))}`
  throw new RingspunError('home-invalid', reason)
}

export function hostText(record: HostRecord): string {
  return JSON.stringify({ format, ...record, sum: sumOf(record) }, undefined, 2)
}

/** Throws `data-dir-invalid`. */
export function parseHostText(text: string): HostRecord {
  const { format: made, sum, ...record } = objectOf(text)
  if (isHostRecord(record) && made === format && sum === sumOf(record)) return record
  const isLater = isCount(made) && made > format
  const reason = isLater
    ? 'a later version of ringspun has written the record of this host in its home: use that version'
    : 'the record of this host in its home is corrupt: delete the file, and open the cluster once with `join: true` in the settings of the home'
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
  return crc32(Buffer.from(JSON.stringify(fields.map((field) => record[field] ?? null))))
}

function objectOf(text: string): Found {
  try {
    const found: unknown = JSON.parse(text)
    return typeof found === 'object' && found !== null ? (found as Found) : {}
  } catch {
    return {}
  }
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
