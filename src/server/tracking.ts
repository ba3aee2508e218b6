// Notifies clients of changed keys, through keyspace notifications and through CLIENT TRACKING for
// client-side caching.
//
// Invariant: once a connection has read a key, a later write by another client causes an invalidation,
// whichever thread or server made the write. The key is registered before the read, and the invalidation is
// sent after the reply. The cluster emits an event only once reads can see the write
// (client/watch/follower.ts), so the next read is not stale. After a clear, or if events may have been
// missed, all keys are invalidated.

import { RingspunError } from '../base/errors.js'
import type { Cluster } from '../client/api/api.js'
import { databaseBucket, databasesMax } from '../client/arguments/keys.js'
import type { PutResult } from '../client/bucket/results.js'
import type { BucketWatch, KeyEvent } from '../client/watch/bucket-watches.js'
import { eventsOf } from '../client/watch/messaging.js'
import { wall } from '../runtime/threads/clock.js'
import { within } from '../runtime/threads/within.js'
import { keyRange } from './commands/arguments.js'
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

/** How many of its own writes a NOLOOP connection remembers, in order to recognize their events. */
const ownWritesMax = 4_096
/** A key's stale readers are pruned once its readers exceed twice the tracking connections by this many. */
const readersMin = 16

/** The tracking state of one connection. */
class ClientTracking implements SessionTracking {
  caching: boolean | undefined
  private readonly ownTimestamps = new Set<number>()
  private readonly openWrites = new Set<Promise<unknown>>()

  constructor(readonly options: TrackingOptions) {}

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
        for (const { stamp } of [result].flat() as unknown as PutResult<Uint8Array>[])
          this.noteTimestamp(stamp)
        this.openWrites.delete(noted)
      },
      () => this.openWrites.delete(noted),
    )
    this.openWrites.add(noted)
    return written
  }

  private noteTimestamp(stamp: number): void {
    if (this.ownTimestamps.size >= ownWritesMax) this.ownTimestamps.clear()
    this.ownTimestamps.add(stamp)
  }

  unlessOwn(stamp: number, notify: () => void): void {
    const decide = () => {
      if (!this.ownTimestamps.has(stamp)) notify()
    }
    if (this.openWrites.size === 0) decide()
    else void Promise.all(this.openWrites).then(decide)
  }
}

/** The tracking state of all connections of a server. */
export class Tracking implements ServerTracking {
  private readonly tracked = new Set<Session>()
  /** The tracking sessions in BCAST mode, which are also notified of keys that they have not read. */
  private readonly broadcasting = new Set<Session>()
  /** The invalidations that have not yet been sent to each BCAST session. */
  private readonly gathered = new Map<Session, Set<string>>()
  /** The IDs of the connections that have read each key, indexed by bucket and key. */
  private readonly readers = new Map<string, Set<number>>()
  /** The total size of all sets in `readers`. */
  private readersCount = 0
  private watches: readonly BucketWatch[] = []
  private started: Promise<void> | undefined

  constructor(
    private readonly cluster: Cluster,
    private readonly sessions: ReadonlyMap<number, Session>,
  ) {}

  get counts(): ServerTracking['counts'] {
    let prefixes = 0
    for (const { tracking } of this.broadcasting) prefixes += tracking?.options.broadcast?.length ?? 0
    return { clients: this.tracked.size, keys: this.readers.size, readers: this.readersCount, prefixes }
  }

  async start(session: Session, options: TrackingOptions): Promise<void> {
    if (this.started === undefined) {
      // Every watch reports missed events, so only the first one passes that on.
      this.watches = databaseWatches(
        (at, event) => (event.type !== 'missed' || at === 0) && this.onEvent(event),
      )
      this.started = startWatches(this.cluster, this.watches)
    }
    this.tracked.add(session)
    if (options.broadcast === undefined) this.broadcasting.delete(session)
    else this.broadcasting.add(session)
    session.tracking = new ClientTracking(options)
    session.select(session.database)
    try {
      await this.started
    } catch (failure) {
      this.stop(session)
      throw failure
    }
  }

