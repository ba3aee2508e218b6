// Applies a bucket's current quorums to a request. Its client may have created it before they changed, and
// never knows the joint quorums of a transition (core/quorum/transition.ts).

import type { Key } from '../base/units.js'
import type { CountRequest } from '../core/protocol/count.js'
import { type Envelope, type Message, PlainEnvelope } from '../core/protocol/envelope.js'
import type { Scan } from '../core/protocol/pages.js'
import type { Range, TryRange } from '../core/protocol/range.js'
import type { Get } from '../core/protocol/read.js'
import type { Put } from '../core/protocol/write.js'
import { type BucketQuorums, type ChangedQuorums, readQuorumOf } from '../core/quorum/transition.js'
import { preferenceList } from '../core/ring/preference.js'
import { partitionOf, type Ring } from '../core/ring/ring.js'
import { isHealthy, type KnownNodes } from './active-preference.js'
import type { GatewayTurn } from './actor.js'

type Listing = Scan | CountRequest | Range | TryRange

/** Applies the quorums of an exact bucket to one of its exact requests. */
export function withQuorums(envelope: Envelope<Get | Put>, { n, r, w }: BucketQuorums): Envelope<Get | Put> {
  const { message } = envelope
  if (message.n === n && message.w === w) return envelope
  const rest = message.type === 'put' ? { dw: w, pw: w } : { pr: Math.min(message.pr, r) }
  return withMessage(envelope, { ...message, n, r, w, ...rest })
}

export function asOrdinaryGet(envelope: Envelope<Get>): Envelope<Get> {
  const { w: _w, ...ordinary } = envelope.message
  return withMessage(envelope, ordinary)
}

export function currentListing<M extends Listing>(envelope: Envelope<M>, turn: GatewayTurn): Envelope<M> {
  const prefix = envelope.message.prefix as Key
  const managed = turn.deciders.quorumsOf(prefix)
  return currentRead(envelope, managed ? { ...managed, isJoint: true } : turn.deciders.changed.of(prefix))
}

export function currentRead<M extends Get | Listing>(
  envelope: Envelope<M>,
  quorums: ChangedQuorums | undefined,
): Envelope<M> {
  if (quorums === undefined) return envelope
  const { message } = envelope
  const r = readQuorumOf(quorums, message.n, message.r)
  if (message.n === quorums.n && message.r === r) return envelope
  const rest = message.type === 'get' && { pr: Math.min(message.pr, r) }
  return withMessage(envelope, { ...message, n: quorums.n, r, ...rest })
}

/**
 * A put that is meant for fewer replicas also waits for the additional ones, so that their acknowledgements
 * cannot replace the intended ones. It does not wait for an unhealthy replica, which gets a hint, as long as
 * it still overlaps every read.
 */
export function currentPut(
  known: KnownNodes,
  ring: Ring,
  envelope: Envelope<Put>,
  quorums: ChangedQuorums | undefined,
): Envelope<Put> {
  const { message } = envelope
  if (quorums === undefined || quorums.n === message.n || message.exact) return envelope
  const { n, r } = quorums
  const widen = (count: number) => count && Math.min(n, count + Math.max(0, n - message.n))
  const primaries = preferenceList(ring, partitionOf(ring, message.hash)).slice(0, n)
  const healthy = primaries.filter((node) => isHealthy(known, node)).length
  const pw = widen(message.pw)
  const w = Math.min(widen(message.w), Math.max(healthy, n - r + 1, message.w, pw))
  return withMessage(envelope, { ...message, n, r, w, dw: Math.min(w, widen(message.dw)), pw })
}

/**
 * Returns the replica count that a stored object should have. It falls below `stored` only once a transition
 * has ended, and has thus brought every version to the remaining replicas.
 */
export function currentReplicaCount(
  key: Key,
  stored: number,
  bucketN: number,
  { deciders }: Pick<GatewayTurn, 'deciders'>,
): number {
  const changed = deciders.changed.of(key)
  return changed?.isJoint === false ? changed.n : Math.max(stored, bucketN)
}

export function withMessage<M extends Message>(
  { to, from, request, deadline }: Envelope,
  message: M,
): Envelope<M> {
  return new PlainEnvelope(to, from, request, deadline, message) as Envelope<M>
}
