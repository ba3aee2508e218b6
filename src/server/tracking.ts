// Tells clients which keys have changed: by keyspace notifications, and by CLIENT TRACKING, so that they can cache them.
//
// Invariant: after a connection has read a key, an invalidation of it follows every later write of other clients, whichever thread or
// server made it. The connection registers the key before the read, and the invalidation goes out after the reply. An event of
// the cluster comes when reads see its write (client/watch/follower.ts), so the next read is not stale. After a clear, and when
// events may be missing, clients are told to drop all.

import { RingspunError } from '../base/errors.js'
import type { Cluster } from '../client/api.js'
import type { PutResult } from '../client/bucket/results.js'
import { databaseBucket, databasesMax } from '../client/keys.js'
import { timeoutOf } from '../client/option-checks.js'
import type { BucketWatch, KeyEvent } from '../client/watch/bucket-watches.js'
import { eventsOf } from '../client/watch/messaging.js'
import { within } from '../runtime/threads/within.js'
import {
  type Arguments,
  type ByteBucket,
  type Command,
  type ServerTracking,
  type Session,
  type SessionTracking,
  type TrackingOptions,
  trackedKeysMax,
} from './commands/command.js'
import type { Reply } from './resp/reply.js'

/** Own writes of a connection with NOLOOP that may still come back as events. */
const ownWritesMax = 4_096
/** Readers of one key, beside twice the connections that track, before those that have gone are dropped. */
const readersMin = 16

/** Of one connection. */
class ClientTracking implements SessionTracking {
  readonly options: TrackingOptions
  caching: boolean | undefined
  private readonly ownStamps = new Set<number>()
  private readonly openWrites = new Set<Promise<unknown>>()

  constructor(options: TrackingOptions) {
    this.options = options
  }

  bucketFor(bucket: ByteBucket): ByteBucket {
    if (!this.options.skipsOwn) return bucket
    const noting = Object.create(bucket) as { -readonly [Name in keyof ByteBucket]: ByteBucket[Name] }
    const noted = <R>(written: Promise<R>): Promise<R> => this.noteWrite(written)
    noting.put = (...call) => noted(bucket.put(...call))
    noting.delete = (...call) => noted(bucket.delete(...call))
    noting.expire = (...call) => noted(bucket.expire(...call))
    noting.putMany = (...call) => noted(bucket.putMany(...call))
    return noting
  }

  private noteWrite<R>(written: Promise<R>): Promise<R> {
    const noted: Promise<unknown> = written.then(
      (result) => {
        for (const { stamp } of [result].flat() as unknown as PutResult<Uint8Array>[]) this.noteStamp(stamp)
        this.openWrites.delete(noted)
      },
      () => this.openWrites.delete(noted),
    )
    this.openWrites.add(noted)
    return written
  }

  private noteStamp(stamp: number): void {
    if (this.ownStamps.size >= ownWritesMax) this.ownStamps.clear()
    this.ownStamps.add(stamp)
  }

  unlessOwn(stamp: number, tell: () => void): void {
    const decide = () => {
      if (!this.ownStamps.has(stamp)) tell()
    }
    if (this.openWrites.size === 0) decide()
    else void Promise.all(this.openWrites).then(decide)
  }
}

/** Of all connections of a server. */
export class Tracking implements ServerTracking {
  private readonly cluster: Cluster
  private readonly sessions: ReadonlyMap<number, Session>
  private readonly tracked = new Set<Session>()
  /** Those of them that are told of keys which they have not read. */
  private readonly broadcasting = new Set<Session>()
  /** What they have not been told yet. */
  private readonly gathered = new Map<Session, Set<string>>()
  /** The numbers of the connections that have read a key, by bucket and key. */
  private readonly readers = new Map<string, Set<number>>()
  /** Connections in all sets of `readers`. */
  private readersCount = 0
  private watches: readonly BucketWatch[] = []
  private begun: Promise<void> | undefined

  constructor(cluster: Cluster, sessions: ReadonlyMap<number, Session>) {
    this.cluster = cluster
    this.sessions = sessions
  }

  get counts(): ServerTracking['counts'] {
    let prefixes = 0
    for (const { tracking } of this.broadcasting) prefixes += tracking?.options.broadcast?.length ?? 0
    return { clients: this.tracked.size, keys: this.readers.size, readers: this.readersCount, prefixes }
  }

