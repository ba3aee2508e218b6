// The dashboard's data for a cluster. Rates cover the time since the last sample, and percentiles cover the
// last five seconds.

import type { AttachedCluster } from '../client/api/api.js'
import type { HomeStatus, NodeStatus } from '../client/api/reports.js'
import type { ClusterBase } from '../client/cluster/cluster-base.js'
import { movedPartitions } from '../client/operator/status.js'
import { preferenceList } from '../core/ring/preference.js'
import type { Ring } from '../core/ring/ring.js'
import {
  type Counters,
  type LatencyKind,
  latencyPercentile,
  operationKinds,
} from '../runtime/shared/counters.js'
import { ClusterKeys } from './cluster-keys.js'
import { conflictsOf, familiesOf, getsOf } from './cluster-metrics.js'
import { panels } from './cluster-panels.js'
import { type Before, tablesOf } from './cluster-tables.js'
import { bytes, count, duration, percent } from './format-number.js'
import { nodeEvents } from './node-events.js'
import { ClusterReader, callsOf, hitsOf, type Reading, type ServerCounts, sum, totalOf } from './reading.js'
import type { KeyBrowser, MonitorSource, ReplicaChart, Sample, Tile } from './source.js'
import { describeReplicas, type Usage, usageOf } from './usage.js'

/** The number of samples over which latency percentiles are computed. */
const latencySamples = 5

const stateTexts: Readonly<Partial<Record<NodeStatus['state'], string>>> = {
  slow: 'is slow to respond.',
  full: 'has a full disk. It serves reads and refuses writes.',
  down: 'is down and restarting.',
  failed: 'keeps failing and is restarted every 15 seconds.',
  starting: 'is starting.',
  draining: 'is shutting down.',
}
const bypassedStates: readonly NodeStatus['state'][] = ['slow', 'down', 'failed']

interface PreviousSample extends Before {
  readonly at: number
  readonly totals: Totals
}

type Totals = ReturnType<typeof totalsOf>

export class ClusterSource implements MonitorSource {
  readonly panels = panels
  readonly keys: KeyBrowser | undefined
  private readonly cluster: ClusterBase
  private readonly reader: ClusterReader
  private before: PreviousSample | undefined
  private readonly latencies: Record<'get' | 'put', (readonly number[])[]> = { get: [], put: [] }

  /** `showsKeys` enables the dashboard's key browser. */
  constructor(
    readonly title: string,
    cluster: AttachedCluster,
    server?: () => ServerCounts,
    showsKeys = false,
  ) {
    this.keys = showsKeys ? new ClusterKeys(cluster) : undefined
    this.cluster = cluster as ClusterBase
    this.reader = new ClusterReader(cluster, server)
  }

  metrics() {
    return familiesOf(this.reader.read())
  }

  sample(): Sample {
    const reading = this.reader.read()
    const { status, caches } = reading
    const usage = usageOf(this.cluster, reading)
    const { buckets } = usage
    const at = performance.now()
    const totals = totalsOf(reading, usage)
    const before = this.before ?? { at: at - 1000, totals, nodes: status.nodes, buckets, caches }
    this.before = { at, totals, nodes: status.nodes, buckets, caches }
    const seconds = Math.max(0.001, (at - before.at) / 1000)
    // A restarted node's counters start again at 0.
    const rate = (name: keyof Totals) => Math.max(0, totals[name] - before.totals[name]) / seconds
    const writeRate = rate('writes') + rate('cacheWrites')
    const hints = status.nodes.reduce((sum, node) => sum + node.hints, 0)
    const waiting = reading.counters.total('slicesWaiting')
    const gets = this.percentiles(reading.counters, 'get')
    const writes = this.percentiles(reading.counters, 'put')
    return {
      values: [
        ...[rate('reads'), writeRate, rate('failed')],
        ...gets,
        ...writes,
        ...[rate('cacheHits'), rate('cacheLoads')],
        ...[hints, rate('hintsDelivered')],
        ...[rate('two'), rate('three'), rate('more')],
        ...[rate('readRepairs'), rate('mended')],
        ...[rate('slicesTaken'), waiting],
        ...[rate('evictions'), rate('fsyncs')],
        ...[status.home?.behindMs ?? null, status.home?.oldestOwedMs ?? null],
      ],
      hiddenPanels: panels.filter(({ needs }) => needs && !usage.has[needs]).map(({ title }) => title),
      tiles: [
        ...requestTiles(caches, usage, rate('reads') + writeRate, gets[1], writes[1]),
        ...(status.home === undefined ? [] : homeTiles(status.home)),
        ...nodeTiles(reading, usage, hints),
      ],
      tables: tablesOf(reading, usage, before, seconds),
      notices: this.notices(status, usage),
      events: nodeEvents(status.nodes, before.nodes),
      ...((usage.has.buckets || usage.has.caches) && {
        copies: replicaChartOf(this.cluster.ring, status.nodes, usage),
      }),
    }
  }

