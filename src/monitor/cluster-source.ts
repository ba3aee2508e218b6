// The dashboard's data for a cluster. Rates cover the time since the last sample, and percentiles cover the
// last five seconds.

import type { AttachedCluster } from '../client/api/api.js'
import type { HomeStatus, NodeStatus } from '../client/api/reports.js'
import type { ClusterBase } from '../client/cluster/cluster-base.js'
import { movedPartitions } from '../client/operator/status.js'
import {
  type Counters,
  type LatencyKind,
  latencyPercentile,
  type OperationKind,
  operationKinds,
} from '../runtime/shared/counters.js'
import { failingBuckets, isAway, replicaChartOf } from './availability.js'
import { ClusterKeys } from './cluster-keys.js'
import { familiesOf } from './cluster-metrics.js'
import { panels } from './cluster-panels.js'
import { type Moment, secondsBetween, tablesOf } from './cluster-tables.js'
import { bytes, count, duration, percent } from './format-number.js'
import { nodeEvents } from './node-events.js'
import {
  ClusterReader,
  callsOf,
  conflictsOf,
  getsOf,
  hitsOf,
  type Reading,
  type ServerCounts,
  sum,
  totalOf,
} from './reading.js'
import type { KeyBrowser, MonitorSource, Sample, Tile } from './source.js'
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
/** How many buckets a notice names. */
const namesMax = 3

interface PreviousSample extends Moment {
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
    const at = performance.now()
    const totals = totalsOf(reading, usage)
    const now = { at, totals, reading, usage }
    const before = this.before ?? { ...now, at: at - 1000 }
    this.before = now
    const seconds = secondsBetween(now, before)
    // A restarted node's counters start again at 0.
    const rate = (name: keyof Totals) => Math.max(0, totals[name] - before.totals[name]) / seconds
    const writeRate = rate('writes') + rate('cacheWrites')
    const requestRate = rate('reads') + writeRate + rate('failedOnKeys')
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
        ...requestTiles(caches, usage, requestRate, rate('failed'), gets[1], writes[1]),
        ...(status.home === undefined ? [] : homeTiles(status.home)),
        ...nodeTiles(reading, usage, hints),
      ],
      tables: tablesOf(now, before),
      notices: this.notices(status, usage),
      events: nodeEvents(status.nodes, before.reading.status.nodes),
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

  private notices({ nodes, home }: Reading['status'], usage: Usage): string[] {
    const { ring } = this.cluster
    const failing = failingBuckets(ring, nodes, usage)
    const found = nodes.flatMap((status) => {
      const { node, state, isolated, complete } = status
      const text = stateTexts[state] ?? (isolated ? 'is isolated from the other nodes.' : undefined)
      // A cache entry has no other node.
      const isBypassed = usage.has.buckets && isAway(status) && failing.length === 0
      if (text !== undefined)
        return [`Node ${node} ${text}${isBypassed ? ' Buckets use the other nodes.' : ''}`]
      return complete ? [] : [`Node ${node} is catching up on writes that it missed.`]
    })
    if (failing.length > 0) {
      const more = failing.length > namesMax ? ` and ${failing.length - namesMax} more` : ''
      const names = `${failing.length === 1 ? 'bucket' : 'buckets'} ${failing.slice(0, namesMax).join(', ')}${more}`
      found.unshift(`Requests fail, because too few nodes are reachable for the ${names}.`)
    }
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

function totalsOf({ status, counters, caches }: Reading, { buckets, cacheWrites }: Usage) {
  const node = (of: (node: NodeStatus) => number) => status.nodes.reduce((sum, each) => sum + of(each), 0)
  const failed = (kind: OperationKind) =>
    counters.operations(kind, 'refused') + counters.operations(kind, 'indeterminate')
  return {
    reads: getsOf(buckets) + totalOf(buckets, 'listings') + sum(caches.map(callsOf)),
    cacheWrites,
    writes: totalOf(buckets, 'writes') + totalOf(buckets, 'unmet'),
    failed: sum(operationKinds.map(failed)),
    // A listing counts as a read whether or not it fails.
    failedOnKeys: failed('get') + failed('put') + failed('delete') + failed('expire'),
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
  failedPerSecond: number,
  getMs: number | null | undefined,
  writeMs: number | null | undefined,
): Tile[] {
  const calls = sum(caches.map(callsOf))
  const hitRate = percent(sum(caches.map(hitsOf)) / calls)
  const about = 'of successes in the last 5 seconds'
  return [
    calls > 0 && { label: 'Cache hit rate', value: hitRate, about: 'since startup' },
    { label: 'Requests per second', value: count(perSecond), about: 'reads and writes' },
    failedPerSecond > 0 && {
      label: 'Failures per second',
      value: count(failedPerSecond),
      about: 'requests that were refused or timed out',
      isAlarming: true,
    },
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
      value: duration(behindMs),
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
  const up = nodes.filter((node) => !isAway(node)).length
  const memory = sum(nodes.map(({ bufferBytes }) => bufferBytes))
  return [
    { label: 'Memory', value: bytes(memory), about: 'used by objects on all nodes' },
    {
      label: 'Nodes up',
      value: `${up} of ${nodes.length}`,
      about: describeReplicas(usage),
      isAlarming: up < nodes.length || nodes.some(({ state }) => state === 'full'),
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
