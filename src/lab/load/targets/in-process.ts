// A connection to a cluster in this process. A read that shared memory can serve completes without a promise.
//
// Each run has its own key prefix, and uses a bucket that is named after its properties. A run therefore
// leaves no trace for runs with other settings.

import { createHash } from 'node:crypto'
import { sleep } from '../../../base/retry.js'
import type { Millis, NodeId } from '../../../base/units.js'
import type {
  AttachedCluster,
  Bucket,
  BucketProperties,
  Cluster,
  ClusterOptions,
} from '../../../client/api/api.js'
import type { LocalFaults } from '../../../owner/operator/faults.js'
import type { Receiver } from '../../../redis-client/pipe.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import { type Action, checkEvents } from '../events.js'
import { optionError } from '../option-error.js'
import {
  type Change,
  type Connection,
  CounterSum,
  type Found,
  type Guarantees,
  guaranteesOf,
  type Observations,
  type Placement,
  type Scanned,
  type Target,
  type TargetOptions,
} from './connection.js'
import { openOwnCluster } from './own-cluster.js'
import { dropScope, newScope, viewOf } from './run-scope.js'
import { optionsInUrl } from './target-url.js'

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

function dwFor({ dw, w, n, durability, exact }: BucketProperties): number {
  if (exact) return Math.min(w, n)
  return durability === 'memory' ? 0 : Math.min(dw, w, n)
}

/** The name ends with a hash of all properties, so that it also covers those that it does not spell out. */
function bucketNameFor(properties: BucketProperties): string {
  const { conflicts, n, r, w, dw, durability } = properties
  const sorted = Object.entries(properties).sort(([a], [b]) => (a < b ? -1 : 1))
  const hash = createHash('sha256').update(JSON.stringify(sorted)).digest('hex').slice(0, 12)
  return ['load', conflicts, n, r, w, dw, durability, hash].join(':')
}

export function forward<T>(result: Promise<T>, receiver: Receiver<T>): void {
  result.then(
    (value) => receiver.resolve(value),
    (error) => receiver.reject(error),
  )
}

export async function connectToCluster(
  cluster: AttachedCluster,
  { prefix, scope }: Placement,
  wanted: Partial<BucketProperties>,
  isOwn: boolean,
): Promise<Connection> {
  const properties = propertiesFor(cluster, wanted)
  const name = bucketNameFor(properties)
  const { view = cluster, clearCaches } = scope === undefined ? {} : viewOf(cluster, scope)
  // In an application's directory, the generator's own bucket is dropped with the workload's.
  const owner = scope?.defaults === undefined ? cluster : view
  await owner.setBucket(name, properties)
  const close = () => (isOwn ? cluster.close() : Promise.resolve())
  return new ClusterConnection(view, owner, name, prefix, close, clearCaches)
}

class ClusterConnection implements Connection {
  readonly stores = true
  readonly guarantees: Guarantees
  readonly properties: BucketProperties
  private readonly bucket: Bucket<Uint8Array>
  /** The same bucket, whose merge function collects a key's siblings so that an update receives them all. */
  private readonly collecting: Bucket<Uint8Array | Uint8Array[]>
  private cursor: string | undefined

  constructor(
    readonly cluster: AttachedCluster,
    owner: AttachedCluster,
    name: string,
    private readonly prefix: string,
    readonly close: () => Promise<void>,
    private readonly clearCaches?: () => Promise<unknown>,
  ) {
    this.bucket = owner.bucket(name, { codec: 'bytes' })
    this.properties = this.bucket.properties
    this.guarantees = guaranteesOf(this.properties)
    this.collecting = owner.bucket<Uint8Array | Uint8Array[]>(name, {
      codec: 'bytes',
      ...(this.guarantees.keepsSiblings && { merge: (a, b) => [a, b].flat() }),
    })
  }

  get(key: string, receiver: Receiver<Found>): void {
    const name = this.prefix + key
    const found = this.bucket.getSync(name)
    if (found === undefined) forward(this.bucket.get(name), receiver)
    else receiver.resolve(found)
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
    receiver: Receiver<unknown>,
  ): void {
    // An exact bucket would refuse the put after a concurrent write, which a get-put does not retry.
    const seen = this.properties.exact ? undefined : context
    const options = ttl === undefined && seen === undefined ? undefined : { ttl, context: seen }
    forward(this.bucket.put(this.prefix + key, value, options), receiver)
  }