  private percentiles(counters: Counters, kind: 'get' | ('put' & LatencyKind)): (number | null)[] {
    const { counts } = counters.latencies(kind)
    const earlier = this.latencies[kind]
    const first = earlier[0] ?? counts
    const recent = counts.map((value, bucket) => value - (first[bucket] ?? 0))
    earlier.push(counts)
    if (earlier.length > latencySamples) earlier.shift()
    return [0.5, 0.99, 0.999].map((share) => latencyPercentile(recent, share) ?? null)
  }

  private notices({ nodes, home }: Reading['status'], { has }: Usage): string[] {
    const found = nodes.flatMap(({ node, state, isolated, complete }) => {
      const text = stateTexts[state] ?? (isolated ? 'is isolated from the other nodes.' : undefined)
      // A cache entry has no other node.
      const effect =
        has.buckets && (isolated || bypassedStates.includes(state)) ? ' Buckets use the other nodes.' : ''
      if (text !== undefined) return [`Node ${node} ${text}${effect}`]
      return complete ? [] : [`Node ${node} is catching up on writes that it missed.`]
    })
    const { ring } = this.cluster
    if (ring.change !== undefined)
      found.push(
        `Partitions are moving between nodes: ${movedPartitions(ring)} of ${ring.partitions} are in place.`,
      )
    if (home?.connected === false)
      found.push('The home is unreachable, so this host exchanges no writes with the others.')
    if (home?.lastError !== undefined) found.push(`The last replication error was: ${home.lastError}`)
    return found
  }
}

const awayStates: readonly NodeStatus['state'][] = ['down', 'failed', 'starting', 'draining']

function replicaChartOf(ring: Ring, nodes: readonly NodeStatus[], usage: Usage): ReplicaChart {
  const away = new Set(
    nodes.filter(({ state, isolated }) => isolated || awayStates.includes(state)).map(({ node }) => node),
  )
  const wanted = usage.has.buckets ? Math.min(...new Set(usage.replicas.values()), ring.nodes.length) : 1
  const fewest = away.size === 0 ? wanted : fewestReplicas(ring, wanted, away)
  const held = nodes.reduce((sum, { partitions }) => sum + partitions, 0)
  return {
    about: `The nodes keep ${describeReplicas(usage)}. ${reachability(usage, away.size, fewest)}`,
    wanted,
    isMixed: [...usage.replicas.values()].some((n) => Math.min(n, ring.nodes.length) > wanted),
    fewest,
    nodes: nodes.map(({ node, partitions }) => ({
      node,
      share: held === 0 ? 0 : partitions / held,
      isAway: away.has(node),
    })),
  }
}

function reachability({ has }: Usage, nodesAway: number, fewest: number): string {
  if (nodesAway === 0) return 'All replicas are reachable.'
  if (fewest === 0) return 'Some keys are unreachable.'
  return `Some bucket keys have only ${fewest} reachable${has.caches ? ', and some cache entries none' : ''}.`
}

function fewestReplicas(ring: Ring, wanted: number, away: ReadonlySet<number>): number {
  let fewest = wanted
  for (let partition = 0; partition < ring.partitions && fewest > 0; partition++) {
    const primaries = preferenceList(ring, partition).slice(0, wanted)
    fewest = Math.min(fewest, primaries.filter((node) => !away.has(node)).length)
  }
  return fewest
}

