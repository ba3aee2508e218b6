// A value of a data type: a counter, a map or a set. It is a set of items, each with the event that wrote it, and the latest event
// of each node that the value has seen. Two copies merge by events, so replicas converge whatever the order and number of merges
// (merge-values.ts).
//
//   u8 flags, [f64 stamp, f64 actor, varint counter of the origin], [f64 expires, f64 stamp of that], varint nodes { u8, f64 stamp },
//   varint items { varint length, name, u8 kind, u8 node, f64 stamp, and by kind
//       member: varint length, member; value: varint length, codec and bytes; sum: i64, f64 base; once: varint length, id, i64, f64 base }
//
// Invariants: an event is (node, stamp). A node issues its stamps in ascending order, and each event of a node sees its earlier ones.
// Nodes are sorted, items too (`compareItems`), so equal values have equal bytes. A value has at most one entry for each node of the
// cluster, however many lives and clients have written to it.

import { Malformed, Reader, Writer } from '../../base/bytes.js'
import type { Incarnation, Millis, NodeId } from '../../base/units.js'

/** Stored numbers of the data types. Never reuse one. */
export const dataTypes = { counter: 1, map: 2, set: 3 } as const

export type DataType = (typeof dataTypes)[keyof typeof dataTypes]

/** As in core/versions/object.ts. */
export type Timestamp = number

/**
 * The version that the key had when the value was begun: what a put wrote, or a tombstone. Of two values with different origins the
 * one with the later origin stays, as with last-write-wins.
 */
export interface Origin {
  readonly stamp: Timestamp
  readonly actor: Incarnation
  readonly counter: number
}

export const noOrigin: Origin = { stamp: 0, actor: 0, counter: 0 }

export interface Seen {
  readonly node: NodeId
  readonly stamp: Timestamp
}

/** member: a member of a set. value: a field of a map. sum: what one node has added to a number. once: one named addition to it. */
export const kinds = { member: 0, value: 1, sum: 2, once: 3 } as const

export interface Item {
  /** Of the field or of the member of a set, one character a byte; '' in a counter. */
  readonly name: string
  readonly kind: number
  /** The member of a field that is a set, or the name of an addition; otherwise ''. */
  readonly part: string
  readonly node: NodeId
  readonly stamp: Timestamp
  /** A codec byte and the bytes of the field. */
  readonly value: Uint8Array
  readonly amount: bigint
  /** The stamp of the value to which the amount is added; 0 for none. */
  readonly base: Timestamp
}

export interface Head {
  readonly origin: Origin
  /** The value is of a bucket in which one node decides at a time: the latest version stays, and nothing is merged. */
  readonly isExact: boolean
  /** When the value expires, 0 for never, and the stamp of the event that said so. */
  readonly expires: Millis
  readonly expirySet: Timestamp
  readonly seen: readonly Seen[]
}

export interface TypedValue extends Head {
  readonly items: readonly Item[]
}

const exactFlag = 1
const originFlag = 2
const expiryFlag = 4
const nothing = new Uint8Array(0)
const scratchBytes = 4096
const scratch = new Writer(scratchBytes)

/** Encoded items that stand together. */
export interface Run {
  readonly bytes: Uint8Array
  readonly count: number
}

export function encodeTyped(value: TypedValue): Uint8Array {
  return encodeRuns(value, [value.items])
}

/** `runs`: all items in their order, some of them encoded already. */
export function encodeRuns(
  { origin, isExact, expires, expirySet, seen }: Head,
  runs: readonly (Run | readonly Item[])[],
): Uint8Array {
  scratch.reset()
  const hasOrigin = origin.stamp !== 0
  const hasExpiry = expirySet !== 0
  scratch.u8((isExact ? exactFlag : 0) | (hasOrigin ? originFlag : 0) | (hasExpiry ? expiryFlag : 0))
  if (hasOrigin) {
    scratch.f64(origin.stamp)
    scratch.f64(origin.actor)
    scratch.varint(origin.counter)
  }
  if (hasExpiry) {
    scratch.f64(expires)
    scratch.f64(expirySet)
  }
  scratch.varint(seen.length)
  for (const { node, stamp } of seen) {
    scratch.u8(node)
    scratch.f64(stamp)
  }
  scratch.varint(runs.reduce((sum, run) => sum + ('bytes' in run ? run.count : run.length), 0))
  for (const run of runs) {
    if ('bytes' in run) scratch.raw(run.bytes)
    else for (const item of run) writeItem(item)
  }
  const bytes = scratch.copy()
  if (scratch.bytes.length > 1024 * scratchBytes) scratch.shrink(scratchBytes)
  return bytes
}

