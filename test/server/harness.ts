// Helpers for the Redis protocol tests: a server on top of a cluster, and a raw socket client. `ask` follows
// its request with a marker command, so that no test has to sleep. Servers and sockets are closed when their
// test finishes.

import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import type { Cluster } from '../../dist/client/api/api.js'
import {
  type RedisServer,
  type RedisServerOptions,
  startRedisServer,
} from '../../dist/server/redis-server.js'
import { type FakeCluster, fakeCluster } from './fake-cluster.js'

export interface Started<C extends Cluster> {
  readonly server: RedisServer
  readonly cluster: C
  readonly lines: string[]
}

export async function startServer<C extends Cluster = FakeCluster>(
  options: Partial<RedisServerOptions> = {},
): Promise<Started<C>> {
  const cluster = options.cluster ?? fakeCluster()
  const lines: string[] = []
  const server = await startRedisServer({
    host: '127.0.0.1',
    port: 0,
    log: (level, text) => lines.push(`${level}: ${text}`),
    ...options,
    cluster,
  })
  onTestFinished(() => server.close())
  return { server, cluster: cluster as C, lines }
}

/** Encodes a request as clients send it: an array of bulk strings. */
export function request(...parts: readonly (string | Uint8Array)[]): Buffer {
  const pieces: Buffer[] = [Buffer.from(`*${parts.length}\r\n`)]
  for (const part of parts) {
    const bytes = typeof part === 'string' ? Buffer.from(part, 'latin1') : Buffer.from(part)
    pieces.push(Buffer.from(`$${bytes.length}\r\n`), bytes, Buffer.from('\r\n'))
  }
  return Buffer.concat(pieces)
}

/** Splits a test's command line at spaces. `""` stands for an empty argument. */
export function words(line: string): string[] {
  return line.split(' ').map((word) => (word === '""' ? '' : word))
}

export class Client {
  readonly socket: Socket
  private heard: Buffer[] = []
  private heardLength = 0
  private wake: (() => void) | undefined
  closed = false

  private constructor(socket: Socket) {
    this.socket = socket
    socket.on('data', (chunk: Buffer) => {
      this.heard.push(chunk)
      this.heardLength += chunk.length
      this.wake?.()
    })
    socket.on('error', () => {})
    socket.on('close', () => {
      this.closed = true
      this.wake?.()
    })
  }

  static async open(server: { host: string; port: number }): Promise<Client> {
    const socket = connect({ ...server, noDelay: true })
    const client = new Client(socket)
    await once(socket, 'connect')
    onTestFinished(() => {
      socket.destroy()
    })
    return client
  }

  send(bytes: Uint8Array | string): void {
    this.socket.write(typeof bytes === 'string' ? Buffer.from(bytes, 'latin1') : bytes)
  }

  /** Returns and clears everything received so far. */
  taken(): string {
    const text = Buffer.concat(this.heard).toString('latin1')
    this.heard = []
    this.heardLength = 0
    return text
  }

  /** Waits for at least `count` bytes, and returns everything received. */
  async receive(count: number): Promise<string> {
    while (this.heardLength < count && !this.closed) await this.more()
    return this.taken()
  }

  /** Waits until the server closes the connection, and returns everything received. */
  async receiveAll(): Promise<string> {
    while (!this.closed) await this.more()
    return this.taken()
  }

  /** Sends the bytes and returns the raw replies. The reply to a trailing ECHO marks their end. */
  ask(bytes: Uint8Array | string): Promise<string> {
    const mark = `mark-${Math.floor(Math.random() * 1e9)}`
    return this.askUntil(bytes, request('ECHO', mark), `$${mark.length}\r\n${mark}\r\n`)
  }

  /**
   * Like `ask`, for use between MULTI and EXEC, where an ECHO would be queued. The marker is a WATCH, which
   * is refused there and has no effect. If the request itself contains WATCH, the marker is a MULTI, since
   * the two replies would be identical.
   */
  askQueued(bytes: Uint8Array | string): Promise<string> {
    return Buffer.from(bytes).includes('WATCH')
      ? this.askUntil(bytes, request('MULTI'), '-ERR MULTI calls can not be nested\r\n')
      : this.askUntil(bytes, request('WATCH', 'mark'), '-ERR WATCH inside MULTI is not allowed\r\n')
  }

  private async askUntil(bytes: Uint8Array | string, mark: Uint8Array, ending: string): Promise<string> {
    this.send(bytes)
    this.send(mark)
    const end = Buffer.from(ending)
    while (!this.closed && !this.lastHeard(end.length).equals(end)) await this.more()
    const text = this.taken()
    return text.endsWith(end.toString()) ? text.slice(0, -end.length) : text
  }

  /** Returns the last `count` bytes received, concatenating only the chunks that it needs. */
  private lastHeard(count: number): Buffer {
    let from = this.heard.length
    let bytes = 0
    while (from > 0 && bytes < count) bytes += (this.heard[--from] as Buffer).length
    return Buffer.concat(this.heard.slice(from)).subarray(-count)
  }

  private more(): Promise<void> {
    return new Promise((resolve) => {
      this.wake = resolve
    })
  }

  command(...parts: readonly (string | Uint8Array)[]): Promise<string> {
    return this.ask(request(...parts))
  }
}
