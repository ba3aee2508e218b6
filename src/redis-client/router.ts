// Routes requests to a single Redis server, or to the primaries of a Redis Cluster by hash slot. In a
// cluster, the router follows MOVED and ASK redirections, and reloads the slot map after a redirection or a
// failure.
//
// Invariant: a request is sent again only after a redirection, which means that it had no effect.

import type { Millis } from '../base/units.js'
import { now } from '../runtime/threads/clock.js'
import { memberAddress, type RedisAddress } from './address.js'
import { Pipe, type Receiver, refuseLater } from './pipe.js'
import { type Reply, ReplyError } from './reply-reader.js'
import type { Word } from './request-writer.js'

export interface Router {
  /** The latest slot map, which is empty for a single server. */
  readonly ranges: readonly SlotRange[]
  /** Sends a request to the server that has `key`. The words are copied before the call returns. */
  request(key: Word, words: readonly Word[], receiver: Receiver<Reply>): void
  /** Returns one connection to each primary. Rejects if one of them was never reachable. */
  primaries(): Promise<readonly Pipe[]>
  /** Whether a primary is disconnected, or has had requests but sent nothing since `time`. */
  isUnresponsiveSince(time: Millis): boolean
  close(): void
}

const slotsCommand = ['CLUSTER', 'SLOTS']

export async function openRouter(address: RedisAddress): Promise<Router> {
  const seed = await Server.open(address)
  const ranges = seed.rangesIn(await seed.nextPipe().probe(slotsCommand))
  return ranges.length === 0 ? seed : ClusterRouter.open(seed, ranges)
}

export interface SlotRange {
  readonly first: number
  readonly last: number
  readonly host: string
  readonly port: number
}

/** The connections to one server, which take turns. */
class Server implements Router {
  readonly ranges = []
  private turn = 0

  private constructor(
    readonly address: RedisAddress,
    private readonly pipes: readonly Pipe[],
  ) {}

  static async open(address: RedisAddress): Promise<Server> {
    const opening = Array.from({ length: address.connections }, () => Pipe.open(address))
    try {
      return new Server(address, await Promise.all(opening))
    } catch (error) {
      await Promise.allSettled(opening.map(async (pipe) => (await pipe).close()))
      throw error
    }
  }

  nextPipe(): Pipe {
    const { pipes } = this
    const depth = this.address.pipeline ?? Number.POSITIVE_INFINITY
    for (let tries = 0; ; tries++) {
      this.turn = this.turn + 1 < pipes.length ? this.turn + 1 : 0
      const pipe = pipes[this.turn] as Pipe
      if (pipe.inFlight < depth || tries === pipes.length) return pipe
    }
  }

  isUnresponsiveSince(time: Millis): boolean {
    const ready = this.pipes.filter(({ isReady }) => isReady)
    if (ready.length === 0) return true
    return ready.some(({ inFlight }) => inFlight > 0) && ready.every(({ receivedAt }) => receivedAt < time)
  }

  request(_key: Word, words: readonly Word[], receiver: Receiver<Reply>): void {
    this.nextPipe().request(words, receiver)
  }

  async primaries(): Promise<readonly Pipe[]> {
    return this.pipes.slice(0, 1)
  }

  /** Interprets this server's reply to CLUSTER SLOTS. An error gives no ranges. */
  rangesIn(reply: Reply | Error): readonly SlotRange[] {
    return itemsOf(reply).flatMap((range) => {
      const [first, last, primary] = itemsOf(range)
      const [host, port] = itemsOf(primary)
      if (typeof first !== 'number' || typeof last !== 'number' || typeof port !== 'number') return []
      // A node that does not know its own address gives an empty host.
      return [{ first, last, host: String(host ?? '') || this.address.host, port }]
    })
  }

  close(): void {
    for (const pipe of this.pipes) pipe.close()
  }
}

function itemsOf(reply: Reply | Error | undefined): readonly Reply[] {
  return Array.isArray(reply) ? reply : []
}

const slots = 16_384
const redirectionsMax = 5
const refreshMsMin: Millis = 100
const ignored: Receiver<Reply> = { resolve: () => {}, reject: () => {} }

class ClusterRouter implements Router {
  private readonly servers = new Map<string, Promise<Server>>()
  private readonly owners: Server[]
  ranges: readonly SlotRange[] = []
  private refreshing: Promise<void> | undefined
  private refreshedAt: Millis = 0
  private isClosed = false

  private constructor(private readonly seed: Server) {
    this.servers.set(`${seed.address.host}:${seed.address.port}`, Promise.resolve(seed))
    this.owners = new Array<Server>(slots).fill(seed)
  }