  delete(key: string, receiver: Receiver<unknown>): void {
    forward(this.bucket.delete(this.prefix + key), receiver)
  }

  update(key: string, change: Change): Promise<unknown> {
    // The ledger expects every write to set the key's expiry anew, as a put does.
    return this.collecting.update(this.prefix + key, (value = []) => change([value].flat()), {
      keepExpiry: false,
    })
  }

  async scan(entries: number): Promise<readonly Scanned[]> {
    const scanned: Scanned[] = []
    for (let left = entries; left > 0; left -= 512) {
      const page = await this.bucket.scan({
        cursor: this.cursor,
        limit: Math.min(512, left),
        keyType: 'text',
      })
      this.cursor = page.cursor
      for (const { key, values } of page.entries)
        if (key.startsWith(this.prefix)) scanned.push({ key: key.slice(this.prefix.length), values })
    }
    return scanned
  }

  async cleanUp(scans: boolean): Promise<number> {
    await this.clearCaches?.()
    return scans ? this.bucket.clear({ prefix: this.prefix }) : 0
  }
}

// An in-process cluster as a target. Either the caller has opened it, or it is opened for the run.

/** Parses a URL such as `cluster:?nodes=4&dir=./load` into options that `Cluster.open` takes and checks. */
export function parseClusterUrl(text: string): TargetOptions {
  const options: TargetOptions = optionsInUrl(text, 'cluster:?nodes=4&dir=./load')
  if (options.store !== undefined && options.dir === undefined && !options.shared)
    throw optionError('target', `store=${options.store} has no effect in memory: add dir=PATH to the target`)
  return options
}

export async function openCluster(options: ClusterOptions, name: string, prefix: string): Promise<Target> {
  const cluster = await openOwnCluster(options)
  const isTemporary = options.dir === undefined
  const nodes = cluster.status().nodes.length
  const description = isTemporary
    ? `a temporary in-memory cluster of ${nodes} nodes in this process, not a running server`
    : `a cluster of ${nodes} nodes in the directory ${options.dir}`
  const scope = isTemporary ? undefined : newScope(prefix)
  return {
    ...targetOfCluster(cluster, name, { prefix, scope }),
    description,
    isTemporary,
    ...(scope && { dropBuckets: (isOver) => dropScope(cluster, scope, isOver) }),
    close: () => cluster.close(),
  }
}

export function targetOfCluster(
  cluster: Cluster | AttachedCluster,
  name: string,
  placement: Placement,
): Target {
  const own = 'faults' in cluster ? cluster : undefined
  const observe = observerOf(cluster)
  return {
    name,
    description: 'a cluster that the program has opened',
    address: own && { type: 'cluster', handle: own.handle(), ...placement },
    cluster,
    isTemporary: false,
    prefix: placement.prefix,
    connect: (bucket) => connectToCluster(cluster, placement, bucket, false),
    observe: async () => observe(),
    checkEvents: async (events) => {
      if (events.length === 0) return
      if (own === undefined) {
        throw optionError('events', 'events can be used only in the thread that opened the cluster')
      }
      const nodes = own.status().nodes.map(({ node }) => node)
      checkEvents(events, nodes)
      // A cluster without worker threads refuses even the shortest stall.
      if (events.some(({ action }) => action.type === 'stall')) await own.faults.stall(nodes[0] as NodeId, 1)
    },
    act: async (action) => {
      // A node that is killed takes its counters with it.
      observe()
      if (own !== undefined) await act(own, action)
    },
    nodes: async () => cluster.status().nodes,
    isChanging: async () => own?.admin.transfers().isChanging === true,
    close: async () => {},
  }
}

export function observerOf(cluster: AttachedCluster): () => Observations {
  const evictions = new CounterSum<NodeId>()
  const starts = new CounterSum<NodeId>()
  let wasUnhealthy = false
  const observe = () => {
    for (const status of cluster.status().nodes) {
      evictions.update(status.node, status.evictions)
      starts.update(status.node, status.generation)
      wasUnhealthy ||= status.state !== 'up' || status.hints > 0
    }
    return { evictions: evictions.sum, wasDegraded: wasUnhealthy || starts.sum > 0 }
  }
  observe()
  evictions.sum = 0
  starts.sum = 0
  return observe
}

async function act({ admin, faults }: Cluster, action: Action): Promise<void> {
  switch (action.type) {
    case 'kill':
      return (faults as LocalFaults).kill(action.node, action.ms)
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
  while ((await isChanging()) && now() < until) await sleep(threadClock, pauseMs)
}