  /**
   * Stops tracking for a connection. It is removed from a key's readers lazily, when the key is written or
   * has too many readers.
   */
  stop(session: Session): void {
    if (session.tracking === undefined) return
    session.tracking = undefined
    session.select(session.database)
    this.tracked.delete(session)
    this.broadcasting.delete(session)
    if (this.tracked.size > 0) return
    this.forgetAll()
    eventsOf(this.cluster).unwatch(this.watches)
    this.started = undefined
  }

  noteRead(session: Session, tracking: SessionTracking, command: Command, args: Arguments): void {
    const { broadcast, opts } = tracking.options
    const { caching } = tracking
    if (broadcast !== undefined || command.bucketAt !== undefined) return
    if (!command.flags.includes('readonly')) return
    if ((opts === 'in' && caching !== true) || (opts === 'out' && caching === false)) return
    const [first, last, step] = keyRange(command, args)
    for (let at = first; at <= last; at += step) {
      const name = `${session.bucket.name}\0${(args[at] as Buffer).toString('latin1')}`
      const readers = this.readers.get(name)
      if (readers?.has(session.id) === true) continue
      if (session.frozenAt !== undefined) this.invalidateIfExpired(session.bucket, args[at] as Buffer)
      this.readersCount++
      if (readers === undefined) this.remember(name, session.id)
      else {
        readers.add(session.id)
        if (readers.size > readersMin + 2 * this.tracked.size) this.pruneReaders(readers)
      }
    }
  }

  /** A transaction can read a value whose expiry event has passed, and no other event would follow. */
  private invalidateIfExpired(bucket: ByteBucket, key: Buffer): void {
    const invalidate = () => this.invalidateReaders(bucket.name, key.toString('latin1'), 0)
    bucket
      .get(key)
      .then(({ expiresAt }) => expiresAt !== 0 && expiresAt <= wall() && invalidate(), invalidate)
  }

  /**
   * Prunes readers that are no longer tracking. Otherwise, a key that is often read but never written would
   * accumulate every connection that ever read it.
   */
  private pruneReaders(readers: Set<number>): void {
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
      this.notifyReaders(readers, oldest.slice(oldest.indexOf('\0') + 1), 0)
      return
    }
  }

  private onEvent(event: KeyEvent): void {
    if (event.type === 'clear' || event.type === 'missed') {
      if (event.type === 'missed' && event.reason === 'begun') return
      this.forgetAll()
      for (const session of this.tracked) this.invalidate(session, undefined)
      return
    }
    const { bucket, key } = event
    // An expiry never counts as the connection's own write.
    const stamp = event.type === 'expire' ? 0 : event.stamp
    this.invalidateReaders(bucket, key, stamp)
    for (const session of this.broadcasting)
      if (session.tracking?.options.broadcast?.some((prefix) => key.startsWith(prefix)))
        this.notifyUnlessOwn(session, key, stamp)
  }

  private invalidateReaders(bucket: string, key: string, stamp: number): void {
    const name = `${bucket}\0${key}`
    const readers = this.readers.get(name)
    if (readers === undefined) return
    this.forget(name, readers)
    this.notifyReaders(readers, key, stamp)
  }

  private forget(name: string, readers: ReadonlySet<number>): void {
    this.readers.delete(name)
    this.readersCount -= readers.size
  }

  private forgetAll(): void {
    this.readers.clear()
    this.readersCount = 0
  }

  private notifyReaders(readers: ReadonlySet<number>, key: string, stamp: number): void {
    for (const reader of readers) {
      const session = this.sessions.get(reader)
      if (session?.tracking?.options.broadcast === undefined) this.notifyUnlessOwn(session, key, stamp)
    }
  }

  private notifyUnlessOwn(session: Session | undefined, key: string, stamp: number): void {
    const tracking = session?.tracking
    if (session === undefined || tracking === undefined) return
    const notify = () => {
      if (tracking.options.broadcast === undefined) this.invalidate(session, [key])
      else this.gather(session, key)
    }
    if (tracking.options.skipsOwn) tracking.unlessOwn(stamp, notify)
    else notify()
  }

  /** Batches invalidations, so that keys written together are reported in one message. */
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

  /** Sends an invalidation for these keys, or for all keys if `names` is undefined. */
  private invalidate(session: Session, names: readonly string[] | undefined): void {
    const redirect = session.tracking?.options.redirect ?? 0
    const target = redirect === 0 ? session : this.sessions.get(redirect)
    if (target === undefined || target.closing) {
      if (session.tracking !== undefined) session.tracking.isRedirectBroken = true
      if (session.protocol === 3) session.push({ type: 'push', items: ['tracking-redir-broken', redirect] })
      return
    }
    const keys: Reply = names === undefined ? null : names.map((name) => Buffer.from(name, 'latin1'))
    if (target.protocol === 3) target.push({ type: 'push', items: ['invalidate', keys] })
    else if (redirect !== 0 && target.subscriptions !== undefined)
      target.push({ type: 'push', items: ['message', '__redis__:invalidate', keys] })
  }
}

