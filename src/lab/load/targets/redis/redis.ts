// A connection to a Redis protocol server or a Redis Cluster, using GET, SET, DEL and SCAN. On a ringspun
// server, a workload that needs siblings uses RS.GET and RS.PUT with contexts.
//
// Invariant: only keys that start with the run's prefix are touched, unless a command template names others.

import type { Millis } from '../../../../base/units.js'
import type { BucketProperties } from '../../../../client/api/api.js'
import type { Pipe, Receiver } from '../../../../redis-client/pipe.js'
import type { Reply } from '../../../../redis-client/reply-reader.js'
import type { Word } from '../../../../redis-client/request-writer.js'
import { openRouter, type Router } from '../../../../redis-client/router.js'
import type { MeasuredBucket } from '../../report.js'
import type { Command } from '../../workload.js'
import {
  type Change,
  type Connection,
  type Found,
  type Guarantees,
  guaranteesOf,
  type RedisTargetAddress,
  type Scanned,
} from '../connection.js'
import { deleteByPrefix, scanPage, WrittenKeys } from './cleanup.js'
import { ConditionalUpdates } from './conditional-update.js'

const none: Found = { values: [] }

/** The bucket for workloads that need siblings. Its other properties are the server's defaults. */
const siblingsBucket = 'load:siblings'

/** Any server other than ringspun must behave like a single Redis. */
const redisGuarantees: Guarantees = {
  consistency: 'linearizable',
  keepsSiblings: false,
  clockToleranceMs: 0,
  evicts: true,
  settleMs: 1_000,
}

export async function connectToRedis(
  { server: address, prefix, isRingspun, canScan }: RedisTargetAddress,
  bucket: Partial<BucketProperties>,
): Promise<Connection> {
  const router = await openRouter(address)
  try {
    if (!isRingspun)
      return new RedisConnection(router, prefix, undefined, canScan ? undefined : new WrittenKeys(['DEL']))
    const [pipe] = (await router.primaries()) as [Pipe]
    // A database in the URL wins over the bucket that the workload prefers.
    if (bucket.conflicts === 'siblings' && address.database === 0) {
      const reply = await pipe.send(['RS.BUCKET', siblingsBucket, 'CONFLICTS', 'siblings'])
      // The protocol cannot list the keys of this bucket.
      const written = new WrittenKeys(['RS.DEL', siblingsBucket])
      return new SiblingsConnection(
        router,
        prefix,
        { name: siblingsBucket, properties: propertiesIn(reply) },
        written,
      )
    }
    const name = address.database === 0 ? 'default' : `@${address.database}`
    const properties = propertiesIn(await pipe.send(['RS.BUCKET', name]))
    return new RedisConnection(router, prefix, { name, properties })
  } catch (error) {
    router.close()
    throw error
  }
}

/** Interprets the reply to RS.BUCKET, in which names and values alternate. */
function propertiesIn(reply: Reply): MeasuredBucket {
  const words = (reply as readonly Reply[]).map(String)
  const field = (name: string) => words[words.indexOf(name) + 1]
  return {
    conflicts: field('conflicts') as BucketProperties['conflicts'],
    n: Number(field('n')),
    r: Number(field('r')),
    w: Number(field('w')),
    dw: Number(field('dw')),
    durability: field('durability') as BucketProperties['durability'],
    ...(words.includes('exact') && { exact: true }),
  }
}

/** Converts the reply to a GET or an RS.GET. */
class ReadReceiver implements Receiver<Reply> {
  constructor(private readonly receiver: Receiver<Found>) {}

  resolve(reply: Reply): void {
    if (ArrayBuffer.isView(reply)) this.receiver.resolve({ values: [reply] })
    else if (reply === null) this.receiver.resolve(none)
    else if (Array.isArray(reply) && reply.every(Buffer.isBuffer))
      this.receiver.resolve({ values: reply.slice(1), context: reply[0]?.toString() })
    // Any other reply is passed on as a value, so that verification rejects it.
    else this.receiver.resolve({ values: [Buffer.from(String(reply))] })
  }

