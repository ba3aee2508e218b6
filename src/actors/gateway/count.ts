// Counts the keys of a bucket from its replicas' key statistics. A partition is
// counted if r complete replicas hold equal live objects and no replica holds more keys. The second condition
// matters after n has been raised, when the new replicas agree merely because they are all empty.
//
// The statistics come from shared memory if that settles every partition, and otherwise from messages.
//
// The response lists the partitions that could not be counted, because a write was in flight or a replica is
// behind. The client retries those partitions or scans them.
//
// The code uses plain loops over numbers, because a process runs its first counts before V8 has optimized it.

import type { NodeId, Partition, RequestId } from '../../base/units.js'
import { type Address, singleAddress } from '../../core/protocol/address.js'
import {
  type CountRequest,
  type CountResponse,
  type KeyStatsFetched,
  keyStatsFields,
  unknownKeys,
} from '../../core/protocol/count.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { Ring } from '../../core/ring/ring.js'
import { isReadable } from '../active-preference.js'
import { type GatewayTurn, startCountOf } from '../actor.js'
import { addPending, fail, type RequestKind } from './pending-requests.js'
import type { GatewayState, PendingCount, ReportedStats } from './state.js'

/** The offset of the empty record in `ReportedStats`, which stands for any partition without keys. */
const noStats = 0

export function countRequest(state: GatewayState, envelope: Envelope<CountRequest>, turn: GatewayTurn): void {
  const { ring } = state
  const { prefix, partitions, conflicts, n } = envelope.message
  if (ring === undefined || (partitions.at(-1) ?? 0) >= ring.partitions)
    return fail({ envelope }, 'unavailable', {}, turn)
  const published = turn.rarely('read-by-messages') ? undefined : turn.publishedStats(envelope.message)
  const responses = published?.map((numbers) => numbers && reportedStats(numbers))
  const count = responses && countOf({ ring, envelope, hinted: noHints, responses })
  if (count?.unknown.length === 0)
    return turn.send(envelope.from as Address<'client'>, count, envelope.request)
  turn.endIdle()
  const hinted = hintedReplicas(ring, envelope.message, turn)
  const pending: PendingCount = { type: 'count', envelope, ring, hinted, waiting: new Map(), responses: [] }
  const request = addPending(state, pending, turn)
  rangesByNode(ring, partitions, n).forEach((runs, node) => {
    if (!isReadable(state, node)) return
    pending.waiting.set(node, startCountOf(state, node))
    const query = { type: 'fetch-accounts', prefix, runs, conflicts, n, asOf: turn.wall } as const
    turn.send(singleAddress('host', node), query, request, envelope.deadline)
  })
  settleCount(state, request, pending, turn)
}

/** Returns, for each node, the partitions that it replicates, as the runs that `fetch-accounts` expects. */
function rangesByNode(ring: Ring, partitions: readonly Partition[], n: number): readonly number[][] {
  const runs: number[][] = []
  for (const partition of partitions) {
    const list = preferenceList(ring, partition)
    for (let slot = 0; slot < n && slot < list.length; slot++) {
      const node = list[slot] as NodeId
      const own = runs[node]
      if (own === undefined) runs[node] = [partition, partition + 1]
      else if (own[own.length - 1] === partition) own[own.length - 1] = partition + 1
      else own.push(partition, partition + 1)
    }
  }
  return runs
}

const noHints: PendingCount['hinted'] = new Map()

/** Returns each partition's replicas that may be missing writes because other nodes store hints for them. */
export function hintedReplicas(
  ring: Ring,
  { partitions, n }: Pick<CountRequest, 'partitions' | 'n'>,
  turn: GatewayTurn,
): PendingCount['hinted'] {
  if (!ring.nodes.some((node) => turn.hasHintsBeside(node, []))) return noHints
  const hinted = new Map<Partition, readonly NodeId[]>()
  for (const partition of partitions) {
    const replicas = preferenceList(ring, partition).slice(0, n)
    const lacking = replicas.filter((node) => turn.hasHintsBeside(node, replicas))
    if (lacking.length > 0) hinted.set(partition, lacking)
  }
  return hinted
}

