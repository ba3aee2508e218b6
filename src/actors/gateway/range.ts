// Reads a page of a range query. As for a count (count.ts), the gateway queries nodes until r complete
// replicas of each partition have responded. The union of their pages contains the entry of every
// acknowledged write. The client then reads the keys and discards outdated entries.
//
// A node cannot contribute while it is still building its list, or while other nodes store hints for it. The
// gateway then tries other nodes, or retries after a pause, until the deadline. Waiting is futile on full
// disks, so the gateway then adds the entries of the hints (hints-first.ts), and accepts incomplete replicas
// if all n of them have responded.
//
// A `try-range` never waits in these cases. The gateway declines it, and the client scans.

import type { ErrorCode } from '../../base/errors.js'
import type { Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import { addCounts, type EntryCounts } from '../../core/indexing/counts.js'
import { mergeEntryPages, type Page } from '../../core/indexing/pages.js'
import { keyOfEntry } from '../../core/indexing/terms.js'
import { type Address, singleAddress } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { listOf, textsIn } from '../../core/protocol/key-list.js'
import type { EntriesFailed, EntriesFetched, Range, TryRange } from '../../core/protocol/range.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { isAlive, isReadable } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { hintedReplicas } from './count.js'
import { collectHints, hasFullDisk, sourcesAmong } from './hints-first.js'
import { addPending, fail, isPastDeadline, type RequestKind } from './pending-requests.js'
import type { GatewayState, HintQuery, HintSource, PendingRange } from './state.js'

/** The pause before retrying nodes that could not contribute. */
const pauseMs: Millis = 50

export function range(
  state: GatewayState,
  envelope: Envelope<Range>,
  turn: GatewayTurn,
  building = new Map<NodeId, number>(),
): void {
  const { ring } = state
  if (ring === undefined) return fail({ envelope }, 'unavailable', {}, turn)
  const hinted = allHinted(ring, envelope.message.n, turn)
  const { r: _r, ...wanted } = envelope.message
  const sources = undeliverableHints(state, ring, envelope.message, hinted, turn)
  // The lists cannot count hints, so the client must read the keys.
  if (sources.length > 0 && wanted.limit === 0) return respondWithCount(envelope, -1, turn)
  const query: HintQuery = {
    messageFor: (owner) => ({ ...wanted, type: 'fetch-hint-entries', owner }),
    proceed(responses, later) {
      const hintPages = responses.flatMap((each) => (each?.type === 'entries-fetched' ? pageOf(each) : []))
      const hasHints = sources.length > 0 && hintPages.length === sources.length
      queryNodes(state, { envelope, ring, hinted: hasHints ? new Map() : hinted, hintPages, building }, later)
    },
  }
  collectHints(state, envelope, sources, query, turn)
}

export function tryRange(state: GatewayState, envelope: Envelope<TryRange>, turn: GatewayTurn): void {
  const { ring } = state
  if (ring === undefined) return decline(envelope, turn)
  const hinted = allHinted(ring, envelope.message.n, turn)
  queryNodes(state, { envelope, ring, hinted, hintPages: [], building: new Map() }, turn)
}

function allHinted(ring: Ring, n: number, turn: GatewayTurn): PendingRange['hinted'] {
  const partitions = Array.from({ length: ring.partitions }, (_, partition) => partition)
  return hintedReplicas(ring, { partitions, n }, turn)
}

function queryNodes(
  state: GatewayState,
  given: Pick<PendingRange, 'envelope' | 'ring' | 'hinted' | 'hintPages' | 'building'>,
  turn: GatewayTurn,
): void {
  const pending: PendingRange = {
    type: 'range',
    ...given,
    resumesAt: Number.POSITIVE_INFINITY,
    waiting: new Map(),
    responses: new Map(),
  }
  settleRange(state, addPending(state, pending, turn), pending, turn)
}

/** Returns the sources of all hints if a partition cannot reach its quorum until a full disk has space. */
function undeliverableHints(
  state: GatewayState,
  ring: Ring,
  { n, r }: Range,
  hinted: PendingRange['hinted'],
  turn: GatewayTurn,
): HintSource[] {
  const isBlocked = [...hinted.values()].some((owners) => n - owners.length < r && hasFullDisk(state, owners))
  return isBlocked ? sourcesAmong(ring, ring.nodes, ring.nodes, turn) : []
}

function pageOf({ entries, isCut }: EntriesFetched): Page {
  return { entries: textsIn(entries), isCut }
}

export function entriesFetched(
  state: GatewayState,
  envelope: Envelope,
  message: EntriesFetched,
  turn: GatewayTurn,
): void {
  noteResponse(state, envelope, message, turn)
}

export function entriesFailed(
  state: GatewayState,
  envelope: Envelope,
  { code, percent }: EntriesFailed,
  turn: GatewayTurn,
): void {
  noteResponse(state, envelope, code, turn, percent)
}

function noteResponse(
  state: GatewayState,
  { request, from }: Envelope,
  response: EntriesFetched | ErrorCode,
  turn: GatewayTurn,
  percent?: number,
): void {
  const pending = state.pending.get(request)
  if (pending?.type !== 'range' || !pending.waiting.delete(from.node)) return
  pending.responses.set(from.node, response)
  if (percent === undefined) pending.building.delete(from.node)
  else pending.building.set(from.node, percent)
  settleRange(state, request, pending, turn)
}

export const rangeKind: RequestKind<PendingRange> = {
  /** Stops waiting for nodes that are unresponsive or have restarted. */
  nodesChanged(state, request, pending, turn) {
    const { waiting, responses } = pending
    if (waiting.size === 0) return
    for (const [node, startCount] of waiting) {
      if (isReadable(state, node) && startCountOf(state, node) === startCount) continue
      waiting.delete(node)
      responses.set(node, 'unavailable')
    }
    settleRange(state, request, pending, turn)
  },

  /** Retries the request after a pause. A `try-range` never pauses. */
  due(state, request, pending, turn) {
    if (turn.now < pending.resumesAt || isPastDeadline(pending, turn)) return false
    state.pending.delete(request)
    range(state, pending.envelope as Envelope<Range>, turn, pending.building)
    return true
  },

  details({ building }) {
    if (building.size === 0) return {}
    return {
      making: [...building.keys()].sort((a, b) => a - b).join(' '),
      percentBuilt: Math.min(...building.values()),
    }
  },
}

/** Responds to the client if enough nodes have responded, and otherwise queries more nodes. */
function settleRange(
  state: GatewayState,
  request: RequestId,
  pending: PendingRange,
  turn: GatewayTurn,
): void {
  if (pending.waiting.size > 0) return
  const { envelope, responses } = pending
  const next = nodesToAsk(state, pending, request)
  if (typeof next === 'string' && envelope.message.type === 'try-range') {
    state.pending.delete(request)
    return decline(envelope, turn)
  }
  if (next === 'too-few' || (next === 'none' && [...responses.values()].includes('index-too-large'))) {
    state.pending.delete(request)
    return fail(pending, next === 'none' ? 'index-too-large' : 'unavailable', {}, turn)
  }
  if (next === 'none') {
    pending.resumesAt = turn.now + pauseMs
    return
  }
  if (next.size === 0) {
    state.pending.delete(request)
    return envelope.message.limit === 0 ? sumCounts(pending, turn) : respondWithRange(pending, turn)
  }
  const { r: _r, ...wanted } = envelope.message
  for (const node of next) {
    pending.waiting.set(node, startCountOf(state, node))
    const query = { ...wanted, type: 'fetch-entries' } as const
    turn.send(singleAddress('host', node), query, request, envelope.deadline)
  }
}

/**
 * Returns the nodes that still have to be queried, or an empty set if there are enough responses. Returns
 * 'none' if no other node can help at the moment, and 'too-few' if some partition has fewer than r live
 * replicas.
 */
function nodesToAsk(
  state: GatewayState,
  { envelope, ring, hinted, responses }: PendingRange,
  request: RequestId,
): ReadonlySet<NodeId> | 'none' | 'too-few' {
  const { type, n, r, limit, isForAll } = envelope.message
  const chosen = new Set<NodeId>()
  // A count needs every node to have finished counting.
  let isStuck = limit === 0 && [...responses.values()].includes('recovering')
  for (let partition = 0; partition < ring.partitions; partition++) {
    const list = preferenceList(ring, partition)
    const slots = Math.min(n, list.length)
    const lacking = hinted.get(partition)
    let alive = 0
    let missing = r
    for (let slot = 0; slot < slots; slot++) {
      const node = list[slot] as NodeId
      if (isAlive(state, node)) alive++
      const response = responses.get(node)
      const counts = response === undefined ? chosen.has(node) : isComplete(response, ring, partition)
      if (counts && lacking?.includes(node) !== true) missing--
    }
    if (alive < r) return 'too-few'
    // Rotate the starting node with each request, and try slow nodes last.
    for (const isWanted of [isReadable, isAlive]) {
      for (let i = 0; i < slots && missing > 0; i++) {
        const node = list[(i + request) % slots] as NodeId
        if (responses.has(node) || chosen.has(node) || lacking?.includes(node) || !isWanted(state, node))
          continue
        chosen.add(node)
        missing--
      }
    }
    if (missing <= 0) continue
    if (type === 'try-range') return 'none'
    const replicas = list.slice(0, slots)
    const isIncluded = (node: NodeId) => chosen.has(node) || isOfRing(responses.get(node), ring)
    if (!hasFullDisk(state, replicas) || !replicas.every(isIncluded) || slots - (lacking?.length ?? 0) < r)
      isStuck = true
  }
  // Query all nodes: a count compares them, and a listing must keep each node's list in use.
  if (limit === 0 || type === 'try-range' || isForAll)
    for (const node of ring.nodes) if (!responses.has(node) && isReadable(state, node)) chosen.add(node)
  return isStuck ? 'none' : chosen
}

function isOfRing(response: EntriesFetched | ErrorCode | undefined, ring: Ring): boolean {
  return typeof response === 'object' && response.epoch === ring.epoch
}

/** Whether the node used the same ring and was missing no write of the partition. */
function isComplete(response: EntriesFetched | ErrorCode, ring: Ring, partition: Partition): boolean {
  return (
    typeof response !== 'string' && response.epoch === ring.epoch && !response.lacking.includes(partition)
  )
}

function respondWithRange(pending: PendingRange, turn: GatewayTurn): void {
  const { envelope, responses, hintPages } = pending
  const fetched = [...responses.values()].filter((response) => typeof response !== 'string')
  const [first, ...others] = fetched as [EntriesFetched, ...EntriesFetched[]]
  // Usually all nodes return the same entries.
  const isSame = others.every(
    ({ entries, isCut }) => isCut === first.isCut && Buffer.compare(entries, first.entries) === 0,
  )
  let { entries, isCut } = first
  if (!isSame || hintPages.length > 0) {
    const pages = [...fetched.map(pageOf), ...hintPages]
    const united = mergeEntryPages(pages, envelope.message.limit, envelope.message)
    entries = listOf(united.entries)
    isCut = united.isCut
  }
  const client = envelope.from as Address<'client'>
  const isCertain =
    envelope.message.isSkipped === true &&
    hintPages.length === 0 &&
    !fetched.some(({ hasShadowed }) => hasShadowed) &&
    (isSame || areEntriesVouchedFor(pending, entries))
  const found = { entries, isCut, count: -1, isCertain, areProbesEmpty: areProbesEmpty(pending) }
  turn.send(client, { type: 'range-answered', ...found }, envelope.request)
}

/** Hints are not probed. */
function areProbesEmpty({ responses, hintPages }: PendingRange): boolean {
  if (hintPages.length > 0) return false
  return [...responses.values()].every((each) => typeof each === 'string' || each.areProbesEmpty === true)
}

function areEntriesVouchedFor(
  { envelope, ring, hinted, responses }: PendingRange,
  entries: Uint8Array,
): boolean {
  const listed = new Map<NodeId, ReadonlySet<string>>()
  for (const [node, response] of responses)
    if (typeof response !== 'string') listed.set(node, new Set(textsIn(response.entries)))
  const counts = (node: NodeId, partition: Partition) =>
    isComplete(responses.get(node) as EntriesFetched, ring, partition) &&
    hinted.get(partition)?.includes(node) !== true
  return areVouchedFor(ring, envelope.message, textsIn(entries), listed, counts)
}

/**
 * Whether r complete primaries have listed each entry, and each key has only one. Lagging and former replicas
 * list outdated entries, and if r <= n / 2, even r of them can.
 */
export function areVouchedFor(
  ring: Ring,
  { prefix, fields, n, r }: Pick<Range, 'prefix' | 'fields' | 'n' | 'r'>,
  entries: readonly string[],
  listed: ReadonlyMap<NodeId, ReadonlySet<string>>,
  counts: (node: NodeId, partition: Partition) => boolean,
): boolean {
  const keys = new Set<Key>()
  return entries.every((entry) => {
    const key = (prefix + keyOfEntry(entry, fields.length)) as Key
    if (keys.has(key)) return false
    keys.add(key)
    const partition = partitionOf(ring, hashOf(ring, key))
    const vouches = (node: NodeId, slot: number) =>
      slot < n && listed.get(node)?.has(entry) === true && counts(node, partition)
    return preferenceList(ring, partition).filter(vouches).length >= r
  })
}

/**
 * Responds with the number of keys. For each slot, the nodes together hold every key exactly once. If r slots
 * agree on a sum and no other slot has more keys, that sum is the count, as in count.ts.
 */
function sumCounts(pending: PendingRange, turn: GatewayTurn): void {
  const { envelope, ring, hinted, responses } = pending
  const { n, r } = envelope.message
  // If every node holds all keys, each node takes the place of a slot.
  const eachHasAllKeys = ring.nodes.length <= n
  const sums: (EntryCounts | undefined)[] = Array.from(
    { length: eachHasAllKeys ? 0 : n },
    () => new Int32Array(2),
  )
  const invalidate = (slot: number) => {
    sums[slot] = undefined
  }
  for (const [place, node] of ring.nodes.entries()) {
    const response = responses.get(node)
    const isKnown = response !== undefined && typeof response !== 'string' && response.epoch === ring.epoch
    const tally = isKnown ? response.tally : []
    if (eachHasAllKeys) sums[place] = new Int32Array(2)
    for (let slot = 0; slot < (eachHasAllKeys ? 1 : n); slot++) {
      const sum = sums[eachHasAllKeys ? place : slot]
      if (tally.length === 0) invalidate(eachHasAllKeys ? place : slot)
      else if (sum !== undefined) addCounts(sum, Int32Array.from(tally.slice(2 * slot, 2 * slot + 2)))
    }
    for (const partition of isKnown ? response.lacking : [])
      invalidate(eachHasAllKeys ? place : preferenceList(ring, partition).indexOf(node))
  }
  for (const [partition, nodes] of hinted)
    for (const node of nodes)
      invalidate(eachHasAllKeys ? ring.nodes.indexOf(node) : preferenceList(ring, partition).indexOf(node))
  const known = sums.filter((sum) => sum !== undefined)
  const agreed = known.find(
    (one) => known.filter((other) => other[0] === one[0] && other[1] === one[1]).length >= r,
  )
  const count = agreed === undefined ? -1 : (agreed[0] as number)
  const isMaximum = known.every((other) => (other[0] as number) <= count)
  respondWithCount(envelope, isMaximum ? count : -1, turn, areProbesEmpty(pending))
}

function decline({ from, request }: Envelope, turn: GatewayTurn): void {
  const response = { type: 'range-answered', entries: Buffer.alloc(0), isCut: true, count: -1 } as const
  turn.send(from as Address<'client'>, response, request)
}

function respondWithCount(
  { from, request }: Envelope,
  count: number,
  turn: GatewayTurn,
  areProbesEmpty = false,
): void {
  const found = { entries: Buffer.alloc(0), isCut: false, count, areProbesEmpty }
  turn.send(from as Address<'client'>, { type: 'range-answered', ...found }, request)
}
