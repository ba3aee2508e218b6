// A connection to a cluster in this process. A read that shared memory can serve completes without a promise.
//
// Each run has its own key prefix, and uses a bucket that is named after its properties. A run therefore
// leaves no trace for runs with other settings.

import { RingspunError } from '../../../base/errors.js'
import type { Millis, NodeId } from '../../../base/units.js'
import type {
  AttachedCluster,
  Bucket,
  BucketProperties,
  Cluster,
  ClusterOptions,
  PutOptions,
} from '../../../client/api.js'
import { now, setTimeout } from '../../../runtime/threads/clock.js'
import { type Action, checkEvents } from '../events.js'
import { type Connection, type Found, newPrefix, type Target } from './connection.js'

/** Returns the cluster's default properties, overridden by those that the workload and the caller set. */
function propertiesFor(
  cluster: Pick<AttachedCluster, 'options'>,
  wanted: Partial<BucketProperties>,
): BucketProperties {
  const { n, r, w, dw, durability, clockEntries } = cluster.options
  const defaults = { conflicts: 'last-write-wins', n, r, w, dw, durability, clockEntries, ttl: 0 } as const
  const given = Object.fromEntries(Object.entries(wanted).filter(([, value]) => value !== undefined))
  const found: BucketProperties = { ...defaults, ...given }
  // A default quorum is capped at the requested n.
  const copies = found.n
  return {
    ...found,
    r: given['r'] === undefined ? Math.min(found.r, copies) : found.r,
    w: given['w'] === undefined ? Math.min(found.w, copies) : found.w,
    dw: given['dw'] === undefined ? dwFor(found) : found.dw,
  }
}

function dwFor({ dw, w, n, durability }: BucketProperties): number {
  return durability === 'memory' ? 0 : Math.min(dw, w, n)
}

function bucketNameFor(properties: BucketProperties): string {
  const { conflicts, n, r, w, dw, durability, clockEntries, ttl } = properties
  return ['load', conflicts, n, r, w, dw, durability, clockEntries, ttl].join(':')
}

export async function connectToCluster(
  cluster: AttachedCluster,
  prefix: string,
  wanted: Partial<BucketProperties>,
  isOwn: boolean,
): Promise<Connection> {
  const properties = propertiesFor(cluster, wanted)
  const name = bucketNameFor(properties)
  await cluster.setBucket(name, properties)
  return new ClusterConnection(cluster.bucket<Uint8Array>(name, { codec: 'bytes' }), prefix, () =>
    isOwn ? cluster.close() : Promise.resolve(),
  )
}

class ClusterConnection implements Connection {
  readonly keepsSiblings: boolean
  readonly stores = true
  readonly evicts: boolean
  readonly settleMs = 30_000
  readonly ttl: Millis | undefined
  private readonly bucket: Bucket<Uint8Array>
  private readonly prefix: string
  private readonly end: () => Promise<void>
  private cursor: string | undefined

  constructor(bucket: Bucket<Uint8Array>, prefix: string, end: () => Promise<void>) {
    this.bucket = bucket
    this.prefix = prefix
    this.end = end
    this.keepsSiblings = bucket.properties.conflicts === 'siblings'
    this.ttl = bucket.properties.ttl === 0 ? undefined : bucket.properties.ttl
    this.evicts = bucket.properties.durability === 'memory'
  }

  get(key: string): Found | Promise<Found> {
    const name = this.prefix + key
    return this.bucket.getSync(name) ?? this.bucket.get(name)
  }

  getFromAll(key: string): Promise<Found> {
    const name = this.prefix + key
    // The read from all replicas fails if a node is down, so fall back to the usual quorum.
    return this.bucket.get(name, { r: this.bucket.properties.n }).catch(() => this.bucket.get(name))
  }

  put(
    key: string,
    value: Uint8Array,
    ttl: number | undefined,
    context: string | undefined,
  ): Promise<unknown> {
    if (ttl === undefined && context === undefined) return this.bucket.put(this.prefix + key, value)
    const options: PutOptions = { ttl, context }
    return this.bucket.put(this.prefix + key, value, options)
  }

  delete(key: string): Promise<unknown> {
    return this.bucket.delete(this.prefix + key)
  }

