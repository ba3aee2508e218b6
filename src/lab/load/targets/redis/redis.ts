// A connection to a Redis protocol server or a Redis Cluster, using GET, SET, DEL and SCAN. On a ringspun
// server, a workload that needs siblings uses RS.GET and RS.PUT with contexts.
//
// Invariant: only keys that start with the run's prefix are touched, unless a command template names others.

import type { Millis } from '../../../../base/units.js'
import type { BucketProperties } from '../../../../client/api.js'
import type { RedisAddress } from '../../../../server/redis-client/address.js'
import type { Pipe, Receiver } from '../../../../server/redis-client/pipe.js'
import type { Word } from '../../../../server/redis-client/request-writer.js'
import { openRouter, type Router } from '../../../../server/redis-client/router.js'
import { type Reply, ReplyError } from '../../../../server/resp/reply-reader.js'
import type { Command } from '../../workload.js'
import { type Connection, type Found, type Guarantees, guaranteesOf, type Scanned } from '../connection.js'

const none: Found = { values: [] }
const deletesAtOnce = 512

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

export async function isRingspun(pipe: Pipe): Promise<boolean> {
  // Redis supports HELLO only since version 6.
  const reply = await pipe.send(['HELLO']).catch(() => [])
  return Array.isArray(reply) && reply.some((each) => String(each) === 'ringspun')
}

export async function connectToRedis(
  address: RedisAddress,
  prefix: string,
  bucket: Partial<BucketProperties>,
): Promise<Connection> {
  const router = await openRouter(address)
  try {
    const [pipe] = (await router.primaries()) as [Pipe]
    if (!(await isRingspun(pipe))) return new RedisConnection(router, prefix, redisGuarantees)
    if (bucket.conflicts === 'siblings') {
      const reply = await pipe.send(['RS.BUCKET', siblingsBucket, 'CONFLICTS', 'siblings'])
      return new SiblingsConnection(router, prefix, guaranteesIn(reply))
    }
    const reply = await pipe.send(['RS.BUCKET', address.database === 0 ? 'default' : `@${address.database}`])
    return new RedisConnection(router, prefix, guaranteesIn(reply))
  } catch (error) {
    router.close()
    throw error
  }
}

/** Interprets the reply to RS.BUCKET, in which names and values alternate. */
function guaranteesIn(reply: Reply): Guarantees {
  const words = (reply as readonly Reply[]).map(String)
  const field = (name: string) => words[words.indexOf(name) + 1]
  return guaranteesOf({
    n: Number(field('n')),
    r: Number(field('r')),
    w: Number(field('w')),
    conflicts: field('conflicts') as BucketProperties['conflicts'],
    durability: field('durability') as BucketProperties['durability'],
    exact: words.includes('exact'),
  })
}

/** Converts the reply to a GET or an RS.GET. */
class ReadReceiver implements Receiver<Reply> {
  private readonly receiver: Receiver<Found>

  constructor(receiver: Receiver<Found>) {
    this.receiver = receiver
  }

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
  protected readonly prefix: string
  protected readonly router: Router
  private readonly cursors = new Map<Pipe, string>()
  private scans = 0

  constructor(router: Router, prefix: string, guarantees: Guarantees) {
    this.router = router
    this.prefix = prefix
    this.guarantees = guarantees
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
    const words =
      ttl === undefined ? ['SET', name, value] : ['SET', name, value, 'PX', String(Math.ceil(ttl))]
    this.router.request(name, words, receiver)
  }

  delete(key: string, receiver: Receiver<unknown>): void {
    const name: Word = [this.prefix, key]
    this.router.request(name, ['DEL', name], receiver)
  }

  command({ words, keysAt }: Command, receiver: Receiver<unknown>): void {
    const sent: Word[] = [...words]
    for (const at of keysAt) sent[at] = [this.prefix, words[at] as string]
    // A literal key usually follows the command's name. If it does not, a cluster redirects the request.
    this.router.request(sent[keysAt[0] ?? 1] ?? '', sent, receiver)
  }

  async scan(entries: number): Promise<readonly Scanned[]> {
    const pipes = await this.router.primaries()
    const keys = await this.scanPage(pipes[this.scans++ % pipes.length] as Pipe, entries)
    return keys.map((key) => ({ key: key.toString().slice(this.prefix.length) }))
  }

  async cleanUp(scans: boolean): Promise<void> {
    if (!scans) return
    this.cursors.clear()
    for (const pipe of await this.router.primaries()) {
      do {
        const keys = await this.scanPage(pipe, deletesAtOnce)
        // Each key gets its own command, because a cluster refuses commands that span hash slots.
        await Promise.all(keys.map((key) => this.send(key, ['DEL', key])))
      } while (this.cursors.get(pipe) !== '0')
    }
  }

  async close(): Promise<void> {
    this.router.close()
  }

  protected send(key: Word, words: readonly Word[]): Promise<Reply> {
    return new Promise((resolve, reject) => this.router.request(key, words, { resolve, reject }))
  }

  private async scanPage(pipe: Pipe, entries: number): Promise<readonly Buffer[]> {
    const cursor = this.cursors.get(pipe) ?? '0'
    const reply = await pipe.send(['SCAN', cursor, 'MATCH', `${this.prefix}*`, 'COUNT', String(entries)])
    const [next, keys] = Array.isArray(reply) ? reply : []
    if (!Array.isArray(keys)) throw new ReplyError('ERR the reply to SCAN is malformed')
    this.cursors.set(pipe, String(next))
    return keys
  }
}

class SiblingsConnection extends RedisConnection {
  /** The protocol cannot list the keys of this bucket, so the written keys are remembered for cleanup. */
  private readonly written = new Set<string>()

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
    this.written.add(name)
    const words = ['RS.PUT', siblingsBucket, name, value]
    this.router.request(name, context ? [...words, 'CONTEXT', context] : words, receiver)
  }

  override delete(key: string, receiver: Receiver<unknown>): void {
    const name = this.prefix + key
    this.router.request(name, ['RS.DEL', siblingsBucket, name], receiver)
  }

  override async cleanUp(_scans: boolean): Promise<void> {
    const names = [...this.written]
    for (let at = 0; at < names.length; at += deletesAtOnce) {
      const some = names.slice(at, at + deletesAtOnce)
      await Promise.all(some.map((name) => this.send(name, ['RS.DEL', siblingsBucket, name])))
    }
  }
}