function totalsOf({ status, counters, caches }: Reading, { buckets, cacheWrites }: Usage) {
  const node = (of: (node: NodeStatus) => number) => status.nodes.reduce((sum, each) => sum + of(each), 0)
  const failed = operationKinds.map(
    (kind) => counters.operations(kind, 'refused') + counters.operations(kind, 'indeterminate'),
  )
  return {
    reads: getsOf(buckets) + sum(caches.map(callsOf)),
    cacheWrites,
    writes: totalOf(buckets, 'writes'),
    failed: failed.reduce((sum, each) => sum + each, 0),
    two: totalOf(buckets, 'two'),
    three: totalOf(buckets, 'three'),
    more: totalOf(buckets, 'more'),
    cacheHits: sum(caches.map(hitsOf)),
    cacheLoads: totalOf(caches, 'loads'),
    hintsDelivered: counters.total('hintsDelivered'),
    readRepairs: status.readRepairs,
    mended: node(({ mended }) => mended),
    slicesTaken: counters.total('slicesTaken'),
    evictions: node(({ evictions }) => evictions),
    fsyncs: node(({ fsyncs }) => fsyncs),
  }
}

function requestTiles(
  caches: Reading['caches'],
  { buckets, has }: Usage,
  perSecond: number,
  getMs: number | null | undefined,
  writeMs: number | null | undefined,
): Tile[] {
  const calls = sum(caches.map(callsOf))
  const hitRate = percent(sum(caches.map(hitsOf)) / calls, 1)
  const about = 'in the last 5 seconds'
  return [
    calls > 0 && { label: 'Cache hit rate', value: hitRate, about: 'since startup' },
    { label: 'Requests per second', value: count(perSecond), about: 'reads and writes' },
    // Cache hits are not timed, so these tiles would be empty or misleading without buckets.
    has.buckets && { label: 'Get latency, p99', value: duration(getMs), about },
    has.buckets && { label: 'Write latency, p99', value: duration(writeMs), about },
    conflictsOf(buckets) > 0 && {
      label: 'Gets without a conflict',
      value: percent(1 - conflictsOf(buckets) / getsOf(buckets)),
      about: 'since startup; the rest found siblings',
    },
  ].filter((tile) => tile !== false)
}

function homeTiles({
  connected,
  ready,
  pendingEntries,
  behindMs,
  owedKeys,
  oldestOwedMs,
}: HomeStatus): Tile[] {
  return [
    {
      label: 'This host',
      value: ready ? 'ready' : 'not ready',
      about: connected ? 'connected to the home' : 'cannot reach the home',
      isAlarming: !ready,
    },
    {
      label: 'Replication lag',
      value: behindMs === 0 ? '0 ms' : duration(behindMs),
      about: pendingEntries > 0 ? `entries to download: ${count(pendingEntries)}` : 'behind the home',
      isAlarming: !connected,
    },
    {
      label: 'Keys to upload',
      value: count(owedKeys),
      about: `owed to the home${oldestOwedMs > 0 ? ` for up to ${duration(oldestOwedMs)}` : ''}`,
      isAlarming: !connected && owedKeys > 0,
    },
  ]
}

function nodeTiles({ status: { nodes }, disk }: Reading, usage: Usage, hints: number): Tile[] {
  const up = nodes.filter(({ state, isolated }) => state === 'up' && !isolated).length
  const memory = sum(nodes.map(({ bufferBytes }) => bufferBytes))
  return [
    { label: 'Memory', value: bytes(memory), about: 'used by objects on all nodes' },
    {
      label: 'Nodes up',
      value: `${up} of ${nodes.length}`,
      about: describeReplicas(usage),
      isAlarming: up < nodes.length,
    },
    hints > 0 && {
      label: 'Hints',
      value: count(hints),
      about: 'writes stored for unreachable nodes',
      isAlarming: true,
    },
    disk !== undefined && {
      label: 'Free disk space',
      value: bytes(disk.freeBytes),
      about: `of ${bytes(disk.sizeBytes)}`,
      isAlarming: disk.freeBytes < disk.sizeBytes / 20,
    },
  ].filter((tile) => tile !== false)
}
