// The socket in the data directory: it greets other processes, attaches them to the cluster as soon as that is open, and takes the commands of
// operators. An application that has the directory for itself has one as well, and attaches none.
//
// Invariant: the socket is in its place only while this process has the directory, or after its end, when nothing answers there. So a
// process that finds no answer may begin a holder.

import { chmodSync, existsSync, renameSync, unlinkSync, writeFileSync } from 'node:fs'
import { createServer, type Server, type Socket } from 'node:net'
import { join } from 'node:path'
import type { Millis } from '../base/units.js'
import type { Cluster } from '../client/api.js'
import type { AttachPort, LogLevel } from '../client/attach/handle.js'
import { isDiskFull } from '../storage/store.js'
import { type Greeting, isSameVersion, lineOf, readLine } from './greeting.js'
import { newPipe, publishPipe, withSocketPath } from './holder-folder.js'
import { mappedMemories, type OfferedMemory } from './mapped-memories.js'
import { Operator } from './operator.js'
import { SocketPort } from './socket-port.js'

export interface ListenerEvents {
  /** A process has attached. */
  readonly came: () => void
  /** The last process has left. It has asked the holder to stay for so long. */
  readonly left: (lingerMs: Millis) => void
  /** `ringspun serve` or another version of ringspun wants the directory. Undefined refuses it. */
  readonly asked: (() => void) | undefined
  /** `ringspun stop` asks this process to shut down gracefully. */
  readonly stop: () => void
}

/** What the listener uses of a cluster. */
export interface HeldCluster extends Cluster {
  attachProcess(port: AttachPort, isRelayed: boolean): void
}

/** Lines of the log that wait for a process. */
const linesMax = 200

export class HolderListener {
  /** Undefined: this process has the directory for itself. */
  private readonly events: ListenerEvents | undefined
  private readonly server: Server
  private readonly sockets = new Set<Socket>()
  /** In the order in which they came; true for processes without the memory of this one. */
  private readonly ports = new Map<SocketPort, boolean>()
  private memory: OfferedMemory | undefined
  private cluster: HeldCluster | undefined
  private operator: Operator | undefined
  /** They have come while the cluster opens. */
  private readonly operators: Socket[] = []
  /** Where a process wants the live page. */
  private http: number | undefined
  private isClosing = false
  private readonly untold: { readonly level: LogLevel; readonly text: string }[] = []

  constructor(events?: ListenerEvents) {
    this.events = events
    this.server = createServer((socket) => void this.greet(socket))
  }

  /** Call it when the directory is locked. Processes that come now wait for `open`. Undefined `memory`: none is offered. */
  async listen(folder: string, memory: OfferedMemory | undefined): Promise<void> {
    this.memory = memory
    if (process.platform === 'win32') {
      const pipe = newPipe()
      await this.listenAt(pipe)
      writeNumber(join(folder, 'pid'))
      return publishPipe(folder, pipe)
    }
    // The rename replaces the previous holder's socket atomically, with one that is already listening.
    const name = `socket-${process.pid}`
    const path = join(folder, name)
    if (existsSync(path)) unlinkSync(path)
    await withSocketPath(folder, name, (short) => this.listenAt(short))
    writeNumber(join(folder, 'pid'))
    chmodSync(path, 0o600)
    renameSync(path, join(folder, 'socket'))
  }

  private listenAt(path: string): Promise<void> {
    return new Promise((resolve, reject) => {
      // The listener stays: a later error, such as too many open files, must not end the process.
      this.server.on('error', reject)
      this.server.listen(path, resolve)
    })
  }

  /** Whether a process is attached, or waits for that. */
  get isUsed(): boolean {
    return this.ports.size > 0
  }

  /** Attaches the processes that wait, and those that come later. */
  open(cluster: HeldCluster, log: (level: LogLevel, text: string) => void): void {
    this.cluster = cluster
    this.operator = new Operator(cluster, log)
    for (const socket of this.operators.splice(0)) this.operator.serve(socket)
    if (this.http !== undefined) this.operator.showPage(this.http)
    for (const [port, isRelayed] of this.ports) cluster.attachProcess(port, isRelayed)
    this.tellLines()
  }

