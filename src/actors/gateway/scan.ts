// Reads a page of a listing from a single replica. That replica returns the sum of its objects along with the
// page, and other replicas return only their sums. If r sums match, those replicas hold the same objects, so
// the page is valid for all of them. A write in flight makes the sums differ, so the gateway tries a second
// time. If that fails too, or a replica fails, all replicas read the page (merged-scan.ts).
//
// Invariant: a page is returned only if r complete replicas had its sum at some time after the request
// arrived.

import type { Millis, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { PageFetched, Scan } from '../../core/protocol/pages.js'
import { preferenceList } from '../../core/ring/preference.js'
import { merge } from '../../core/versions/merge.js'
import { hasDiedOrRestarted, isReadable } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { mergedPageEnded, readAllReplicas, readablePage, respondWithPage } from './merged-scan.js'
import { addPending, fail, type RequestKind } from './pending-requests.js'
import type { GatewayState, PendingVouchedScan } from './state.js'

const attemptsMax = 2
/**
 * How long to wait for the chosen replicas. Reading a page from a busy node's store can be slow, and a lost
 * node is detected sooner anyway.
 */
const silentMs: Millis = 2_000

export function scan(state: GatewayState, envelope: Envelope<Scan>, turn: GatewayTurn): void {
  const { ring } = state
  if (ring === undefined) return fail({ envelope }, 'unavailable', {}, turn)
  if (envelope.message.since === undefined) readPage(state, envelope, 1, turn)
  // Sums do not cover dead objects, which this scan must include.
  else readAllReplicas(state, ring, envelope, turn)
}

function readPage(state: GatewayState, envelope: Envelope<Scan>, attempt: number, turn: GatewayTurn): void {
  const { ring } = state
  if (ring === undefined) return
  const { partition, prefix, after, limit, form, conflicts, n, r } = envelope.message
  const primaries = preferenceList(ring, partition).slice(0, n)
  const readable = primaries.filter(
    (node) => isReadable(state, node) && !turn.hasHintsBeside(node, primaries),
  )
  if (attempt > attemptsMax || readable.length < r) return readAllReplicas(state, ring, envelope, turn)
  const replicas = attempt === 1 ? readable.slice(0, r) : readable
  const pending: PendingVouchedScan = {
    type: 'vouched-scan',
    envelope,
    replicas,
    startCounts: replicas.map((node) => startCountOf(state, node)),
    sums: replicas.map(() => undefined),
    page: undefined,
    attempt,
    silentAt: turn.now + silentMs,
  }
  const request = addPending(state, pending, turn)
  // A node of release 0.4 or earlier reports no sum if an object has arrived since `begunAt`.
  const begunAt = attempt === 1 ? envelope.message.begunAt : turn.now
  const query = {
    type: 'fetch-page',
    prefix,
    after,
    limit,
    begunAt,
    since: 0,
    conflicts,
    n,
    asOf: turn.wall,
    ...(envelope.message.skipsLost && { skipsLost: true as const }),
  } as const
  replicas.forEach((node, place) => {
    const message = { ...query, form: place === 0 ? form : 'sum' } as const
    turn.send(vnodeAddress(node, partition), message, request, envelope.deadline)
  })
}

export function pageFetched(
  state: GatewayState,
  envelope: Envelope,
  message: PageFetched,
  turn: GatewayTurn,
): void {
  const { from, request } = envelope
  const pending = state.pending.get(request)
  if (pending?.type !== 'vouched-scan') return mergedPageEnded(state, envelope, message, turn)
  const { replicas, sums } = pending
  const place = replicas.indexOf(from.node)
  if (place < 0) return
  if (!message.complete) return readAgain(state, request, pending, turn)
  sums[place] = message.sum
  if (place === 0) pending.page = message
  const { page } = pending
  if (page !== undefined && countEqual(pending, page) >= pending.envelope.message.r)
    return acceptPage(state, request, pending, page, turn)
  if (sums.every((sum) => sum !== undefined)) readAgain(state, request, pending, turn)
}

export function pageFailed(state: GatewayState, envelope: Envelope, turn: GatewayTurn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type === 'vouched-scan') readAgain(state, envelope.request, pending, turn)
  else mergedPageEnded(state, envelope, undefined, turn)
}

/** Counts the replicas that hold the same objects as the one that read the page, including that replica. */
function countEqual({ sums }: PendingVouchedScan, { sum }: PageFetched): number {
  const isEqual = (mine: readonly number[], other: readonly number[]) =>
    mine.length > 0 && mine.length === other.length && mine.every((word, at) => word === other[at])
  let equal = 1
  for (const other of sums.slice(1)) {
    if (other !== undefined && (isEqual(sum.live, other.live) || isEqual(sum.all, other.all))) equal++
  }
  return equal
}

function acceptPage(
  state: GatewayState,
  request: RequestId,
  pending: PendingVouchedScan,
  page: PageFetched,
  turn: GatewayTurn,
): void {
  const { envelope } = pending
  if (envelope.message.form === 'objects') {
    const read = state.ring && readablePage(state.ring, page)
    // The first object is corrupt.
    if (read === undefined) return readAgain(state, request, pending, turn)
    state.pending.delete(request)
    // A bucket that has changed to last-write-wins may still have keys with siblings.
    const { conflicts } = envelope.message
    const rows = read.rows.map((row) =>
      row.object.siblings.length > 1 ? { ...row, object: merge(undefined, row.object, conflicts) } : row,
    )
    return respondWithPage(envelope, { ...read, rows }, turn)
  }
  state.pending.delete(request)
  const { keys, count, next } = page
  const client = envelope.from as Address<'client'>
  turn.send(client, { type: 'scan-answered', rows: [], keys, count, next }, envelope.request)
}

/** Retries with other replicas, and as a last resort with all of them. */
function readAgain(
  state: GatewayState,
  request: RequestId,
  { envelope, attempt }: PendingVouchedScan,
  turn: GatewayTurn,
): void {
  state.pending.delete(request)
  readPage(state, envelope, attempt + 1, turn)
}

export const vouchedScanKind: RequestKind<PendingVouchedScan> = {
  nodesChanged(state, request, pending, turn) {
    const { replicas, startCounts } = pending
    if (replicas.some((node, place) => hasDiedOrRestarted(state, node, startCounts[place] as number)))
      readAgain(state, request, pending, turn)
  },

  /** Falls back to reading the page from all replicas if the chosen ones do not respond. */
  due(state, request, pending, turn) {
    if (turn.now < pending.silentAt || state.ring === undefined) return false
    state.pending.delete(request)
    readAllReplicas(state, state.ring, pending.envelope, turn)
    return true
  },

  details: ({ envelope, sums }) => ({
    needed: envelope.message.r,
    reached: sums.filter((sum) => sum !== undefined).length,
  }),
}