  async scan(entries: number): Promise<void> {
    for (let left = entries; left > 0; left -= 512) {
      const page = await this.bucket.scan({ cursor: this.cursor, limit: Math.min(512, left) })
      this.cursor = page.cursor
    }
  }

  async cleanUp(scans: boolean): Promise<void> {
    if (scans) await this.bucket.clear({ prefix: this.prefix })
  }

  close(): Promise<void> {
    return this.end()
  }
}

// An in-process cluster as a target. Either the caller has opened it, or it is opened for the run.

/**
 * Parses a URL such as `cluster:?nodes=4&dir=./data`. Its parameters are options of `Cluster.open`, which
 * validates them.
 */
export function parseClusterUrl(text: string): ClusterOptions {
  const [, query = ''] = /^cluster:(?:\?(.*))?$/.exec(text) ?? []
  if (query === '' && !/^cluster:\??$/.test(text)) {
    const reason = `the target ${JSON.stringify(text)} must be cluster: or cluster:?nodes=4&dir=./data`
    throw new RingspunError('option-invalid', reason, { option: 'target' })
  }
  const given = [...new URLSearchParams(query)]
  return Object.fromEntries(given.map(([name, value]) => [name, /^\d+$/.test(value) ? Number(value) : value]))
}

export async function openCluster(options: ClusterOptions, name: string): Promise<Target> {
  const { Cluster } = await import('../../../processes/open.js')
  const cluster = await Cluster.open(options)
  const isTemporary = options.dir === undefined
  return { ...targetOfCluster(cluster, name), isTemporary, close: () => cluster.close() }
}

export function targetOfCluster(cluster: Cluster | AttachedCluster, name: string): Target {
  const prefix = newPrefix()
  const own = 'faults' in cluster ? cluster : undefined
  const evictions = new Evictions(cluster)
  return {
    name,
    address: own && { type: 'cluster', handle: own.handle(), prefix },
    cluster,
    isTemporary: false,
    prefix,
    connect: (bucket) => connectToCluster(cluster, prefix, bucket, false),
    evictions: async () => evictions.count(),
    checkEvents: async (events) => {
      if (events.length === 0) return
      if (own !== undefined)
        return checkEvents(
          events,
          own.status().nodes.map(({ node }) => node),
        )
      const reason = 'events can be used only in the thread that opened the cluster'
      throw new RingspunError('option-invalid', reason, { option: 'events' })
    },
    act: async (action) => {
      if (own !== undefined) await act(own, action)
    },
    close: async () => {},
  }
}

/** Sums the evictions of all nodes, allowing for counters that are reset when a node restarts. */
class Evictions {
  private readonly cluster: AttachedCluster
  private readonly last = new Map<NodeId, number>()
  private sum = 0

  constructor(cluster: AttachedCluster) {
    this.cluster = cluster
    this.count()
    this.sum = 0
  }

  count(): number {
    for (const { node, evictions } of this.cluster.status().nodes) {
      const last = this.last.get(node) ?? 0
      this.sum += evictions >= last ? evictions - last : evictions
      this.last.set(node, evictions)
    }
    return this.sum
  }
}

async function act({ admin, faults }: Cluster, action: Action): Promise<void> {
  switch (action.type) {
    case 'kill':
      return faults.kill(action.node)
    case 'wipe':
      return faults.wipe(action.node)
    case 'stall':
      return faults.stall(action.node, action.ms)
    case 'isolate':
      return faults.isolate(action.node)
    case 'heal':
      return faults.heal()
    case 'join':
    case 'leave':
      await lastChangeDone(() => admin.transfers().isChanging)
      admin.plan(action.type === 'join' ? { join: action.nodes } : { leave: [action.node] })
      await admin.commit()
  }
}

// A cluster refuses a membership change until the partitions of the previous change have moved.

const waitMsMax: Millis = 60_000
const pauseMs: Millis = 100

/**
 * Resolves when no partition is moving, or after a minute. In that case, the cluster will refuse the next
 * change with its own reason.
 */
export async function lastChangeDone(isChanging: () => boolean | Promise<boolean>): Promise<void> {
  const until = now() + waitMsMax
  while ((await isChanging()) && now() < until) await new Promise((resolve) => setTimeout(resolve, pauseMs))
}
