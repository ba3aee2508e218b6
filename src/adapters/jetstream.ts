// The `ringspun/jetstream` entry point, which uses NATS JetStream as the home for replicating buckets between
// hosts. It is the only adapter that imports its library at run time.
//
// The home NAME is the stream `NAME-0`. It has one subject per key (`NAME.0.k.KEY`), one per host for
// heartbeats (`NAME.0.h.HOST`), and one for the home's descriptor (`NAME.0.m`). 0 is the part number, and a
// home has only one part. Published messages use the subject `NAME.messages`.

import { Buffer } from 'node:buffer'
import type { StreamConfig } from '@nats-io/jetstream'
import { RingspunError, withRemedy } from '../base/errors.js'
import { sleep } from '../base/retry.js'
import type { Millis } from '../base/units.js'
import {
  callable,
  checkOptions,
  integer,
  nonEmptyString,
  onUse,
  type Shape,
  satisfying,
  shortName,
} from '../client/arguments/option-checks.js'
import type {
  Home,
  HomeEntry,
  HomeKey,
  HomeNews,
  HomeUsage,
  HomeWatch,
  Revision,
} from '../replication/home.js'
import type { HomeSettings } from '../replication/home-settings.js'
import { now, threadClock } from '../runtime/threads/clock.js'
import { hedge } from './jetstream-home/hedge.js'
import { Link, type Server, type Session } from './jetstream-home/link.js'
import { NatsMessages } from './jetstream-home/messages.js'
import { entryOf, type Headers, headersFrom } from './jetstream-home/publisher.js'
import { recountsOnPurge, refuseOldServer, warnOfOldServer } from './jetstream-home/server-warning.js'
import {
  isOutOfSpace,
  isRevisionConflict,
  type NatsConnection,
  type NewStream,
  notEnabled,
  prepareStream,
  StreamMissing,
} from './jetstream-home/stream.js'
import { type StreamMessage, StreamWatch } from './jetstream-home/stream-watch.js'
import { checkPeerVersion } from './peer-versions.js'

export type { NatsConnection }

/** Options for `jetstream`. */
export interface JetstreamOptions extends Omit<HomeSettings, 'home'> {
  /**
   * The application's name: 1 to 32 of the characters A-Z a-z 0-9 _ -. Hosts with the same name and servers
   * share their buckets.
   */
  readonly name: string
  /**
   * Opens a NATS connection, for example with `connect` from `@nats-io/transport-node`. It is called again if
   * the connection closes. The cluster closes the connection when it shuts down.
   */
  readonly connect: () => NatsConnection | Promise<NatsConnection>
  /**
   * The JetStream domain that stores the stream. Set it if this host connects to a server in another domain,
   * such as a leaf node.
   * @defaultValue the domain of the connected server
   */
  readonly domain?: string | undefined
  /**
   * The number of NATS servers that store each entry, from 1 to 5. It applies when the stream is created.
   * Use at least 3 in production.
   * @defaultValue 3, or 1 if the server is not part of a NATS cluster
   */
  readonly replicas?: number | undefined
  /**
   * The size limit of the stream in bytes, which some NATS accounts require. It applies when the stream is
   * created.
   * @defaultValue no limit
   */
  readonly maxBytes?: number | undefined
}

/** `name` is restricted because it becomes part of every subject. */
const shape: Shape<JetstreamOptions> = {
  name: shortName,
  host: nonEmptyString('a non-empty string'),
  connect: callable('a function that opens a connection to NATS'),
  domain: satisfying(
    'a name without whitespace, dots or wildcards',
    (name) => typeof name === 'string' && /^[^\s.*>]+$/.test(name),
  ),
  replicas: integer(1, 5),
  maxBytes: integer(1, Number.MAX_SAFE_INTEGER),
  join: onUse,
  create: onUse,
  forgetAfterMs: onUse,
  hostAwayMs: onUse,
  closeTimeoutMs: onUse,
}

/**
 * Creates the `home` option for `Cluster.open`, which replicates buckets through NATS JetStream.
 * @example
 * const home = jetstream({ name: 'shop', connect: () => connect({ servers }) })
 * const cluster = await Cluster.open({ dir: './data', home })
 */
export function jetstream(options: JetstreamOptions): HomeSettings {
  checkPeerVersion('@nats-io/jetstream')
  checkOptions(options, shape, 'jetstream')
  for (const needed of ['name', 'connect'] as const) shape[needed](needed, options[needed])
  const { connect, domain, replicas, maxBytes, ...settings } = options
  return {
    ...settings,
    home: new JetstreamHome(options.name, options.host, { connect, domain }, { replicas, maxBytes }),
  }
}

