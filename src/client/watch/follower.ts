// Keeps the nodes told what this client follows (core/protocol/watch.ts): when that changes, and when a node begins a new life. It repeats
// what a node has not answered.
//
// Invariant: `whenTold` resolves when every running node tells the client all that it follows. After the end of a node's life `missed`
// is called, and once more when its next life tells the client: what was on its way is lost.

import type { Key, Millis, NodeId } from '../../base/units.js'
import type { ChangeKind, ToldChange } from '../../core/protocol/changes-codec.js'
import type { NodeState, NodesChanged, NodeView } from '../../core/protocol/nodes.js'
import type { Follow, SubscriberCount } from '../../core/protocol/watch.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { Timing } from './event-queue.js'

const repeatAfterMs: Millis = 1_000

interface Told {
  readonly generation: number
  /** The number of the last `follow` that the node has answered. */
  answered: number
  sentAt: Millis
  /** An earlier life of the node has told this client. */
  readonly hasEarlierLife: boolean
}

interface FollowedThings {
  watched(): Follow['watched']
  subscribers(): readonly SubscriberCount[]
}

const running: readonly NodeState[] = ['up', 'slow', 'suspected', 'full']

/** True for a node that had a life, and may begin another one. A node that leaves in order has told everything. */
function hasCrashed({ state, generation }: NodeView): boolean {
  return state === 'down' || state === 'failed' || (state === 'starting' && generation > 1)
}

export class Follower {
  private readonly things: FollowedThings
  private readonly send: (node: NodeId, message: Follow) => void
  private readonly missed: () => void
  private readonly timing: Timing
  private readonly told = new Map<NodeId, Told>()
  /** Nodes that have ended since the client began to follow. */
  private readonly ended = new Set<NodeId>()
  /** Undefined until this thread has heard of them. */
  private nodes: readonly NodeView[] | undefined
  private number = 0
  private isActive = false
  private endRepeating = () => {}
  private waiting: { readonly number: number; readonly resolve: () => void }[] = []

  constructor(
    things: FollowedThings,
    send: (node: NodeId, message: Follow) => void,
    missed: () => void,
    timing: Timing,
  ) {
    this.things = things
    this.send = send
    this.missed = missed
    this.timing = timing
  }

  /** Nodes that run, in ascending order. */
  get runningNodes(): readonly NodeId[] {
    const nodes = this.nodes ?? []
    return nodes.flatMap(({ node, state }) => (running.includes(state) ? node : [])).sort((a, b) => a - b)
  }

  nodesChanged({ nodes }: NodesChanged): void {
    this.nodes = nodes
    if (!this.isActive) return
    for (const node of this.told.keys()) if (!nodes.some((view) => view.node === node)) this.told.delete(node)
    let hasMissed = false
    for (const view of nodes) {
      const known = this.told.get(view.node)
      const isRunning = running.includes(view.state)
      if (known !== undefined && (!isRunning || known.generation !== view.generation)) {
        this.told.delete(view.node)
        if (view.state !== 'draining') {
          this.ended.add(view.node)
          hasMissed = true
        }
      }
      this.meet(view)
    }
    if (hasMissed) this.missed()
    this.resolveWaiting()
  }

  private meet(view: NodeView): void {
    const { node, state, generation } = view
    if (hasCrashed(view)) this.ended.add(node)
    if (running.includes(state) && !this.told.has(node)) this.tellNode(node, generation)
  }

  private tellNode(node: NodeId, generation: number): void {
    const hasEarlierLife = this.ended.delete(node)
    this.told.set(node, { generation, answered: 0, sentAt: this.timing.now(), hasEarlierLife })
    this.send(node, this.message(true, this.things.subscribers()))
  }

  private message(isWhole: boolean, subscribers: readonly SubscriberCount[]): Follow {
    return { type: 'follow', number: this.number, isWhole, watched: this.things.watched(), subscribers }
  }

  /** What the client follows has changed. `subscribers`: the counts that differ. */
  changed(subscribers: readonly SubscriberCount[]): void {
    this.number++
    const isNeeded = this.things.watched().length + this.things.subscribers().length > 0
    if (isNeeded && !this.isActive) {
      this.isActive = true
      this.endRepeating = this.timing.every(repeatAfterMs, () => this.repeat())
      for (const view of this.nodes ?? []) this.meet(view)
      return
    }
    const message = this.message(false, subscribers)
    for (const [node, told] of this.told) {
      told.sentAt = this.timing.now()
      this.send(node, message)
    }
    if (!isNeeded) this.stop()
  }

  private repeat(): void {
    const at = this.timing.now()
    for (const [node, told] of this.told) {
      if (told.answered >= this.number || at - told.sentAt < repeatAfterMs) continue
      told.sentAt = at
      this.send(node, this.message(true, this.things.subscribers()))
    }
  }

  /** A node has answered. */
  following(node: NodeId, number: number): void {
    const told = this.told.get(node)
    if (told === undefined) return
    const isFirst = told.answered === 0
    told.answered = Math.max(told.answered, number)
    if (isFirst && told.hasEarlierLife) this.missed()
    this.resolveWaiting()
  }

  /** Resolves when all running nodes know what the client follows now. */
  whenTold(): Promise<void> {
    const { number } = this
    return new Promise((resolve) => {
      this.waiting.push({ number, resolve })
      this.resolveWaiting()
    })
  }