// Keyspace notifications: messages about changed keys, on the channels that Redis defines. CONFIG SET
// notify-keyspace-events enables them for the subscribers in this server's thread.

/** The event classes that `A` stands for. This server emits only string, generic and expired events. */
const allKinds = 'g$lshzxetd'
const otherFlags = 'KEmn'

const names = {
  put: { flag: '$', name: 'set' },
  delete: { flag: 'g', name: 'del' },
  expire: { flag: 'x', name: 'expired' },
} as const

export class KeyspaceNotifications {
  private readonly watches: readonly BucketWatch[]
  /** The flags, formatted as Redis would. */
  flags = ''
  private isWatching = false

  constructor(private readonly cluster: Cluster) {
    this.watches = databaseWatches((database, event) => this.onEvent(database, event))
  }

  /** Sets the flags, and resolves once event delivery starts. Returns false for a flag unknown to Redis. */
  async set(text: string): Promise<boolean> {
    const wanted = new Set(text.replace('A', allKinds))
    if ([...wanted].some((flag) => !allKinds.includes(flag) && !otherFlags.includes(flag))) return false
    const kinds = [...allKinds].filter((flag) => wanted.has(flag)).join('')
    const others = [...otherFlags].filter((flag) => wanted.has(flag)).join('')
    this.flags = `${kinds === allKinds ? 'A' : kinds}${others}`
    const isWanted = /[KE]/.test(others) && kinds !== ''
    if (isWanted !== this.isWatching) {
      this.isWatching = isWanted
      if (isWanted) await startWatches(this.cluster, this.watches).catch((failure) => this.giveUp(failure))
      else eventsOf(this.cluster).unwatch(this.watches)
    }
    return true
  }

  private giveUp(failure: unknown): never {
    void this.set('')
    throw failure
  }

  private onEvent(database: number, event: KeyEvent): void {
    if (event.type === 'clear' || event.type === 'missed') return
    const { flag, name } = names[event.type]
    const { flags } = this
    if (!flags.includes(flag) && !flags.includes('A')) return
    const events = eventsOf(this.cluster)
    const key = Buffer.from(event.key, 'latin1')
    if (flags.includes('K')) events.deliver(`__keyspace@${database}__:${event.key}`, Buffer.from(name))
    if (flags.includes('E')) events.deliver(`__keyevent@${database}__:${name}`, key)
  }
}

function databaseWatches(emit: (database: number, event: KeyEvent) => void): BucketWatch[] {
  return Array.from({ length: databasesMax }, (_, database) => ({
    bucket: database === 0 ? 'default' : databaseBucket(database),
    prefix: '',
    isActive: false,
    emit: (event) => emit(database, event),
  }))
}

// Starting watches has a timeout, so that the command gets a reply even while a node is unresponsive.

/** Resolves once all nodes are reporting changes. After a failure, the caller must remove the watches. */
async function startWatches(cluster: Cluster, watches: readonly BucketWatch[]): Promise<void> {
  const reason = 'a node is not responding, so its changes would be missed'
  await within(eventsOf(cluster).watch(watches), {
    ms: cluster.options.timeout,
    late: () => new RingspunError('unavailable', reason),
  })
}