const responseMsMax: Millis = 5_000
/** An allowance for the headers of `put`, which NATS counts toward the message size. */
const headerBytesMax = 512
/** A smaller message has too little room beside an object's version clock. */
const messageBytesMin = 16 * 1024
/** The descriptor normally exists after one attempt, or after two if another host has just written it. */
const joinTriesMax = 5
const joinPollMs: Millis = 100
/** The home counts as full for this long after a refusal. A host retries its heartbeat more often. */
const fullMs: Millis = 3_000

class JetstreamHome implements Home {
  entryBytesMax = 0
  replicas: number | undefined
  hasSlowPurges = false
  readonly messages: NatsMessages
  private readonly stream: string
  /** The common prefix of all subjects. */
  private readonly prefix: string
  /** The descriptor of the home that this host belongs to. */
  private text: string | undefined
  /** False while this host is joining with `create: false`, and so has no descriptor to store. */
  private mayCreate = true
  /** The headers for puts. Undefined until a message has been read, which `join` usually does. */
  private headers: Headers | undefined
  /** When the stream was created, according to its server. */
  private createdAt: string | undefined
  /** The server version that `checkAtomicPuts` last accepted. */
  private atomicVersion: string | undefined
  private fullUntil: Millis = 0
  private readonly link: Link
  private readonly watches = new Set<StreamWatch>()

  constructor(
    name: string,
    private readonly host: string | undefined,
    server: Server,
    settings: NewStream,
  ) {
    this.stream = `${name}-0`
    this.prefix = `${name}.0.`
    this.messages = new NatsMessages(`${name}.messages`)
    this.link = new Link(server, this.messages, async (session) => {
      const subjects = `${this.prefix}>`
      const newStream = this.mayCreate ? settings : undefined
      const { config, created } = await prepareStream(session.manager, this.stream, subjects, newStream)
      this.learnLimits(session.connection, config)
      if (this.createdAt !== undefined && this.createdAt !== created) this.link.changes++
      this.createdAt = created
      // Restore the descriptor in case the stream was deleted, before a new host turns it into a different
      // home.
      if (this.text !== undefined) await this.store(session, `${this.prefix}m`, Buffer.from(this.text), 0)
    })
  }

  async join(proposed: string, patienceMs: Millis = 0): Promise<string> {
    this.link.reopen()
    this.mayCreate = Number.isFinite(patienceMs)
    const subject = `${this.prefix}m`
    for (let tries = 0; tries < joinTriesMax; tries++) {
      const found = await this.lastWithin(tries === 0 ? patienceMs : 0, subject)
      if (found !== undefined) {
        const text = Buffer.from(found.bytes).toString()
        // Only a new host waits. Any other host refuses a different home, and must never restore that one.
        if (patienceMs > 0 || text === proposed) this.text = text
        return text
      }
      if ((await this.publish(subject, Buffer.from(proposed), 0)) === 'changed') continue
      this.text = proposed
      return proposed
    }
    throw new Error(`JetStream has no descriptor for the home ${this.stream}, and does not accept a new one`)
  }

  put(
    key: HomeKey,
    bytes: Uint8Array,
    expected: Revision,
    lastExpiry?: Millis,
  ): Promise<Revision | 'changed'> {
    const subject = `${this.prefix}k.${key}`
    const { headers } = this
    if (headers === undefined) return this.publish(subject, bytes, expected)
    return this.call(({ puts }) => puts.send(subject, bytes, headers, expected, lastExpiry))
  }

  checkAtomicPuts(): void {
    const version = this.link.serverVersion
    if (version === undefined) throw new Error('this host has no connection to its home in NATS')
    if (version !== this.atomicVersion) refuseOldServer(version)
    this.atomicVersion = version
  }

  get(key: HomeKey): Promise<HomeEntry | undefined> {
    return this.last(`${this.prefix}k.${key}`)
  }

  async watch(
    after: Revision,
    deliver: (news: HomeNews) => void | Promise<void>,
    interrupted: () => void = () => {},
  ): Promise<HomeWatch> {
    const deliverMessage = (message: StreamMessage) => {
      const news = this.newsOf(message)
      return news && deliver(news)
    }
    const watch = new StreamWatch(this.link, this.stream, after, deliverMessage, interrupted)
    this.watches.add(watch)
    const close = () => {
      this.watches.delete(watch)
      watch.close()
    }
    try {
      await watch.begin()
    } catch (error) {
      close()
      throw error
    }
    return { isAtEnd: watch.isAtEnd, close }
  }

