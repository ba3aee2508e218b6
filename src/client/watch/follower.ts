// Keeps the nodes informed of this client's watches and subscriptions (core/protocol/watch.ts). It sends them
// when they change and when a node restarts, and resends them until each node has acknowledged them.
//
// Invariant: `whenConfirmed` resolves once every running node is reporting everything that the client
// follows. Events in flight are lost when a node dies, so `missed` is called then, and again when the node's
// next incarnation starts reporting.

import type { Key, Millis, NodeId } from '../../base/units.js'
import type { ChangeKind, ReportedChange } from '../../core/protocol/changes-codec.js'
import type { NodeState, NodesChanged, NodeView } from '../../core/protocol/nodes.js'
import type { Follow, SubscriberCount } from '../../core/protocol/watch.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { Timing } from './event-queue.js'

const repeatAfterMs: Millis = 1_000

interface FollowedNode {
  readonly generation: number
  /** The number of the last `follow` message that the node has acknowledged. */
  answered: number
  sentAt: Millis
  /** True if an earlier incarnation of the node has reported to this client. */
  readonly hasRestarted: boolean
}

interface Subscriptions {
  watched(): Follow['watched']
  subscribers(): readonly SubscriberCount[]
}

const running: readonly NodeState[] = ['up', 'slow', 'suspected', 'full']

/** True if a node crashed and may restart. A node that stops gracefully has already reported everything. */
function hasCrashed({ state, generation }: NodeView): boolean {
  return state === 'down' || state === 'failed' || (state === 'starting' && generation > 1)
}

export class Follower {
  private readonly things: Subscriptions
  private readonly send: (node: NodeId, message: Follow) => void
  private readonly missed: () => void
  private readonly timing: Timing
  private readonly followed = new Map<NodeId, FollowedNode>()
  /** The nodes that have died since the client started following. */
  private readonly ended = new Set<NodeId>()
  /** Undefined until this thread has received the node states. */
  private nodes: readonly NodeView[] | undefined
  private number = 0
  private isActive = false
  private endRepeating = () => {}
  private waiting: { readonly number: number; readonly resolve: () => void }[] = []

  constructor(
    things: Subscriptions,
    send: (node: NodeId, message: Follow) => void,
    missed: () => void,
    timing: Timing,
  ) {
    this.things = things
    this.send = send
    this.missed = missed
    this.timing = timing
  }

  /** The running nodes, in ascending order. */
  get runningNodes(): readonly NodeId[] {
    const nodes = this.nodes ?? []
    return nodes.flatMap(({ node, state }) => (running.includes(state) ? node : [])).sort((a, b) => a - b)
  }

  nodesChanged({ nodes }: NodesChanged): void {
    this.nodes = nodes
    if (!this.isActive) return
    for (const node of this.followed.keys())
      if (!nodes.some((view) => view.node === node)) this.followed.delete(node)
    let hasMissed = false
    for (const view of nodes) {
      const known = this.followed.get(view.node)
      const isRunning = running.includes(view.state)
      if (known !== undefined && (!isRunning || known.generation !== view.generation)) {
        this.followed.delete(view.node)
        if (view.state !== 'draining') {
          this.ended.add(view.node)
          hasMissed = true
        }
      }
      this.observe(view)
    }
    if (hasMissed) this.missed()
    this.resolveWaiting()
  }

  private observe(view: NodeView): void {
    const { node, state, generation } = view
    if (hasCrashed(view)) this.ended.add(node)
    if (running.includes(state) && !this.followed.has(node)) this.startFollowing(node, generation)
  }

  private startFollowing(node: NodeId, generation: number): void {
    const hasRestarted = this.ended.delete(node)
    this.followed.set(node, { generation, answered: 0, sentAt: this.timing.now(), hasRestarted })
    this.send(node, this.message(true, this.things.subscribers()))
  }

  private message(isWhole: boolean, subscribers: readonly SubscriberCount[]): Follow {
    return { type: 'follow', number: this.number, isWhole, watched: this.things.watched(), subscribers }
  }

  /** Called after the client's watches or subscriptions change. `subscribers` are the counts that differ. */
  changed(subscribers: readonly SubscriberCount[]): void {
    this.number++
    const isNeeded = this.things.watched().length + this.things.subscribers().length > 0
    if (isNeeded && !this.isActive) {
      this.isActive = true
      this.endRepeating = this.timing.every(repeatAfterMs, () => this.repeat())
      for (const view of this.nodes ?? []) this.observe(view)
      return
    }
    const message = this.message(false, subscribers)
    for (const [node, followed] of this.followed) {
      followed.sentAt = this.timing.now()
      this.send(node, message)
    }
    if (!isNeeded) this.stop()
  }

  private repeat(): void {
    const at = this.timing.now()
    for (const [node, followed] of this.followed) {
      if (followed.answered >= this.number || at - followed.sentAt < repeatAfterMs) continue
      followed.sentAt = at
      this.send(node, this.message(true, this.things.subscribers()))
    }
  }

  /** Handles a node's acknowledgement. */
  following(node: NodeId, number: number): void {
    const followed = this.followed.get(node)
    if (followed === undefined) return
    const isFirst = followed.answered === 0
    followed.answered = Math.max(followed.answered, number)
    if (isFirst && followed.hasRestarted) this.missed()
    this.resolveWaiting()
  }

  /** Resolves when all running nodes have acknowledged the client's current watches and subscriptions. */
  whenConfirmed(): Promise<void> {
    const { number } = this
    return new Promise((resolve) => {
      this.waiting.push({ number, resolve })
      this.resolveWaiting()
    })
  }