  reject(error: unknown): void {
    this.receiver.reject(error)
  }
}

class RedisConnection implements Connection {
  readonly stores = true
  readonly guarantees: Guarantees
  readonly properties: MeasuredBucket | undefined
  private readonly updates: ConditionalUpdates
  private readonly cursors = new Map<Pipe, string>()
  private scans = 0

  constructor(
    protected readonly router: Router,
    protected readonly prefix: string,
    /** Undefined unless the server is ringspun. */
    bucket: { readonly name: string; readonly properties: MeasuredBucket } | undefined,
    /** Undefined if cleanup can find the keys with SCAN. */
    protected readonly written?: WrittenKeys,
  ) {
    this.properties = bucket?.properties
    this.guarantees = bucket === undefined ? redisGuarantees : guaranteesOf(bucket.properties)
    this.updates = new ConditionalUpdates(router, bucket?.name)
  }

  get(key: string, receiver: Receiver<Found>): void {
    const name: Word = [this.prefix, key]
    this.router.request(name, ['GET', name], new ReadReceiver(receiver))
  }

  put(
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    _context: string | undefined,
    receiver: Receiver<unknown>,
  ): void {
    const name: Word = [this.prefix, key]
    this.written?.add(key)
    const words =
      ttl === undefined ? ['SET', name, value] : ['SET', name, value, 'PX', String(Math.ceil(ttl))]
    this.router.request(name, words, receiver)
  }

  delete(key: string, receiver: Receiver<unknown>): void {
    const name: Word = [this.prefix, key]
    this.router.request(name, ['DEL', name], receiver)
  }

  update(key: string, change: Change): Promise<void> {
    this.written?.add(key)
    return this.updates.update(this.prefix + key, change)
  }

  command({ words, keysAt }: Command, receiver: Receiver<unknown>): void {
    const sent: Word[] = [...words]
    for (const at of keysAt) {
      sent[at] = [this.prefix, words[at] as string]
      this.written?.add(words[at] as string)
    }
    // A literal key usually follows the command's name. If it does not, a cluster redirects the request.
    this.router.request(sent[keysAt[0] ?? 1] ?? '', sent, receiver)
  }

  async scan(entries: number): Promise<readonly Scanned[]> {
    const pipes = await this.router.primaries()
    const pipe = pipes[this.scans++ % pipes.length] as Pipe
    const { next, keys } = await scanPage(pipe, this.prefix, this.cursors.get(pipe) ?? '0', entries)
    this.cursors.set(pipe, next)
    return keys.map((key) => ({ key: key.toString().slice(this.prefix.length) }))
  }

  async cleanUp(scans: boolean): Promise<number> {
    if (this.written !== undefined) await this.written.delete(this.router, this.prefix)
    else if (scans) return deleteByPrefix(this.router, this.prefix)
    return 0
  }

  isUnresponsiveSince(time: Millis): boolean {
    return this.router.isUnresponsiveSince(time)
  }

  async close(): Promise<void> {
    this.router.close()
  }
}

class SiblingsConnection extends RedisConnection {
  override get(key: string, receiver: Receiver<Found>): void {
    const name = this.prefix + key
    this.router.request(name, ['RS.GET', siblingsBucket, name], new ReadReceiver(receiver))
  }

  /** The time to live is ignored, because RS.PUT does not support one. */
  override put(
    key: string,
    value: Uint8Array,
    _ttl: Millis | undefined,
    context: string | undefined,
    receiver: Receiver<unknown>,
  ): void {
    const name = this.prefix + key
    this.written?.add(key)
    const words = ['RS.PUT', siblingsBucket, name, value]
    this.router.request(name, context ? [...words, 'CONTEXT', context] : words, receiver)
  }

  override delete(key: string, receiver: Receiver<unknown>): void {
    const name = this.prefix + key
    this.router.request(name, ['RS.DEL', siblingsBucket, name], receiver)
  }
}