  async forget(key: HomeKey, revision: Revision): Promise<void> {
    const filter = `${this.prefix}k.${key}`
    await this.call(({ manager }) => manager.streams.purge(this.stream, { filter, seq: revision + 1 }))
  }

  beat(text: string, expected: Revision, host = this.host): Promise<Revision | 'changed'> {
    return this.call(async (session) => {
      const result = await this.store(session, `${this.prefix}h.${host}`, Buffer.from(text), expected)
      // The stream may have been deleted, and recreated by another host.
      if (result === 'changed') this.link.recheck(session)
      return result
    })
  }

  async usage(): Promise<HomeUsage> {
    const { manager } = await this.link.session()
    const { config, state, ts } = await manager.streams.info(this.stream)
    this.replicas = config.num_replicas
    const at = ts === undefined ? undefined : Date.parse(ts)
    return { bytes: state.bytes, entries: state.messages, isFull: now() < this.fullUntil, at }
  }

  async close(): Promise<void> {
    for (const watch of this.watches) watch.close()
    await this.link.close()
  }

  private learnLimits({ info }: NatsConnection, { max_msg_size, num_replicas }: StreamConfig): void {
    this.replicas = num_replicas
    if (info === undefined) return
    warnOfOldServer(info.version)
    this.hasSlowPurges = recountsOnPurge(info.version)
    const messageBytesMax = max_msg_size > 0 ? Math.min(max_msg_size, info.max_payload) : info.max_payload
    if (messageBytesMax < messageBytesMin) {
      const setting =
        messageBytesMax === info.max_payload
          ? "the NATS server's max_payload"
          : `the max_msg_size of the stream ${this.stream}`
      const reason = `${setting} is ${messageBytesMax} bytes, but a home needs at least ${messageBytesMin}`
      throw withRemedy(new RingspunError('home-invalid', reason, { stream: this.stream }), `raise ${setting}`)
    }
    this.entryBytesMax = messageBytesMax - headerBytesMax
  }

  private publish(subject: string, bytes: Uint8Array, expected: Revision): Promise<Revision | 'changed'> {
    return this.call((session) => this.store(session, subject, bytes, expected))
  }

  private async store(
    { client }: Session,
    subject: string,
    bytes: Uint8Array,
    expected: Revision,
  ): Promise<Revision | 'changed'> {
    const expect = { streamName: this.stream, lastSubjectSequence: expected }
    try {
      return (await client.publish(subject, bytes, { expect, timeout: responseMsMax })).seq
    } catch (error) {
      if (isRevisionConflict(error)) return 'changed'
      throw error
    }
  }

  /** Polls for the subject's last message for up to `ms`, counted from the server's first response. */
  private async lastWithin(ms: Millis, subject: string): Promise<HomeEntry | undefined> {
    const poll = () =>
      this.last(subject).catch((error: unknown) => {
        if (error instanceof StreamMissing) return undefined
        throw error
      })
    let found = await hedge(poll)
    for (const until = now() + ms; found === undefined && now() < until; found = await poll())
      await sleep(threadClock, joinPollMs)
    return found
  }

  private async last(subject: string): Promise<HomeEntry | undefined> {
    const query = { last_by_subj: subject }
    const found = await this.call(({ manager }) => manager.streams.getMessage(this.stream, query))
    if (found === null) return undefined
    const entry = entryOf(found.seq, found.data, found.header)
    this.headers ??= headersFrom(found.header, this.stream)
    return entry
  }

  private async call<R>(work: (session: Session) => Promise<R>): Promise<R> {
    const session = await this.link.session()
    try {
      return await work(session)
    } catch (error) {
      if (isOutOfSpace(error)) {
        this.fullUntil = now() + fullMs
        const reason = `the stream ${this.stream} is full (${(error as Error).message}): raise its limit in NATS, or wait until expired keys are purged`
        throw new Error(reason, { cause: error })
      }
      // This recreates the stream if it was deleted.
      this.link.recheck(session)
      if ((error as Error).message !== notEnabled) throw error
      const reason = `no server responds for the stream ${this.stream}: it has no leader, or JetStream is not enabled`
      throw new Error(reason, { cause: error })
    }
  }

  /** Converts a stream message. Returns undefined for the home's descriptor and other programs' messages. */
  private newsOf({ subject, entry, at, pending }: StreamMessage): HomeNews | undefined {
    const { prefix } = this
    const { bytes, revision } = entry
    const id = subject.slice(prefix.length + 2)
    if (subject.startsWith('k.', prefix.length)) return { type: 'entry', key: id, entry, pending }
    if (subject.startsWith('h.', prefix.length))
      return { type: 'beat', host: id, text: Buffer.from(bytes).toString(), revision, at, pending }
    return undefined
  }
}