  async start(session: Session, options: TrackingOptions): Promise<void> {
    if (this.begun === undefined) {
      const names = Array.from({ length: databasesMax }, (_, at) =>
        at === 0 ? 'default' : databaseBucket(at),
      )
      this.watches = names.map((bucket, at) => ({
        bucket,
        prefix: '',
        isBegun: false,
        // All watches hear of missing events, and one tells the clients.
        tell: (event) => (event.type !== 'missed' || at === 0) && this.heard(event),
      }))
      this.begun = beginWatches(this.cluster, this.watches)
    }
    this.tracked.add(session)
    if (options.broadcast === undefined) this.broadcasting.delete(session)
    else this.broadcasting.add(session)
    session.tracking = new ClientTracking(options)
    session.select(session.database)
    try {
      await this.begun
    } catch (failure) {
      this.stop(session)
      throw failure
    }
  }

  /** The connection stays a reader of its keys until they are written, or have many readers: then it is found gone. */
  stop(session: Session): void {
    if (session.tracking === undefined) return
    session.tracking = undefined
    session.select(session.database)
    this.tracked.delete(session)
    this.broadcasting.delete(session)
    if (this.tracked.size > 0) return
    this.forgetAll()
    eventsOf(this.cluster).unwatch(this.watches)
    this.begun = undefined
  }

  noteRead(session: Session, tracking: SessionTracking, command: Command, args: Arguments): void {
    const { broadcast, opts } = tracking.options
    const { caching } = tracking
    if (broadcast !== undefined || command.keys === undefined || command.bucketAt !== undefined) return
    if (!command.flags.includes('readonly')) return
    if ((opts === 'in' && caching !== true) || (opts === 'out' && caching === false)) return
    const [first, end, step] = command.keys
    const last = end < 0 ? args.length + end : end
    for (let at = first; at <= last; at += step) {
      const name = `${session.bucket.name}\0${(args[at] as Buffer).toString('latin1')}`
      const readers = this.readers.get(name)
      if (readers?.has(session.id) === true) continue
      this.readersCount++
      if (readers === undefined) this.remember(name, session.id)
      else {
        readers.add(session.id)
        if (readers.size > readersMin + 2 * this.tracked.size) this.dropGone(readers)
      }
    }
  }

  /** A key that is often read and never written would otherwise gather all connections that have ever read it. */
  private dropGone(readers: Set<number>): void {
    for (const reader of readers) {
      if (this.sessions.get(reader)?.tracking !== undefined) continue
      readers.delete(reader)
      this.readersCount--
    }
  }

  private remember(name: string, reader: number): void {
    this.readers.set(name, new Set([reader]))
    if (this.readers.size <= trackedKeysMax) return
    for (const [oldest, readers] of this.readers) {
      this.forget(oldest, readers)
      this.tellReaders(readers, oldest.slice(oldest.indexOf('\0') + 1), 0)
      return
    }
  }

  private heard(event: KeyEvent): void {
    if (event.type === 'clear' || event.type === 'missed') {
      if (event.type === 'missed' && event.reason === 'begun') return
      this.forgetAll()
      for (const session of this.tracked) this.invalidate(session, undefined)
      return
    }
    const { bucket, key } = event
    // An expiry is no write of the connection.
    const stamp = event.type === 'expire' ? 0 : event.stamp
    const name = `${bucket}\0${key}`
    const readers = this.readers.get(name)
    if (readers !== undefined) {
      this.forget(name, readers)
      this.tellReaders(readers, key, stamp)
    }
    for (const session of this.broadcasting)
      if (session.tracking?.options.broadcast?.some((prefix) => key.startsWith(prefix)))
        this.tellUnlessOwn(session, key, stamp)
  }

  private forget(name: string, readers: ReadonlySet<number>): void {
    this.readers.delete(name)
    this.readersCount -= readers.size
  }

  private forgetAll(): void {
    this.readers.clear()
    this.readersCount = 0
  }

  private tellReaders(readers: ReadonlySet<number>, key: string, stamp: number): void {
    for (const reader of readers) {
      const session = this.sessions.get(reader)
      if (session?.tracking?.options.broadcast === undefined) this.tellUnlessOwn(session, key, stamp)
    }
  }

  private tellUnlessOwn(session: Session | undefined, key: string, stamp: number): void {
    const tracking = session?.tracking
    if (session === undefined || tracking === undefined) return
    const tell = () => {
      if (tracking.options.broadcast === undefined) this.invalidate(session, [key])
      else this.gather(session, key)
    }
    if (tracking.options.skipsOwn) tracking.unlessOwn(stamp, tell)
    else tell()
  }

