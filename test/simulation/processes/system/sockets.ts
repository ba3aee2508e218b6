// Simulated Unix sockets. A socket's path is an ordinary file that contains the number of its server, so
// deleting or renaming the path has its real effect.

import { EventEmitter } from 'node:events'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import { Channel } from './channel.js'
import { currentThread, type Handle, perSystem, type Thread } from './thread.js'

class Server extends EventEmitter implements Handle {
  listening = false

  constructor(
    readonly thread: Thread,
    readonly accept: (socket: Channel) => void,
  ) {
    super()
  }

  listen(path: string, done: () => void): void {
    writeFileSync(path, String(servers().push(this) - 1))
    this.listening = true
    this.thread.handles.add(this)
    this.thread.soon(done)
  }

  close(): void {
    this.listening = false
    this.thread.handles.delete(this)
  }

  hasRef(): boolean {
    return true
  }

  override toString(): string {
    return 'a server'
  }
}

const servers = perSystem((): Server[] => [])

function connect(path: string): Channel {
  const thread = currentThread()
  const server = existsSync(path) ? servers()[Number(readFileSync(path, 'latin1'))] : undefined
  const delayMs = thread.latency()
  if (server === undefined || !server.listening || server.thread.isDead) {
    const [socket] = Channel.pair(thread, thread)
    const error = Object.assign(new Error('connect ECONNREFUSED'), { code: 'ECONNREFUSED' })
    // Node.js destroys a socket that cannot connect.
    socket.unref()
    thread.post(delayMs, () => socket.emit('error', error))
    return socket
  }
  const [near, far] = Channel.pair(thread, server.thread, delayMs)
  server.thread.post(thread.latency(), () => (server.listening ? server.accept(far) : far.close()))
  thread.post(delayMs, () => near.emit('connect'))
  return near
}

/** Replaces `node:net`. */
export const net = {
  connect,
  createServer: (accept: (socket: Channel) => void) => new Server(currentThread(), accept),
}