export function keyStatsFetched(
  state: GatewayState,
  envelope: Envelope,
  { accounts }: KeyStatsFetched,
  turn: GatewayTurn,
): void {
  const numbers = new Float64Array(keyStatsFields + accounts.length / Float64Array.BYTES_PER_ELEMENT + 1)
  new Uint8Array(numbers.buffer).set(accounts, keyStatsFields * Float64Array.BYTES_PER_ELEMENT)
  numbers[numbers.length - 1] = Number.POSITIVE_INFINITY
  noteResponse(state, envelope, reportedStats(numbers), turn)
}

function reportedStats(numbers: Float64Array): ReportedStats {
  return { numbers, next: keyStatsFields, at: noStats }
}

export function keyStatsFailed(state: GatewayState, envelope: Envelope, turn: GatewayTurn): void {
  noteResponse(state, envelope, undefined, turn)
}

function noteResponse(
  state: GatewayState,
  { request, from }: Envelope,
  response: ReportedStats | undefined,
  turn: GatewayTurn,
): void {
  const pending = state.pending.get(request)
  if (pending?.type !== 'count' || !pending.waiting.delete(from.node)) return
  pending.responses[from.node] = response
  settleCount(state, request, pending, turn)
}

export const countKind: RequestKind<PendingCount> = {
  /** Stops waiting for nodes that are unresponsive or have restarted. */
  nodesChanged(state, request, pending, turn) {
    for (const [node, startCount] of pending.waiting)
      if (!isReadable(state, node) || startCountOf(state, node) !== startCount) pending.waiting.delete(node)
    settleCount(state, request, pending, turn)
  },
}

/** Responds to the client once all nodes have reported their statistics. */
function settleCount(
  state: GatewayState,
  request: RequestId,
  pending: PendingCount,
  turn: GatewayTurn,
): void {
  const { envelope, waiting } = pending
  if (waiting.size > 0) return
  state.pending.delete(request)
  turn.send(envelope.from as Address<'client'>, countOf(pending), envelope.request)
}

type Reports = Pick<PendingCount, 'ring' | 'envelope' | 'hinted' | 'responses'>

function countOf(reports: Reports): CountResponse {
  const { ring, envelope } = reports
  const { partitions, r } = envelope.message
  const unknown: Partition[] = []
  const live: Partition[] = []
  let keys = 0
  let expires = 0
  let expirySum = 0
  for (const partition of partitions) {
    const agreed = agreedOf(collectStats(reports, preferenceList(ring, partition), partition), r)
    if (agreed === undefined) unknown.push(partition)
    else if (keysOf(agreed) > 0) {
      const { numbers, at } = agreed
      live.push(partition)
      keys += numbers[at + 1] as number
      expires += numbers[at + 2] as number
      expirySum += numbers[at + 3] as number
    }
  }
  return { type: 'tally-answered', keys, expires, expirySum, live, unknown }
}

/** Returns the responses of all replicas that know the partition's count, each positioned at its record. */
function collectStats(
  { envelope, hinted, responses }: Reports,
  list: readonly NodeId[],
  partition: Partition,
): readonly ReportedStats[] {
  const { n } = envelope.message
  const lacking = hinted.size === 0 ? undefined : hinted.get(partition)
  const reported: ReportedStats[] = []
  for (let slot = 0; slot < n && slot < list.length; slot++) {
    const node = list[slot] as NodeId
    const response = responses[node]
    if (response === undefined || lacking?.includes(node) === true) continue
    const { numbers } = response
    while ((numbers[response.next] as number) < partition) response.next += keyStatsFields
    response.at = numbers[response.next] === partition ? response.next : noStats
    if (numbers[response.at + 1] !== unknownKeys) reported.push(response)
  }
  return reported
}

/** Returns one of r replicas that agree, or undefined if fewer agree or another replica has more keys. */
function agreedOf(reported: readonly ReportedStats[], r: number): ReportedStats | undefined {
  for (const one of reported) {
    let equal = 0
    for (const other of reported) if (areEqual(one, other)) equal++
    if (equal < r) continue
    for (const other of reported) if (keysOf(other) > keysOf(one)) return undefined
    return one
  }
  return undefined
}

function keysOf({ numbers, at }: ReportedStats): number {
  return numbers[at + 1] as number
}

/** Compares the key count and the two signature words. */
function areEqual({ numbers: a, at: i }: ReportedStats, { numbers: b, at: j }: ReportedStats): boolean {
  return a[i + 1] === b[j + 1] && a[i + 4] === b[j + 4] && a[i + 5] === b[j + 5]
}