  /** Keys that are written together are told together. */
  private gather(session: Session, key: string): void {
    const keys = this.gathered.get(session)
    if (keys !== undefined) {
      keys.add(key)
      return
    }
    if (this.gathered.size === 0) {
      setImmediate(() => {
        for (const [each, its] of this.gathered) this.invalidate(each, [...its])
        this.gathered.clear()
      })
    }
    this.gathered.set(session, new Set([key]))
  }

  /** `names`: undefined for all keys. */
  private invalidate(session: Session, names: readonly string[] | undefined): void {
    const redirect = session.tracking?.options.redirect ?? 0
    const target = redirect === 0 ? session : this.sessions.get(redirect)
    if (target === undefined || target.closing) {
      if (session.protocol === 3) session.push({ type: 'push', items: ['tracking-redir-broken', redirect] })
      return
    }
    const keys: Reply = names === undefined ? null : names.map((name) => Buffer.from(name, 'latin1'))
    if (target.protocol === 3) target.push({ type: 'push', items: ['invalidate', keys] })
    else if (redirect !== 0 && target.subscriptions !== undefined)
      target.push({ type: 'push', items: ['message', '__redis__:invalidate', keys] })
  }
}

// Keyspace notifications: messages about changed keys, on channels that Redis names. CONFIG SET notify-keyspace-events switches them on for
// the subscribers of this server's thread.

/** Kinds of events that `A` stands for. This server has those of strings, of all types, and of expired keys. */
const allKinds = 'g$lshzxetd'
const otherFlags = 'KEmn'

const names = {
  put: { flag: '$', name: 'set' },
  delete: { flag: 'g', name: 'del' },
  expire: { flag: 'x', name: 'expired' },
} as const

export class KeyspaceNotifications {
  private readonly cluster: Cluster
  private readonly watches: readonly BucketWatch[]
  private flags_ = ''
  private isWatching = false

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.watches = Array.from({ length: databasesMax }, (_, database) => ({
      bucket: database === 0 ? 'default' : databaseBucket(database),
      prefix: '',
      isBegun: false,
      tell: (event) => this.heard(database, event),
    }))
  }

  /** As Redis writes them. */
  get flags(): string {
    return this.flags_
  }

  /** False for a flag that Redis does not know. Resolves when events are told. */
  async set(text: string): Promise<boolean> {
    const wanted = new Set(text.replace('A', allKinds))
    if ([...wanted].some((flag) => !allKinds.includes(flag) && !otherFlags.includes(flag))) return false
    const kinds = [...allKinds].filter((flag) => wanted.has(flag)).join('')
    const others = [...otherFlags].filter((flag) => wanted.has(flag)).join('')
    this.flags_ = `${kinds === allKinds ? 'A' : kinds}${others}`
    const isWanted = /[KE]/.test(others) && kinds !== ''
    if (isWanted !== this.isWatching) {
      this.isWatching = isWanted
      if (isWanted) await beginWatches(this.cluster, this.watches).catch((failure) => this.giveUp(failure))
      else eventsOf(this.cluster).unwatch(this.watches)
    }
    return true
  }

  private giveUp(failure: unknown): never {
    void this.set('')
    throw failure
  }

  private heard(database: number, event: KeyEvent): void {
    if (event.type === 'clear' || event.type === 'missed') return
    const { flag, name } = names[event.type]
    const { flags_: flags } = this
    if (!flags.includes(flag) && !flags.includes('A')) return
    const events = eventsOf(this.cluster)
    const key = Buffer.from(event.key, 'latin1')
    if (flags.includes('K')) events.deliver(`__keyspace@${database}__:${event.key}`, Buffer.from(name))
    if (flags.includes('E')) events.deliver(`__keyevent@${database}__:${name}`, key)
  }
}

// Begins the watches of a command, which is answered in time even while a node is silent.

/** Resolves when all nodes tell of changes. After a failure the caller ends the watches. */
async function beginWatches(cluster: Cluster, watches: readonly BucketWatch[]): Promise<void> {
  const reason = 'a node is not responding, so its changes would be missed'
  await within(eventsOf(cluster).watch(watches), {
    ms: timeoutOf({}),
    late: () => new RingspunError('unavailable', reason),
  })
}
