// A connection to a Redis protocol server, using GET, SET, DEL and SCAN. On a ringspun server, a workload
// that needs siblings uses RS.GET and RS.PUT with contexts.
//
// Invariant: only keys that start with the run's prefix are touched.

import type { BucketProperties } from '../../../../client/api.js'
import type { RedisAddress } from '../../../../server/redis-client/address.js'
import { Pipe } from '../../../../server/redis-client/pipe.js'
import type { Reply } from '../../../../server/resp/reply-reader.js'
import type { Connection, Found } from '../connection.js'

const none: Found = { values: [] }
const deletesAtOnce = 512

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
  const pipes = await Promise.all(Array.from({ length: address.connections }, () => Pipe.open(address)))
  const [first] = pipes as [Pipe]
  if (!(await isRingspun(first))) return new RedisConnection(pipes, prefix, 1_000)
  if (bucket.conflicts !== 'siblings') return new RedisConnection(pipes, prefix, 30_000)
  await first.send(['RS.BUCKET', siblingsBucket, 'CONFLICTS', 'siblings'])
  return new SiblingsConnection(pipes, prefix)
}

/** The bucket for workloads that need siblings. Its other properties are the server's defaults. */
const siblingsBucket = 'load:siblings'

class RedisConnection implements Connection {
  readonly keepsSiblings: boolean = false
  readonly stores = true
  readonly evicts = true
  readonly settleMs: number
  protected readonly prefix: string
  private readonly pipes: readonly Pipe[]
  private turn = 0
  private cursor = '0'

  constructor(pipes: readonly Pipe[], prefix: string, settleMs: number) {
    this.pipes = pipes
    this.prefix = prefix
    this.settleMs = settleMs
  }

  get(key: string): Promise<Found> {
    return this.pipe.send(['GET', this.prefix + key]).then(foundOne)
  }

  put(key: string, value: Uint8Array, ttl: number | undefined, _context?: string): Promise<unknown> {
    const name = this.prefix + key
    if (ttl === undefined) return this.pipe.send(['SET', name, value])
    return this.pipe.send(['SET', name, value, 'PX', String(Math.ceil(ttl))])
  }

  delete(key: string): Promise<unknown> {
    return this.pipe.send(['DEL', this.prefix + key])
  }

  async scan(entries: number): Promise<void> {
    const keys = await this.scanPage(entries)
    await Promise.all(keys.map((key) => this.pipe.send(['GET', key])))
  }

  async cleanUp(scans: boolean): Promise<void> {
    if (!scans) return
    this.cursor = '0'
    do {
      const keys = await this.scanPage(deletesAtOnce)
      if (keys.length > 0) await this.pipe.send(['DEL', ...keys])
    } while (this.cursor !== '0')
  }

  async close(): Promise<void> {
    for (const pipe of this.pipes) pipe.close()
  }

  protected get pipe(): Pipe {
    this.turn = this.turn + 1 < this.pipes.length ? this.turn + 1 : 0
    return this.pipes[this.turn] as Pipe
  }

  private async scanPage(entries: number): Promise<readonly Buffer[]> {
    const command = ['SCAN', this.cursor, 'MATCH', `${this.prefix}*`, 'COUNT', String(entries)]
    const [cursor, keys] = (await this.pipe.send(command)) as [Buffer, Buffer[]]
    this.cursor = cursor.toString()
    return keys
  }
}

function foundOne(reply: Reply): Found {
  return reply === null ? none : { values: [reply as Buffer] }
}

class SiblingsConnection extends RedisConnection {
  override readonly keepsSiblings = true
  /** The protocol cannot list the keys of this bucket, so the written keys are remembered for cleanup. */
  private readonly written = new Set<string>()

  constructor(pipes: readonly Pipe[], prefix: string) {
    super(pipes, prefix, 30_000)
  }

  override get(key: string): Promise<Found> {
    return this.pipe.send(['RS.GET', siblingsBucket, this.prefix + key]).then(foundSiblings)
  }

  /** The time to live is ignored, because RS.PUT does not support one. */
  override put(key: string, value: Uint8Array, _ttl: number | undefined, context?: string): Promise<unknown> {
    this.written.add(key)
    const command = ['RS.PUT', siblingsBucket, this.prefix + key, value]
    return this.pipe.send(context ? [...command, 'CONTEXT', context] : command)
  }

  override delete(key: string): Promise<unknown> {
    return this.pipe.send(['RS.DEL', siblingsBucket, this.prefix + key])
  }

  override async cleanUp(_scans: boolean): Promise<void> {
    const keys = [...this.written]
    for (let at = 0; at < keys.length; at += deletesAtOnce) {
      await Promise.all(keys.slice(at, at + deletesAtOnce).map((key) => this.delete(key)))
    }
  }
}

function foundSiblings(reply: Reply): Found {
  const [context, ...values] = reply as Buffer[]
  return context === undefined ? none : { values, context: context.toString() }
}