function writeItem({ name, kind, part, node, stamp, value, amount, base }: Item): void {
  writeText(name)
  scratch.u8(kind)
  scratch.u8(node)
  scratch.f64(stamp)
  if (kind === kinds.member || kind === kinds.once) writeText(part)
  if (kind === kinds.value) {
    scratch.varint(value.length)
    scratch.raw(value)
  } else if (kind !== kinds.member) {
    writeInteger(scratch, amount)
    scratch.f64(base)
  }
}

function writeText(text: string): void {
  scratch.varint(text.length)
  scratch.latin1(text)
}

/** 64 bits, two's complement. */
export function writeInteger(writer: Writer, value: bigint): void {
  const bits = BigInt.asUintN(64, value)
  writer.u32(Number(bits & 0xffff_ffffn))
  writer.u32(Number(bits >> 32n))
}

export function readInteger(reader: Reader): bigint {
  const low = reader.u32()
  return (BigInt(reader.u32() | 0) << 32n) | BigInt(low)
}

/** Leaves the reader at the items. */
export function readHead(reader: Reader): Head {
  const flags = reader.u8()
  let origin = noOrigin
  if ((flags & originFlag) !== 0) {
    origin = { stamp: stampOf(reader), actor: stampOf(reader), counter: reader.varint() }
  }
  const hasExpiry = (flags & expiryFlag) !== 0
  const expires = hasExpiry ? stampOf(reader) : 0
  const expirySet = hasExpiry ? stampOf(reader) : 0
  const seen: Seen[] = []
  for (let left = countOf(reader, 9); left > 0; left--) {
    const node = reader.u8()
    if (seen.length > 0 && (seen.at(-1) as Seen).node >= node) throw new Malformed('nodes out of order')
    seen.push({ node, stamp: stampOf(reader) })
  }
  return { origin, isExact: (flags & exactFlag) !== 0, expires, expirySet, seen }
}

/** Fields and members are views of `bytes`. */
export function decodeTyped(bytes: Uint8Array): TypedValue {
  const reader = new Reader(bytes)
  const head = readHead(reader)
  const items: Item[] = []
  for (let left = countOf(reader, itemBytesMin); left > 0; left--) items.push(readItem(reader))
  if (reader.rest !== 0) throw new Malformed('trailing bytes')
  return { ...head, items }
}

const itemBytesMin = 12

/** The number of items. Leaves the reader at the first. */
export function countItems(reader: Reader): number {
  return countOf(reader, itemBytesMin)
}

export function readItem(reader: Reader): Item {
  const name = reader.latin1(reader.varint())
  const kind = reader.u8()
  if (kind > kinds.once) throw new Malformed('unknown kind of item')
  const node = reader.u8()
  const stamp = stampOf(reader)
  const part = kind === kinds.member || kind === kinds.once ? reader.latin1(reader.varint()) : ''
  if (kind === kinds.value) {
    const value = reader.raw(reader.varint())
    if (value.length === 0) throw new Malformed('a field without a codec')
    return { name, kind, part, node, stamp, value, amount: 0n, base: 0 }
  }
  if (kind === kinds.member) return { name, kind, part, node, stamp, value: nothing, amount: 0n, base: 0 }
  return { name, kind, part, node, stamp, value: nothing, amount: readInteger(reader), base: stampOf(reader) }
}

/** Skips an item behind its name. */
export function skipRest(reader: Reader): void {
  const kind = reader.u8()
  reader.skip(9)
  if (kind !== kinds.sum) reader.skip(reader.varint())
  if (kind === kinds.sum || kind === kinds.once) reader.skip(16)
}

function stampOf(reader: Reader): number {
  const stamp = reader.f64()
  if (!(stamp >= 0 && stamp <= Number.MAX_SAFE_INTEGER)) throw new Malformed('a stamp out of range')
  return stamp
}

function countOf(reader: Reader, bytesMin: number): number {
  const count = reader.varint()
  if (count * bytesMin > reader.rest) throw new Malformed('cut off')
  return count
}

/** The order of items within a value. 0: the same place, of which a value has one item. */
export function compareItems(a: Item, b: Item): number {
  return compareTexts(a.name, b.name) || a.kind - b.kind || compareTexts(a.part, b.part) || a.node - b.node
}

function compareTexts(a: string, b: string): number {
  return a < b ? -1 : a > b ? 1 : 0
}

/** A value with one more event, which has seen all others. */
export function withEvent(seen: readonly Seen[], { node, stamp }: Seen): readonly Seen[] {
  const others = seen.filter((each) => each.node !== node)
  return [...others, { node, stamp }].sort((a, b) => a.node - b.node)
}

/** True when nothing is left: the key then counts as deleted. A counter has always a number. */
export function isEmptied(type: DataType, bytes: Uint8Array): boolean {
  if (type === dataTypes.counter) return false
  const reader = new Reader(bytes)
  readHead(reader)
  return reader.varint() === 0
}

export function originAndExpiry(bytes: Uint8Array): Pick<Head, 'origin' | 'isExact' | 'expires'> {
  return readHead(new Reader(bytes))
}