  /** From now on processes wait for the end of this one. */
  refuse(): void {
    this.isClosing = true
  }

  /** Call it when the directory is unlocked. */
  close(): void {
    this.operator?.close()
    this.server.close()
    for (const socket of this.sockets) socket.destroy()
  }

  private async greet(socket: Socket): Promise<void> {
    this.sockets.add(socket)
    socket.on('error', () => {})
    socket.once('close', () => this.sockets.delete(socket))
    const greeting = await readLine<Greeting>(socket)
    if (greeting === undefined) socket.destroy()
    else if (greeting.wants === 'answer') socket.end(lineOf({ state: this.isClosing ? 'closing' : 'open' }))
    else if (greeting.wants === 'operate' && !this.isClosing) this.operate(socket)
    else if (this.events === undefined) refuse(socket, 'it has the directory for itself')
    else if (greeting.wants === 'stop') {
      sayClosing(socket)
      this.events.stop()
    } else if (greeting.wants === 'end') this.endFor(socket)
    else if (this.isClosing) sayClosing(socket)
    else if (greeting.wants === 'unused') {
      if (this.isIdle) this.endFor(socket)
      else refuse(socket, 'other processes use it')
    } else if (isSameVersion(greeting)) this.attach(socket, greeting)
    else if (this.isIdle) this.endFor(socket)
    else refuse(socket, `it shares no memory with ringspun ${greeting.ringspun}`)
  }

  /** The holder only lingers. It makes way for a process that opens the directory alone, and after an update for the new version. */
  private get isIdle(): boolean {
    return this.cluster !== undefined && !this.isUsed && this.events?.asked !== undefined
  }

  private operate(socket: Socket): void {
    socket.write(lineOf({ state: 'open', takesCommands: true }))
    if (this.operator === undefined) this.operators.push(socket)
    else this.operator.serve(socket)
  }

  private endFor(socket: Socket): void {
    const asked = this.events?.asked
    if (asked === undefined) return refuse(socket, 'it is a server itself')
    sayClosing(socket)
    asked()
  }

  private attach(socket: Socket, { lingerMs = 0, memory, http }: Greeting): void {
    const offered = memory === 'socket' ? undefined : this.memory
    const isRelayed = offered === undefined
    socket.write(lineOf({ state: 'open', ...(offered && { memory: offered.name }) }))
    const port = new SocketPort(socket, mappedMemories)
    this.ports.set(port, isRelayed)
    port.once('close', () => {
      this.ports.delete(port)
      if (this.ports.size === 0) this.events?.left(lingerMs)
    })
    this.events?.came()
    if (http !== undefined) {
      this.http ??= http
      this.operator?.showPage(http)
    }
    this.cluster?.attachProcess(port, isRelayed)
    this.tellLines()
  }

  /** Tells one process: several may write into the same log. Lines wait until there is one. */
  log(level: LogLevel, text: string): void {
    this.untold.push({ level, text })
    if (this.untold.length > linesMax) this.untold.shift()
    this.tellLines()
  }

  private tellLines(): void {
    const [first] = this.ports.keys()
    if (first === undefined || this.cluster === undefined) return
    for (const line of this.untold.splice(0)) first.postMessage({ type: 'log', ...line })
  }
}

/** For users, and for messages. On a full disk the file stays empty. */
function writeNumber(path: string): void {
  try {
    writeFileSync(path, `${process.pid}\n`)
  } catch (error) {
    if (!isDiskFull(error as Error)) throw error
  }
}

/** The end of this process closes the connection. */
function sayClosing(socket: Socket): void {
  socket.write(lineOf({ state: 'closing' }))
  // Its end is noticed only while it is read.
  socket.resume()
}

function refuse(socket: Socket, reason: string): void {
  socket.end(lineOf({ state: 'refused', reason }))
}
