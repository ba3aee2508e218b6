// The membership history, which holds every change ever issued (Dynamo 4.8.1: "the membership changes form a
// history because nodes can be removed and added back multiple times"). It is a set of entries merged by
// union, so nodes converge whatever the order in which they exchange histories. The current members result
// from applying all entries in order. This file appends to, merges, applies and encodes histories.
//
// Invariants: entries are distinct, and sorted by (at, issuer, serial). A new entry sorts after every entry
// that its issuer knew, regardless of clock skew. If an issuer loses its state and reuses a serial number,
// the two entries differ in content, and all nodes order them the same way.

import { createHash } from 'node:crypto'
import { Malformed, Reader, Writer } from '../../base/bytes.js'
import { isSealed, sealed } from '../../base/crc.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Member } from '../ring/planning/members.js'
import { type HistoryEntry, isNode, type MemberChange, problemIn } from './change.js'

// Applying a plan to the current members. The node that issues a plan refuses it unless every change is
// possible. Nodes that fold a history instead skip the impossible changes, because plans issued concurrently
// on different nodes can contradict each other. All nodes skip the same changes.
//
// Invariant: once there is a member, there is always at least one.

export type Roster = Map<NodeId, Member>

export interface PlanEffect {
  /** Maps each replaced node to its successor. */
  readonly successors: ReadonlyMap<NodeId, NodeId>
  /** True when partitions must also move because a node joined, left or changed its weight. */
  readonly isReshaped: boolean
}

/**
 * Applies every possible change to `roster`, and passes the others to `reject`. Leaves are applied last, so
 * that a plan can swap out the only member, whichever order it lists the two nodes in.
 */
export function applyPlan(
  roster: Roster,
  plan: readonly MemberChange[],
  reject: (change: MemberChange, reason: string) => void = () => {},
): PlanEffect {
  const successors = new Map<NodeId, NodeId>()
  let isReshaped = false
  const apply = (change: MemberChange) => {
    const reason = reasonToReject(roster, change)
    if (reason !== undefined) return reject(change, reason)
    if (reshapes(roster, change)) isReshaped = true
    if (change.kind === 'replace') successors.set(change.node, change.successor)
    applyChange(roster, change)
  }
  for (const change of plan) if (change.kind !== 'leave') apply(change)
  for (const change of plan) if (change.kind === 'leave') apply(change)
  return { successors, isReshaped }
}

/** Returns why these members do not allow the change, or undefined if they do. */
function reasonToReject(roster: Roster, change: MemberChange): string | undefined {
  const member = roster.get(change.node)
  switch (change.kind) {
    case 'join':
      return member === undefined ? undefined : `node ${change.node} is a member already`
    case 'leave':
      if (member === undefined) return `node ${change.node} is not a member`
      return roster.size > 1 ? undefined : `node ${change.node} is the last member`
    case 'replace':
      if (member === undefined) return `node ${change.node} is not a member`
      return roster.has(change.successor) ? `node ${change.successor} is a member already` : undefined
    case 'weight':
      if (member === undefined) return `node ${change.node} is not a member`
      return member.weight === change.weight ? `node ${change.node} has this weight already` : undefined
  }
}

function reshapes(roster: Roster, change: MemberChange): boolean {
  if (change.kind !== 'replace') return true
  const member = roster.get(change.node)
  return member?.weight !== change.weight || member.zone !== change.zone
}

function applyChange(roster: Roster, change: MemberChange): void {
  const { node } = change
  switch (change.kind) {
    case 'join':
      roster.set(node, { node, weight: change.weight, host: change.host, zone: change.zone })
      return
    case 'leave':
      roster.delete(node)
      return
    case 'replace': {
      const { successor, weight, host, zone } = change
      roster.delete(node)
      roster.set(successor, { node: successor, weight, host, zone })
      return
    }
    case 'weight':
      roster.set(node, { ...(roster.get(node) as Member), weight: change.weight })
  }
}

/** An immutable membership history. */
export interface History {
  readonly entries: readonly HistoryEntry[]
}

export const emptyHistory: History = Object.freeze({ entries: Object.freeze([]) })

/** Returns a negative number if `a` comes first, and 0 only for equal entries. */
export function compareEntries(a: HistoryEntry, b: HistoryEntry): number {
  if (a === b) return 0
  const order = a.at - b.at || a.issuer - b.issuer || a.serial - b.serial
  if (order !== 0) return order
  const [left, right] = [textOf(a), textOf(b)]
  return left < right ? -1 : left > right ? 1 : 0
}

/** Returns a string that uniquely identifies the entry. */
function textOf({ at, issuer, serial, changes }: HistoryEntry): string {
  return JSON.stringify([at, issuer, serial, changes.map(fieldsOf)])
}

/** Lists the fields in a fixed order, because the order of an object's own properties may vary. */
function fieldsOf(change: MemberChange): readonly (string | number)[] {
  switch (change.kind) {
    case 'join':
      return ['join', change.node, change.weight, change.host, change.zone]
    case 'leave':
      return ['leave', change.node]
    case 'replace':
      return ['replace', change.node, change.successor, change.weight, change.host, change.zone]
    case 'weight':
      return ['weight', change.node, change.weight]
  }
}

/** Returns the union (commutative, associative and idempotent), or `a` itself if `b` adds nothing. */
export function mergeHistories(a: History, b: History): History {
  if (a === b) return a
  // The sort is stable, so of two equal entries, the one from `a` is kept.
  const all = [...a.entries, ...b.entries].sort(compareEntries)
  const entries = all.filter(
    (entry, at) => at === 0 || compareEntries(all[at - 1] as HistoryEntry, entry) !== 0,
  )
  return entries.length === a.entries.length ? a : { entries }
}

const digests = new WeakMap<History, string>()

