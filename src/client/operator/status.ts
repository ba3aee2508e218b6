// Implements `cluster.status()`. It reads shared memory and sends no messages, so a blocked node cannot delay
// it.

import type { Millis, NodeId } from '../../base/units.js'
import { version } from '../../base/version.js'
import { supervisorThread } from '../../core/protocol/address.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { Ring } from '../../core/ring/ring.js'
import type { StatusTable } from '../../runtime/shared/status-table.js'
import { now } from '../../runtime/threads/clock.js'
import { silenceMax } from '../../runtime/threads/heartbeat-timer.js'
import type { ClusterStatus, NodeStatus, StatusOptions } from '../api/reports.js'
import { checkFlag, checkOptions, noOptions, onUse } from '../arguments/option-checks.js'
import type { ClusterSettings } from '../arguments/options.js'
import type { ClientThread } from '../cluster/client-thread.js'

/** Returns how many partitions have reached their new owners, which is all of them if none are moving. */
export function movedPartitions({ change, partitions }: Ring): number {
  return change === undefined ? partitions : change.moved.reduce((sum, each) => sum + each, 0)
}

export interface StatusSource {
  readonly ring: Ring
  readonly settings: ClusterSettings
  readonly id: string
  readonly openedAt: Millis
  readonly dashboard: string | undefined
  /** How old the heartbeats of responsive nodes may be, in a process that has only a copy of them. */
  readonly lagMs?: Millis
}

/** Returns the status as this thread sees it. Only the requests of `client` count as in flight. */
export function statusOf(
  client: ClientThread,
  { ring, settings, id, openedAt, dashboard, lagMs = 0 }: StatusSource,
  options: StatusOptions = noOptions,
): ClusterStatus {
  checkOptions(options, { verbose: onUse }, 'status')
  const { n, r, w, dw, durability } = settings.defaults
  const { home } = client.core.current
  return {
    version,
    id,
    partitions: ring.partitions,
    epoch: ring.epoch,
    n,
    r,
    w,
    dw,
    durability,
    uptimeMs: Math.round(now() - openedAt),
    requestsInFlight: client.core.current.requests.inFlight,
    requestsWaiting: client.status.counters.total('requestsWaiting'),
    requestsShed: client.status.counters.total('requestsShed'),
    readRepairs: client.status.counters.total('readRepairs'),
    lostPartitions: client.core.current.lostPartitions(),
    partitionsToCopy: client.status.counter(supervisorThread, 'partitionsToCopy'),
    partitionsToDelete: ring.nodes.reduce(
      (sum, node) => sum + client.status.counter(node, 'partitionsToDelete'),
      0,
    ),
    nodes: nodeStatuses(client, ring, n, now() - lagMs),
    ...(dashboard !== undefined && { dashboard }),
    ...(home !== undefined && { home: home.status() }),
    ...(checkFlag('verbose', options.verbose) && { decisions: client.decisions.after() }),
  }
}

function nodeStatuses(client: ClientThread, ring: Ring, n: number, at: Millis): NodeStatus[] {
  const { status } = client
  const partitions = primaryPartitions(ring, n)
  return ring.nodes.map((node) => {
    const counter = (name: Parameters<StatusTable['counter']>[1]) => status.counter(node, name)
    return {
      node,
      state: stateOf(client, node, at),
      isolated: client.links.isCut(supervisorThread, node),
      generation: status.startCount(node),
      partitions: partitions.get(node) ?? 0,
      complete: status.isComplete(node),
      puts: counter('puts'),
      gets: counter('gets'),
      replications: counter('replications'),
      turns: counter('turns'),
      commits: counter('commits'),
      fsyncs: counter('fsyncs'),
      queued: counter('queued'),
      objects: counter('objects'),
      bufferBytes: counter('bufferBytes'),
      dirtyBytes: counter('dirtyBytes'),
      cacheDiskBytes: counter('cacheDiskBytes'),
      evictions: counter('evictions'),
      expired: counter('expired'),
      heapBytes: counter('heapBytes'),
      listEntries: counter('listEntries'),
      listBytes: counter('listBytes'),
      listsAutomatic: counter('listsAutomatic'),
      listsBuilding: counter('listsBuilding'),
      listsBuiltPercent: counter('listsBuiltPercent'),
      hints: counter('hints'),
      hintBytes: counter('hintBytes'),
      hintsLost: counter('hintsLost'),
      compared: counter('compared'),
      mended: counter('mended'),
      reaped: counter('reaped'),
      slices: Number.isFinite(counter('slices')) ? counter('slices') : undefined,
      loopDelayMs: counter('loopDelayMs'),
    }
  })
}

/** A late heartbeat alone makes no node slow, because the whole process may have been paused. */
function stateOf({ status, dispatcher }: ClientThread, node: NodeId, at: number): NodeStatus['state'] {
  const state = status.state(node)
  if (state === 'up' || state === 'slow') {
    const isReported = dispatcher.gateway.nodes[node]?.state === 'slow'
    return isReported && at - status.lastBeat(node) > silenceMax(status) ? 'slow' : 'up'
  }
  if (state === 'dead' || state === 'none') return 'down'
  return state
}

let counted:
  | { readonly ring: Ring; readonly n: number; readonly counts: ReadonlyMap<NodeId, number> }
  | undefined

/** Returns the number of partitions for which each node is a primary. */
export function primaryPartitions(ring: Ring, n: number): ReadonlyMap<NodeId, number> {
  // The result is cached, because it changes only with the ring, and a large ring takes milliseconds to
  // count.
  if (counted?.ring === ring && counted.n === n) return counted.counts
  const counts = new Map<NodeId, number>()
  for (let partition = 0; partition < ring.partitions; partition++) {
    for (const node of preferenceList(ring, partition).slice(0, n))
      counts.set(node, (counts.get(node) ?? 0) + 1)
  }
  counted = { ring, n, counts }
  return counts
}
