// Reads a page of a listing when no replica can vouch for another's page (scan.ts). The gateway gets the same
// page from r replicas of the partition and merges it row by row. The replicas may end their pages at
// different keys, so the merged page ends at the smallest of those keys.
//
// Invariant: every row of a returned page was read by r replicas. A corrupt row is therefore never mistaken
// for an absent key: a replica's page ends before its first corrupt row, and a replica whose page starts with
// one counts as failed.

import type { Key, Millis, NodeId, RequestId } from '../../base/units.js'
import { type Address, vnodeAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { listOf } from '../../core/protocol/key-list.js'
import type { PageFetched, Scan } from '../../core/protocol/pages.js'
import { countBits, noteRead, noteReadFailed, readTally, readVerdict } from '../../core/quorum/tally.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { merge } from '../../core/versions/merge.js'
import type { StoredObject } from '../../core/versions/object.js'
import { tryDecodeObject } from '../../core/versions/object-codec.js'
import { liveSiblings } from '../../core/versions/read.js'
import { hasDiedOrRestarted, isAlive } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { mayMissMajority, slotsWithHints, wereHintsDelivered } from './hint-reads.js'
import { collectHints, hasFullDisk, hintSources } from './hints-first.js'
import { addPending, awaitCatchUp, fail, isPastDeadline, type RequestKind } from './pending-requests.js'
import type { GatewayState, HintQuery, PendingScan, ReadPage, ReadRow } from './state.js'

/** How long to wait for other replicas if one that responded may be missing writes still stored as hints. */
const hintedWaitMs: Millis = 250

export function readAllReplicas(
  state: GatewayState,
  ring: Ring,
  envelope: Envelope<Scan>,
  turn: GatewayTurn,
): void {
  const { partition, prefix, after, begunAt, n, r, since } = envelope.message
  const replicas = preferenceList(ring, partition).slice(0, n)
  const sources = since === undefined ? hintSources(state, ring, replicas, r, turn) : []
  const query: HintQuery = {
    // With one replica, a listing needs every node anyway.
    awaitsUnhealthy: n === 1,
    messageFor: (owner) => ({ type: 'fetch-hint-page', owner, partition, prefix, after, begunAt }),
    proceed(responses, later) {
      if (state.ring !== ring) return readAllReplicas(state, state.ring as Ring, envelope, later)
      const pages = responses.flatMap(
        (each) => (each?.type === 'page-fetched' && readablePage(ring, each)) || [],
      )
      // A backup waits for hints to be delivered, unless full disks prevent that.
      const hasAllHints =
        sources.length > 0 && pages.length === sources.length && hasFullDisk(state, replicas)
      readPages(state, ring, envelope, { pages, hasAllHints }, later)
    },
  }
  collectHints(state, envelope, sources, query, turn)
}

function readPages(
  state: GatewayState,
  ring: Ring,
  envelope: Envelope<Scan>,
  { pages, hasAllHints }: { readonly pages: ReadPage[]; readonly hasAllHints: boolean },
  turn: GatewayTurn,
): void {
  const { message } = envelope
  const replicas = preferenceList(ring, message.partition).slice(0, message.n)
  const down = ring.nodes.filter((node) => !isAlive(state, node))
  const pending: PendingScan = {
    type: 'scan',
    envelope,
    tally: readTally(replicas.length, message.r, 0, slotsWithHints(replicas, turn)),
    replicas,
    startCounts: replicas.map((node) => startCountOf(state, node)),
    pages,
    hintsDue: turn.now + hintedWaitMs,
    hintsCome: !hasAllHints && slotsWithHints(replicas, turn, [...replicas, ...down]) !== 0,
  }
  const request = addPending(state, pending, turn)
  const { prefix, after, limit, begunAt, n, since = 0 } = message
  const query = {
    type: 'fetch-page',
    form: 'versions',
    prefix,
    after,
    limit,
    begunAt,
    since,
    n,
    asOf: 0,
    ...(message.skipsLost && { skipsLost: true as const }),
  } as const
  for (let index = 0; index < replicas.length; index++) {
    const node = replicas[index] as number
    if (isAlive(state, node))
      turn.send(vnodeAddress(node, message.partition), query, request, envelope.deadline)
    else noteReadFailed(pending.tally, index)
  }
  settleScan(state, request, pending, turn)
}

/** Counts a replica's response. `message` is undefined if the replica has failed. */
export function mergedPageEnded(
  state: GatewayState,
  envelope: Envelope,
  message: PageFetched | undefined,
  turn: GatewayTurn,
): void {
  const pending = state.pending.get(envelope.request)
  if (pending?.type !== 'scan') return
  const index = pending.replicas.indexOf(envelope.from.node)
  if (index < 0) return
  const page = message && state.ring && readablePage(state.ring, message)
  if (message === undefined || page === undefined) {
    noteReadFailed(pending.tally, index)
  } else {
    pending.pages.push(page)
    noteRead(pending.tally, index, message.complete)
  }
  settleScan(state, envelope.request, pending, turn)
}

function settleScan(state: GatewayState, request: RequestId, pending: PendingScan, turn: GatewayTurn): void {
  const verdict = readVerdict(pending.tally)
  if (verdict === 'waiting' || state.ring === undefined) return
  state.pending.delete(request)
  const { envelope, tally } = pending
  if (verdict === 'lost' || (envelope.message.isStrict && !hasAllWrites(state, pending))) {
    const reached = tally.n - countBits((tally.incomplete | tally.failed) & ~tally.complete)
    const details = { needed: tally.r, reached, of: pending.replicas.length }
    if (tally.incomplete !== 0 && tally.n - countBits(tally.failed) >= tally.r)
      return awaitCatchUp(state, { envelope, details, tries: undefined }, turn)
    return fail(pending, 'unavailable', details, turn)
  }
  respondWithPage(envelope, mergePages(pending.pages, envelope.message), turn)
}

/**
 * Whether every acknowledged write is in at least one of the pages. That holds if r replicas responded for
 * which no other node may store hints. It also holds if all replicas responded and only nodes that are down
 * may store hints, because every write has a copy outside those nodes. Incomplete replicas count among all
 * replicas only if a full disk keeps them from catching up.
 */
function hasAllWrites(state: GatewayState, { tally, hintsCome, replicas }: PendingScan): boolean {
  const { n, r, complete, incomplete, mayLackHints } = tally
  const counted = hasFullDisk(state, replicas) ? complete | incomplete : complete
  return countBits(complete & ~mayLackHints) >= r || (countBits(counted) === n && !hintsCome)
}

export const scanKind: RequestKind<PendingScan> = {
  nodesChanged(state, request, pending, turn) {
    const { replicas, startCounts, tally } = pending
    for (let slot = 0; slot < replicas.length; slot++)
      if (hasDiedOrRestarted(state, replicas[slot] as NodeId, startCounts[slot] as number))
        noteReadFailed(tally, slot)
    settleScan(state, request, pending, turn)
  },

  /** Once the other replicas have had enough time, counts the pages that may be missing hinted writes. */
  due(state, request, pending, turn) {
    const { isStrict } = pending.envelope.message
    if (isStrict || pending.tally.mayLackHints === 0 || turn.now < pending.hintsDue) return false
    if (mayMissMajority(state, pending)) {
      const isOutdated = wereHintsDelivered(pending, turn) && !isPastDeadline(pending, turn)
      if (!isOutdated || state.ring === undefined) return false
      state.pending.delete(request)
      readAllReplicas(state, state.ring, pending.envelope, turn)
      return true
    }
    pending.tally.mayLackHints = 0
    settleScan(state, request, pending, turn)
    return true
  },

  details: ({ tally: { r, complete, incomplete } }) => ({
    needed: r,
    reached: countBits(complete | incomplete),
  }),
}

/** Sends the client a page of objects in the form that it requested. */
export function respondWithPage(envelope: Envelope<Scan>, { rows, next }: ReadPage, turn: GatewayTurn): void {
  const client = envelope.from as Address<'client'>
  const { form, since } = envelope.message
  if (form === 'objects') {
    const page = { type: 'scan-answered', rows, keys: noKeys, count: rows.length, next } as const
    return turn.send(client, page, envelope.request)
  }
  const isListed = ({ object }: ReadRow) => since !== undefined || liveSiblings(object, turn.wall).length > 0
  const listed = rows.filter(isListed)
  const keys = form === 'count' ? noKeys : listOf(listed.map(({ key }) => key.slice(key.indexOf('\0') + 1)))
  turn.send(client, { type: 'scan-answered', rows: [], keys, count: listed.length, next }, envelope.request)
}

const noKeys = new Uint8Array(0)

/** Decodes a page up to its first corrupt row. Returns undefined if the very first row is corrupt. */
export function readablePage(ring: Ring, { rows, next }: PageFetched): ReadPage | undefined {
  const read: ReadRow[] = []
  for (const { key, object } of rows) {
    const decoded = tryDecodeObject(object, hashOf(ring, key))
    if (decoded === undefined) {
      const last = read.at(-1)
      return last && { rows: read, next: last.key }
    }
    read.push({ key, object: decoded })
  }
  return { rows: read, next }
}

function mergePages(pages: readonly ReadPage[], message: Scan): ReadPage {
  let bound: string | undefined
  for (const { next } of pages) {
    if (next !== undefined && (bound === undefined || next < bound)) bound = next
  }
  const merged = new Map<Key, StoredObject>()
  for (const page of pages) {
    for (const { key, object } of page.rows) {
      if (bound !== undefined && key > bound) break
      merged.set(key, merge(merged.get(key), object, message.conflicts))
    }
  }
  const rows = [...merged].map(([key, object]) => ({ key, object }))
  return { rows, next: bound }
}