  private resolveWaiting(): void {
    if (this.waiting.length === 0 || (this.isActive && this.followed.size === 0)) return
    let least = this.number
    for (const { answered } of this.followed.values()) least = Math.min(least, answered)
    const open = this.waiting
    this.waiting = open.filter(({ number }) => number > least)
    for (const { number, resolve } of open) if (number <= least) resolve()
  }

  /** Stops following, and discards the state of all nodes. */
  stop(): void {
    this.isActive = false
    this.endRepeating()
    this.followed.clear()
    this.ended.clear()
    this.resolveWaiting()
  }
}

// Coalesces the reports that a key's replicas send about one write into a single event.
//
// The event is emitted when n - r + 1 replicas have the write, so that every read of r replicas overlaps one
// of them. If a replica is slow, the event is emitted early, and again when enough replicas have reported.
//
// Invariants: the last event for a key corresponds to its last write. A write that a later one has overtaken
// may have no event. Memory is bounded, so a write whose record was evicted may have two events.

/** The longest time that an event waits for more replicas. */
const lateMs: Millis = 100
/** How long a key's record is kept. Replicas that missed a write usually have it by then. */
const keptMs: Millis = 60_000
const keysMax = 65_536

export interface Change {
  readonly kind: ChangeKind
  readonly key: Key
  /** The timestamp of the write. */
  readonly stamp: Timestamp
}

interface Version extends Change {
  readonly high: number
  readonly low: number
  /** The number of replicas that must report the write before reads are certain to see it. */
  readonly needed: number
  readonly since: Millis
  /** The replicas that have reported the write. */
  readonly replicas: NodeId[]
}

interface KeyRecord {
  since: Millis
  /** The timestamp of the last event. */
  lastStamp: Timestamp
  /** True if the last event was an expiry. */
  hasExpired: boolean
  /** The versions that some replicas have not reported yet. */
  versions: Version[]
}

/** True for a change superseded by a later one, and for the write of a value that has already expired. */
function isSuperseded({ lastStamp, hasExpired }: KeyRecord, { stamp, kind }: Change): boolean {
  return stamp < lastStamp || (stamp === lastStamp && hasExpired && kind !== 'expire')
}

export class ChangeCoalescer {
  private readonly emit: (change: Change) => void
  private readonly records = new Map<Key, KeyRecord>()
  /** The versions that have had no event yet, oldest first. */
  private readonly pending = new Set<Version>()

  constructor(emit: (change: Change) => void) {
    this.emit = emit
  }

  /** Adds one replica's report. `r` is the bucket's read quorum. */
  add(report: ReportedChange, r: number, now: Millis): void {
    const record = this.recordOf(report.key, now)
    if (isSuperseded(record, report)) return
    const { kind, key, stamp, high, low, copies, replica } = report
    let version = record.versions.find(
      (each) => each.high === high && each.low === low && (each.kind === 'expire') === (kind === 'expire'),
    )
    if (version === undefined) {
      // One report of an expiry is enough, because all replicas share a clock.
      const needed = kind === 'expire' ? 1 : Math.max(1, copies - r + 1)
      version = { kind, key, stamp, high, low, needed, since: now, replicas: [] }
      record.versions.push(version)
      // The repair of a single replica is not worth an event. The repair of several is, because the write may
      // not have been acknowledged.
      if (!report.isOld) this.pending.add(version)
    }
    if (version.replicas.includes(replica)) return
    version.replicas.push(replica)
    if (version.replicas.length === version.needed) this.emitOnce(record, version)
  }

  private recordOf(key: Key, now: Millis): KeyRecord {
    let record = this.records.get(key)
    if (record === undefined) {
      record = { since: now, lastStamp: 0, hasExpired: false, versions: [] }
      this.records.set(key, record)
      if (this.records.size > keysMax) this.evictOldest()
    }
    return record
  }

  private evictOldest(): void {
    for (const [key, record] of this.records) {
      for (const version of record.versions) if (this.pending.has(version)) this.emitOnce(record, version)
      this.records.delete(key)
      return
    }
  }

  private emitOnce(record: KeyRecord, version: Version): void {
    this.pending.delete(version)
    if (isSuperseded(record, version)) return
    const isExpiry = version.kind === 'expire'
    // The value may have expired so quickly that its write has had no event yet.
    for (const each of isExpiry ? record.versions : [])
      if (each.stamp === version.stamp && this.pending.delete(each)) this.emit(each)
    record.lastStamp = version.stamp
    record.hasExpired = isExpiry
    const overtaken = record.versions.filter(({ stamp }) => stamp < version.stamp)
    if (overtaken.length > 0) {
      for (const each of overtaken) this.pending.delete(each)
      record.versions = record.versions.filter(({ stamp }) => stamp >= version.stamp)
    }
    this.emit(version)
  }

  /** Emits the events that have waited too long, and evicts old records. */
  sweep(now: Millis): void {
    for (const version of this.pending) {
      if (now - version.since < lateMs) break
      const record = this.records.get(version.key)
      if (record === undefined) this.pending.delete(version)
      else this.emitOnce(record, version)
    }
    for (const [key, record] of this.records) {
      if (now - record.since < keptMs) return
      this.records.delete(key)
      const last = record.versions.at(-1)
      if (last === undefined || now - last.since >= keptMs) continue
      // The key has been written since, so its record is kept.
      record.since = now
      this.records.set(key, record)
    }
  }

  clear(): void {
    this.records.clear()
    this.pending.clear()
  }
}