/** 128 bits of SHA-256 over all entries, in hexadecimal. */
export function digestOf(history: History): string {
  let digest = digests.get(history)
  if (digest === undefined) {
    const hash = createHash('sha256')
    for (const entry of history.entries) hash.update(`${textOf(entry)}\n`)
    digest = hash.digest('hex').slice(0, 32)
    digests.set(history, digest)
  }
  return digest
}

/** Returns the members, sorted by node ID. */
export function membersOf(history: History): Member[] {
  const members = [...rosterOf(history).values()]
  return members.sort((a, b) => a.node - b.node)
}

function rosterOf(history: History): Roster {
  const roster: Roster = new Map()
  for (const { changes } of history.entries) applyPlan(roster, changes)
  return roster
}

/**
 * Appends a plan issued by `issuer` at the time `wall`. Throws `membership-invalid` if the plan is malformed
 * or the current members do not allow all of it.
 */
export function appendChange(
  history: History,
  issuer: NodeId,
  wall: Millis,
  changes: readonly MemberChange[],
): History {
  const problem = problemIn(changes)
  if (problem !== undefined) throw refusal(problem)
  let count = changes.length
  for (const entry of history.entries) count += entry.changes.length
  if (count > limits.membershipChangesMax) {
    throw refusal('the membership history is full', { limit: limits.membershipChangesMax })
  }
  applyPlan(rosterOf(history), changes, ({ node }, reason) => {
    throw refusal(reason, { node })
  })
  const last = history.entries.at(-1)
  const at = Math.max(Math.floor(wall), (last?.at ?? -1) + 1)
  if (!Number.isSafeInteger(at)) throw refusal('the wall clock is out of range')
  let serial = 1
  for (const entry of history.entries)
    if (entry.issuer === issuer) serial = Math.max(serial, entry.serial + 1)
  return { entries: [...history.entries, { at, issuer, serial, changes: [...changes] }] }
}

function refusal(reason: string, details: { readonly node?: NodeId; readonly limit?: number } = {}) {
  return new RingspunError('membership-invalid', reason, details)
}

// The binary encoding of the history, for messages and for the disk. Decoding either returns a history that
// satisfies all invariants of this file and change.ts, or throws `Malformed`.
//
//     u8 format, varint entries, then each: varint at, u8 issuer, varint serial, varint changes, then each:
//       u8 kind, u8 node, and  join: f64 weight, host, zone     leave: nothing
//                              replace: u8 successor, f64 weight, host, zone     weight: f64 weight
//     u32 crc32 of all the above     (a string is a varint length followed by its bytes)

const format = 1
const kindCodes = { join: 0, leave: 1, replace: 2, weight: 3 } as const

export function encodeHistory(history: History): Uint8Array {
  const writer = new Writer(64 + history.entries.length * 32)
  writer.u8(format)
  writer.varint(history.entries.length)
  for (const entry of history.entries) {
    writer.varint(entry.at)
    writer.u8(entry.issuer)
    writer.varint(entry.serial)
    writer.varint(entry.changes.length)
    for (const change of entry.changes) writeChange(writer, change)
  }
  return sealed(writer)
}

/** Throws `Malformed` for anything that `encodeHistory` does not write. */
export function decodeHistory(bytes: Uint8Array): History {
  const reader = new Reader(bytes)
  if (reader.u8() !== format) throw new Malformed('unknown format of a history')
  const count = reader.varint()
  const entries: HistoryEntry[] = []
  // The array grows as entries are read, so a corrupt count cannot cause a large allocation.
  for (let i = 0; i < count; i++) {
    const entry = readEntry(reader)
    const last = entries.at(-1)
    if (last !== undefined && compareEntries(last, entry) >= 0) throw new Malformed('entries not in order')
    entries.push(entry)
  }
  if (reader.rest !== 4 || !isSealed(bytes)) throw new Malformed('invalid history')
  return { entries }
}

function readEntry(reader: Reader): HistoryEntry {
  const at = reader.varint()
  const issuer = reader.u8()
  const serial = reader.varint()
  if (!isNode(issuer) || serial < 1) throw new Malformed('an entry without an issuer')
  const count = reader.varint()
  const changes: MemberChange[] = []
  for (let i = 0; i < count; i++) changes.push(readChange(reader))
  const problem = problemIn(changes)
  if (problem !== undefined) throw new Malformed(problem)
  return { at, issuer, serial, changes }
}

function writeChange(writer: Writer, change: MemberChange): void {
  writer.u8(kindCodes[change.kind])
  writer.u8(change.node)
  if (change.kind === 'replace') writer.u8(change.successor)
  if (change.kind === 'weight') writer.f64(change.weight)
  else if (change.kind !== 'leave') writeMember(writer, change)
}

function readChange(reader: Reader): MemberChange {
  const kind = reader.u8()
  const node = reader.u8()
  switch (kind) {
    case kindCodes.join:
      return { kind: 'join', node, ...readMember(reader) }
    case kindCodes.leave:
      return { kind: 'leave', node }
    case kindCodes.replace:
      return { kind: 'replace', node, successor: reader.u8(), ...readMember(reader) }
    case kindCodes.weight:
      return { kind: 'weight', node, weight: reader.f64() }
    default:
      throw new Malformed('unknown change')
  }
}

type Placed = Omit<Member, 'node'>

function writeMember(writer: Writer, { weight, host, zone }: Placed): void {
  writer.f64(weight)
  for (const text of [host, zone]) {
    writer.varint(text.length)
    writer.latin1(text)
  }
}

function readMember(reader: Reader): Placed {
  const weight = reader.f64()
  const host = reader.latin1(reader.varint())
  const zone = reader.latin1(reader.varint())
  return { weight, host, zone }
}
