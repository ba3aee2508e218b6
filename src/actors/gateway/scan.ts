// A page of a listing from one replica. It tells the sum of its objects with the page, and further replicas tell theirs: where r have
// the same sum, they hold the same objects, and the page is that of all. A write that is on its way makes sums differ, so the
// gateway asks a second time. After that, or when a replica fails, all replicas read the page (merged-scan.ts).
//
// Invariant: a page is answered only if r replicas that lack nothing had its sum after the request came.

import type { Millis, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { PageFetched, Scan } from '../../core/protocol/pages.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hasLost, isReadable } from '../active-preference.js'
import { generationOf, nextRequest, type Turn } from '../actor.js'
import { answer, mergedPageFailed, mergedPageFetched, readAllReplicas, readablePage } from './merged-scan.js'
import { open, type RequestKind } from './open-requests.js'
import type { GatewayState, PendingVouchedScan } from './state.js'

const attemptsMax = 2
/** A page that is read from the store of a busy node may take long. A node that is lost is noticed earlier. */
const silentMs: Millis = 2_000

export function scan(state: GatewayState, envelope: Envelope<Scan>, turn: Turn): void {
  const { ring } = state
  if (ring === undefined) {
    const client = envelope.from as Address<'client'>
    turn.send(client, { type: 'scan-failed', code: 'unavailable', details: {} }, envelope.request)
  } else if (envelope.message.since === undefined) readPage(state, envelope, 1, turn)
  // Sums do not count dead objects.
  else readAllReplicas(state, ring, envelope, turn)
}

function readPage(state: GatewayState, envelope: Envelope<Scan>, attempt: number, turn: Turn): void {
  const { ring } = state
  if (ring === undefined) return
  const { partition, prefix, after, limit, form, n, r } = envelope.message
  const primaries = preferenceList(ring, partition).slice(0, n)
  const readable = primaries.filter(
    (node) => isReadable(state, node) && !turn.hasHintsBeside(node, primaries),
  )
  if (attempt > attemptsMax || readable.length < r) return readAllReplicas(state, ring, envelope, turn)
  const replicas = attempt === 1 ? readable.slice(0, r) : readable
  const request = nextRequest(state)
  const pending: PendingVouchedScan = {
    type: 'vouched-scan',
    envelope,
    replicas,
    generations: replicas.map((node) => generationOf(state, node)),
    sums: replicas.map(() => undefined),
    page: undefined,
    attempt,
    silentAt: turn.now + silentMs,
  }
  // Only objects that have come since `begunAt` may make a sum unknown.
  const begunAt = attempt === 1 ? envelope.message.begunAt : turn.now
  const question = {
    type: 'fetch-page',
    prefix,
    after,
    limit,
    begunAt,
    since: 0,
    n,
    asOf: turn.wall,
  } as const
  replicas.forEach((node, place) => {
    const message = { ...question, form: place === 0 ? form : 'sum' } as const
    turn.send(vnodeAddress(node, partition), message, request, envelope.deadline)
  })
  open(state, request, pending, turn)
}

export function pageFetched(state: GatewayState, envelope: Envelope, message: PageFetched, turn: Turn): void {
  const { from, request } = envelope
  const pending = state.pending.get(request)
  if (pending?.type !== 'vouched-scan') return mergedPageFetched(state, envelope, message, turn)
  const { replicas, sums } = pending
  const place = replicas.indexOf(from.node)
  if (place < 0) return
  if (!message.complete) return readAgain(state, request, pending, turn)
  sums[place] = message.sum
  if (place === 0) pending.page = message
  const { page } = pending
  if (page !== undefined && countEqual(pending, page) >= pending.envelope.message.r)
    return answerPage(state, request, pending, page, turn)
  if (sums.every((sum) => sum !== undefined)) readAgain(state, request, pending, turn)
}

export function pageFailed(state: GatewayState, envelope: Envelope, turn: Turn): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type === 'vouched-scan') readAgain(state, envelope.request, pending, turn)
  else mergedPageFailed(state, envelope, turn)
}

/** How many replicas hold the same as the reader of the page, which counts itself. */
function countEqual({ sums }: PendingVouchedScan, { sum }: PageFetched): number {
  const isEqual = (mine: readonly number[], other: readonly number[]) =>
    mine.length > 0 && mine.length === other.length && mine.every((word, at) => word === other[at])
  let equal = 1
  for (const other of sums.slice(1)) {
    if (other !== undefined && (isEqual(sum.live, other.live) || isEqual(sum.all, other.all))) equal++
  }
  return equal
}

function answerPage(
  state: GatewayState,
  request: RequestId,
  pending: PendingVouchedScan,
  page: PageFetched,
  turn: Turn,
): void {
  const { envelope } = pending
  if (envelope.message.form === 'objects') {
    const read = state.ring && readablePage(state.ring, page)
    // The first object is damaged.
    if (read === undefined) return readAgain(state, request, pending, turn)
    state.pending.delete(request)
    return answer(envelope, read, turn)
  }
  state.pending.delete(request)
  const { keys, count, next } = page
  const client = envelope.from as Address<'client'>
  turn.send(client, { type: 'scan-answered', rows: [], keys, count, next }, envelope.request)
}

/** Tries other replicas, or at last all of them. */
function readAgain(
  state: GatewayState,
  request: RequestId,
  { envelope, attempt }: PendingVouchedScan,
  turn: Turn,
): void {
  state.pending.delete(request)
  readPage(state, envelope, attempt + 1, turn)
}

export const vouchedScanKind: RequestKind<PendingVouchedScan> = {
  nodesChanged(state, request, pending, turn) {
    const { replicas, generations } = pending
    if (replicas.some((node, place) => hasLost(state, node, generations[place] as number)))
      readAgain(state, request, pending, turn)
  },

  /** Has all replicas read the page when the chosen ones are silent. */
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
