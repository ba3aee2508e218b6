// Collects the writes that this node has stored, and the values that have expired here, for the clients that
// watch a bucket. Each client gets one message per turn. A client that watches only `copies` gets one message
// for several turns.
//
// Invariant: a client either receives every change in the order of this node's writes, or is notified that
// some were lost.

import { Writer } from '../../base/bytes.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import { type Signature, signAt } from '../../core/merkle/signature.js'
import { type ReportedChange, writeChange, writeCopy } from '../../core/protocol/changes-codec.js'
import { isHintKey, keyOfHint, ownerOfHint } from '../../core/protocol/hint.js'
import type { Changes, Follow } from '../../core/protocol/watch.js'
import { latestTimestamp, modeOf } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import { timestampMillis } from '../../core/versions/timestamp.js'
import { gone } from '../key-stats/partition-stats.js'
import { signWrite } from './write-signature.js'

/** The buffer size that an idle client retains. */
const idleBytes = 1024
/** A client watching only `copies` is notified at this interval, or at this many bytes of changes. */
const copiesEveryMs: Millis = 5
const copiesBytesMax = 16_384

interface Watcher {
  readonly client: NodeId
  watched: Follow['watched']
  onlyCopies: boolean
  /** Changes that are collected before this time are held back. */
  dueAt: Millis
  readonly writer: Writer
  /** True if the client's mailbox was full. Collection stops until it is notified that changes were lost. */
  areSomeLost: boolean
}

/** A client that watches keys in one bucket, with the user-visible part of the watched prefixes. */
interface Match {
  readonly watcher: Watcher
  readonly prefixes: readonly string[]
}

interface Matches {
  readonly events: readonly Match[]
  readonly copies: readonly Match[]
}

const noMatches: Matches = { events: [], copies: [] }

export class ChangeLog {
  /** True if a client watches any bucket for events, and not just for `copies`. */
  hasEvents = false
  private readonly watchers = new Map<NodeId, Watcher>()
  /** The internal prefix of the last key, and the clients that watch its bucket. */
  private lastPrefix = '\0'
  private lastMatches = noMatches
  private readonly signature: Signature = { high: 0, low: 0 }

  /** A version stored over `oldAfterMs` after it was written is assumed to come from a repair or transfer. */
  constructor(
    private readonly node: NodeId,
    private readonly oldAfterMs: Millis,
  ) {}

  /** If false, no client is watching, and no changes need to be collected. */
  get isWatched(): boolean {
    return this.watchers.size > 0
  }

  follow(client: NodeId, watched: Follow['watched']): void {
    const known = this.watchers.get(client)
    const onlyCopies = watched.every(([, , how]) => how === 'copies')
    if (watched.length === 0) this.watchers.delete(client)
    else if (known !== undefined) Object.assign(known, { watched, onlyCopies, dueAt: 0 })
    else {
      const writer = new Writer(idleBytes)
      this.watchers.set(client, { client, watched, onlyCopies, dueAt: 0, writer, areSomeLost: false })
    }
    this.lastPrefix = '\0'
    this.hasEvents = [...this.watchers.values()].some((watcher) => !watcher.onlyCopies)
  }

  hasEventsFor(key: Key): boolean {
    return this.matchesOf(key).events.some((match) => this.isWanted(match, key))
  }

  forget(client: NodeId): void {
    this.follow(client, [])
  }

  /** Records that the node has stored this object, or a hint that contains it. */
  stored(key: Key, hash: number, object: Uint8Array, wall: Millis): void {
    const isHint = isHintKey(key)
    const own = isHint ? keyOfHint(key) : key
    const { events, copies } = this.matchesOf(own)
    if (events.length + copies.length === 0) return
    const stamp = latestTimestamp(object)
    const isOld = wall - timestampMillis(stamp) > this.oldAfterMs
    // A repair counts as a change only if several replicas report it, which only the client can determine.
    if (!isOld)
      for (const match of copies) if (this.isWanted(match, own)) writeCopy(match.watcher.writer, own, stamp)
    const matches = isOld ? [...events, ...copies] : events
    if (matches.length === 0) return
    signWrite(object, hash, this.signature)
    this.note(matches, {
      kind: endOf(object, 0, object.length, gone) === gone ? 'delete' : 'put',
      key: own,
      replica: isHint ? ownerOfHint(key) : this.node,
      copies: modeOf(object).replicaCount,
      isOld,
      stamp,
      ...this.signature,
    })
  }

  /** Records that the last value of an object has expired. */
  expired(key: Key, hash: number, object: Uint8Array): void {
    const { events } = this.matchesOf(key)
    if (events.length === 0) return
    signAt(object, 0, object.length, hash, this.signature)
    this.note(events, {
      kind: 'expire',
      key,
      replica: this.node,
      copies: modeOf(object).replicaCount,
      isOld: false,
      stamp: latestTimestamp(object),
      ...this.signature,
    })
  }

  private matchesOf(key: Key): Matches {
    if (key.startsWith(this.lastPrefix)) return this.lastMatches
    const bucket = bucketOf(key)
    const events: Match[] = []
    const copies: Match[] = []
    for (const watcher of this.watchers.values()) {
      const watched = watcher.watched.filter(([name]) => name === bucket)
      const match = { watcher, prefixes: watched.map(([, prefix]) => prefix) }
      if (watched.some(([, , how]) => how === 'events')) events.push(match)
      else if (watched.length > 0) copies.push(match)
    }
    this.lastPrefix = key.slice(0, key.indexOf('\0') + 1)
    this.lastMatches = { events, copies }
    return this.lastMatches
  }

  /** `match` must be one that `matchesOf` has just returned for this key. */
  private isWanted({ watcher, prefixes }: Match, key: Key): boolean {
    const start = this.lastPrefix.length
    return !watcher.areSomeLost && prefixes.some((prefix) => key.startsWith(prefix, start))
  }

  private note(matches: readonly Match[], change: ReportedChange): void {
    for (const match of matches)
      if (this.isWanted(match, change.key)) writeChange(match.watcher.writer, change)
  }

  /** Sends the collected changes that are due. Returns when the rest are due, or undefined if none remain. */
  flush(now: Millis, send: (client: NodeId, message: Changes) => void): Millis | undefined {
    let next: Millis | undefined
    for (const watcher of this.watchers.values()) {
      const { client, writer, onlyCopies, dueAt } = watcher
      if (writer.length === 0) continue
      if (now < dueAt && writer.length < copiesBytesMax) {
        next = Math.min(next ?? dueAt, dueAt)
        continue
      }
      send(client, { type: 'changes', changes: writer.copy(), areSomeLost: false })
      writer.shrink(onlyCopies ? 2 * copiesBytesMax : idleBytes)
      if (onlyCopies) watcher.dueAt = now + copiesEveryMs
    }
    return next
  }

  /** Called when a client's mailbox had no room for its changes. */
  refused(client: NodeId): void {
    const watcher = this.watchers.get(client)
    if (watcher === undefined) return
    watcher.areSomeLost = true
    watcher.writer.shrink(idleBytes)
  }

  /** Notifies clients that have lost changes. If their mailboxes are still full, `refused` runs again. */
  reportLosses(send: (client: NodeId, message: Changes) => void): void {
    for (const watcher of this.watchers.values()) {
      if (!watcher.areSomeLost) continue
      watcher.areSomeLost = false
      send(watcher.client, { type: 'changes', changes: new Uint8Array(0), areSomeLost: true })
    }
  }
}