  static async open(seed: Server, ranges: readonly SlotRange[]): Promise<Router> {
    const router = new ClusterRouter(seed)
    await router.adopt(ranges).catch((error: Error) => {
      router.close()
      error.message += ' (the target is a Redis Cluster, and announces this address for one of its primaries)'
      throw error
    })
    return router
  }

  request(key: Word, words: readonly Word[], receiver: Receiver<Reply>): void {
    const copies = words.map((word) => (ArrayBuffer.isView(word) ? Buffer.from(word) : word))
    let server = this.owners[slotOf(key)] as Server
    let redirections = 0
    const redirecting: Receiver<Reply> = {
      resolve: (reply) => receiver.resolve(reply),
      reject: (error) => {
        const message = error instanceof ReplyError ? error.message : undefined
        const isOutdated = message === undefined || /^(MOVED|CLUSTERDOWN) /.test(message)
        if (isOutdated && now() - this.refreshedAt > refreshMsMin) void this.refresh()
        const [, kind, host, port] = /^(MOVED|ASK) \d+ (.*):(\d+)$/.exec(message ?? '') ?? []
        if (kind === undefined || ++redirections > redirectionsMax) return receiver.reject(error)
        this.serverAt(host || server.address.host, Number(port)).then(
          (next) => {
            server = next
            const pipe = next.nextPipe()
            if (kind === 'ASK') pipe.request(['ASKING'], ignored)
            pipe.request(copies, redirecting)
          },
          () => refuseLater(receiver),
        )
      },
    }
    server.request(key, copies, redirecting)
  }

  async primaries(): Promise<readonly Pipe[]> {
    if (now() - this.refreshedAt > refreshMsMin) await this.refresh()
    const servers = await Promise.all(this.ranges.map(({ host, port }) => this.serverAt(host, port)))
    return (await Promise.all([...new Set(servers)].map((server) => server.primaries()))).flat()
  }

  isUnresponsiveSince(time: Millis): boolean {
    return this.ranges.some(({ first }) => this.owners[first]?.isUnresponsiveSince(time))
  }

  close(): void {
    this.isClosed = true
    void Promise.allSettled([...this.servers.values()].map(async (server) => (await server).close()))
  }

  /** Adopts the slot map of the first server that responds. If none does, the next failure tries again. */
  private refresh(): Promise<void> {
    const ask = async (opening: Promise<Server>) => {
      const server = await opening
      const ranges = server.rangesIn(await server.nextPipe().send(slotsCommand))
      if (ranges.length === 0) throw new Error('the server has no slot map')
      return ranges
    }
    this.refreshing ??= Promise.any([...this.servers.values()].map(ask))
      .then((ranges) => this.adopt(ranges))
      .catch(() => {})
      .finally(() => {
        this.refreshing = undefined
        this.refreshedAt = now()
      })
    return this.refreshing
  }

  private async adopt(ranges: readonly SlotRange[]): Promise<void> {
    this.ranges = ranges
    await Promise.all(
      ranges.map(async ({ first, last, host, port }) => {
        this.owners.fill(await this.serverAt(host, port), first, last + 1)
      }),
    )
  }

  private serverAt(host: string, port: number): Promise<Server> {
    if (this.isClosed) return Promise.reject(new Error('the client is closed'))
    const name = `${host}:${port}`
    let server = this.servers.get(name)
    if (server === undefined) {
      server = Server.open(memberAddress(this.seed.address, host, port))
      this.servers.set(name, server)
      server.catch(() => this.servers.delete(name))
    }
    return server
  }
}

const crc16Table = Uint16Array.from({ length: 256 }, (_, byte) => {
  let sum = byte << 8
  for (let bit = 0; bit < 8; bit++) sum = (sum & 0x8000) === 0 ? sum << 1 : (sum << 1) ^ 0x1021
  return sum
})
const [openingBrace, closingBrace] = [123, 125]

/** Returns the CRC-16/XMODEM of the key modulo 16,384. If the key has a `{hash tag}`, only the tag counts. */
export function slotOf(key: Word): number {
  const bytes = ArrayBuffer.isView(key) ? key : Buffer.from(typeof key === 'string' ? key : key[0] + key[1])
  const tagStart = bytes.indexOf(openingBrace) + 1
  const tagEnd = tagStart === 0 ? 0 : bytes.indexOf(closingBrace, tagStart)
  let sum = 0
  for (const byte of tagEnd > tagStart ? bytes.subarray(tagStart, tagEnd) : bytes)
    sum = ((sum << 8) & 0xffff) ^ (crc16Table[(sum >> 8) ^ byte] as number)
  return sum % slots
}