  private resolveWaiting(): void {
    if (this.waiting.length === 0 || (this.isActive && this.told.size === 0)) return
    let least = this.number
    for (const { answered } of this.told.values()) least = Math.min(least, answered)
    const open = this.waiting
    this.waiting = open.filter(({ number }) => number > least)
    for (const { number, resolve } of open) if (number <= least) resolve()
  }

  /** Forgets what the nodes know. */
  stop(): void {
    this.isActive = false
    this.endRepeating()
    this.told.clear()
    this.ended.clear()
    this.resolveWaiting()
  }
}

// Makes one event of what the replicas of a key tell about one write.
//
// An event comes when n - r + 1 replicas have the write: each read of r replicas then meets one of them. When a replica is slow, the
// event comes early, and again when enough replicas have told.
//
// Invariants: the last event of a key is that of its last write. A write that a later one has overtaken may have no event. Memory is
// bounded; a write whose record was dropped may have two events.

/** Later the event does not wait for further replicas. */
const lateMs: Millis = 100
/** Replicas that missed a write mostly have it after this time. */
const keptMs: Millis = 60_000
const keysMax = 65_536

export interface Change {
  readonly kind: ChangeKind
  readonly key: Key
  /** Of the write. */
  readonly stamp: Timestamp
}

interface Version extends Change {
  readonly high: number
  readonly low: number
  /** Replicas that must have told before reads see the write. */
  readonly needed: number
  readonly since: Millis
  /** Which replicas have told. */
  readonly replicas: NodeId[]
}

interface KeyRecord {
  since: Millis
  /** Of the last event. */
  lastStamp: Timestamp
  /** The last event was that the value has expired. */
  hasExpired: boolean
  /** Versions that some replicas have not told. */
  versions: Version[]
}

/** True for a change that a later one has replaced, and for the write of a value that has expired. */
function isOver({ lastStamp, hasExpired }: KeyRecord, { stamp, kind }: Change): boolean {
  return stamp < lastStamp || (stamp === lastStamp && hasExpired && kind !== 'expire')
}

export class ToldChanges {
  private readonly tell: (change: Change) => void
  private readonly records = new Map<Key, KeyRecord>()
  /** Versions without an event, the oldest first. */
  private readonly untold = new Set<Version>()

  constructor(tell: (change: Change) => void) {
    this.tell = tell
  }

  /** `r`: of the bucket. */
  add(told: ToldChange, r: number, now: Millis): void {
    const record = this.recordOf(told.key, now)
    if (isOver(record, told)) return
    const { kind, key, stamp, high, low, copies, replica } = told
    let version = record.versions.find(
      (each) => each.high === high && each.low === low && (each.kind === 'expire') === (kind === 'expire'),
    )
    if (version === undefined) {
      // All replicas have the same clock.
      const needed = kind === 'expire' ? 1 : Math.max(1, copies - r + 1)
      version = { kind, key, stamp, high, low, needed, since: now, replicas: [] }
      record.versions.push(version)
      // One replica that was repaired is no news. Several are: the write may not have been acknowledged.
      if (!told.isOld) this.untold.add(version)
    }
    if (version.replicas.includes(replica)) return
    version.replicas.push(replica)
    if (version.replicas.length === version.needed) this.tellOnce(record, version)
  }

  private recordOf(key: Key, now: Millis): KeyRecord {
    let record = this.records.get(key)
    if (record === undefined) {
      record = { since: now, lastStamp: 0, hasExpired: false, versions: [] }
      this.records.set(key, record)
      if (this.records.size > keysMax) this.forgetOldest()
    }
    return record
  }

  private forgetOldest(): void {
    for (const [key, record] of this.records) {
      for (const version of record.versions) if (this.untold.has(version)) this.tellOnce(record, version)
      this.records.delete(key)
      return
    }
  }

  private tellOnce(record: KeyRecord, version: Version): void {
    this.untold.delete(version)
    if (isOver(record, version)) return
    const isExpiry = version.kind === 'expire'
    // The value lived for so short a time that its write has no event yet.
    for (const each of isExpiry ? record.versions : [])
      if (each.stamp === version.stamp && this.untold.delete(each)) this.tell(each)
    record.lastStamp = version.stamp
    record.hasExpired = isExpiry
    const overtaken = record.versions.filter(({ stamp }) => stamp < version.stamp)
    if (overtaken.length > 0) {
      for (const each of overtaken) this.untold.delete(each)
      record.versions = record.versions.filter(({ stamp }) => stamp >= version.stamp)
    }
    this.tell(version)
  }

  /** Tells events that have waited too long, and forgets old records. */
  sweep(now: Millis): void {
    for (const version of this.untold) {
      if (now - version.since < lateMs) break
      const record = this.records.get(version.key)
      if (record === undefined) this.untold.delete(version)
      else this.tellOnce(record, version)
    }
    for (const [key, record] of this.records) {
      if (now - record.since < keptMs) return
      this.records.delete(key)
      const last = record.versions.at(-1)
      if (last === undefined || now - last.since >= keptMs) continue
      // The key was written since.
      record.since = now
      this.records.set(key, record)
    }
  }

  clear(): void {
    this.records.clear()
    this.untold.clear()
  }
}
