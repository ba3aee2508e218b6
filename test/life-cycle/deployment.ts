// Runs a cluster with two clients (client.mjs) in one of five modes. The calls of the *caller* meet
// the event. The *witness* prepares their data, works beside them, and checks what they have left behind.

import { type ChildProcess, fork } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import type { ClusterHandle, ClusterOptions } from '../../dist/index.js'
import { within } from '../../dist/runtime/threads/within.js'
import { holderOf, isRunning, killHolder } from '../processes/members.js'
import { until } from '../runtime/threads/cluster-helpers.js'
import type { Call, Outcome } from './verdict.js'

export const modes = ['in-process', 'attached thread', 'shared memory', 'socket', 'shared threads'] as const
export type Mode = (typeof modes)[number]

export interface Settings {
  readonly options: ClusterOptions & { readonly dir: string }
  readonly lockTtl: number
  /** Whether the calls run in a new directory, without prepared data. */
  readonly isEmpty: boolean
  /** A cache ignores entries from the future, so a clock that steps back empties it. */
  readonly emptiesCaches: boolean
}

export interface Opening extends Settings {
  readonly isOwner: boolean
  readonly handle?: ClusterHandle
}

/** Runs a command of client.mjs. */
export type Client = <R = void>(command: string, ...given: unknown[]) => Promise<R>

const script = fileURLToPath(new URL('./client.mjs', import.meta.url))
/** The cluster then logs its decisions, including those of the failure detector. */
const env = { ...process.env, RINGSPUN_LOG: 'decisions' }
const commandMsMax = 150_000
const exitMsMax = 20_000

function bounded<R>(what: string, work: Promise<R>, ms: number): Promise<R> {
  return within(work, { ms, late: () => new Error(`${what} did not happen within ${ms} ms`) })
}

class ClientProcess {
  readonly main = this.client(false)
  readonly thread = this.client(true)
  private readonly child: ChildProcess = fork(script, { serialization: 'advanced', execArgv: [], env })
  private readonly replies = new Map<number, (outcome: Outcome) => void>()
  private readonly exited = new Promise((resolve) =>
    this.child.once('exit', (code, signal) => resolve(code ?? signal)),
  )

  constructor(onSlowNode: () => void) {
    this.child.on('message', (message: { id: number; outcome: Outcome } | { hasSeenSlowNode: true }) =>
      'id' in message ? this.replies.get(message.id)?.(message.outcome) : onSlowNode(),
    )
  }

  private client(isForThread: boolean): Client {
    return async <R>(command: string, ...given: unknown[]) => {
      const id = this.replies.size
      const replied = new Promise<Outcome>((resolve) => {
        this.replies.set(id, resolve)
        void this.exited.then((status) =>
          resolve({ kind: 'wrong', message: `the process exited with ${status}` }),
        )
      })
      this.child.send({ id, isForThread, command, given }, () => {})
      const { kind, value, code, message } = await bounded(command, replied, commandMsMax)
      if (kind !== 'done') throw Object.assign(new Error(`${command} failed: ${message}`), { code })
      return value as R
    }
  }

  async leave(): Promise<void> {
    this.main('leave').catch(() => {})
    const status = await bounded('the exit of a process that has closed its cluster', this.exited, exitMsMax)
    if (status !== 0) throw new Error(`a process exited with ${status}`)
  }

  async kill(): Promise<void> {
    this.child.kill('SIGKILL')
    await this.exited
  }
}

export class Deployment {
  readonly mode: Mode
  readonly isShared: boolean
  readonly dir: string
  hasHadSlowNode = false
  readonly settings: Settings
  /** The process of the witness. Without `shared`, it also contains the caller and the nodes. */
  private first = this.startProcess()
  /** The process of the caller, with `shared`. */
  private second: ClientProcess | undefined
  private hasThread = false
  /** The clients that have the cluster open, in the order of opening. */
  private readonly opened = new Set<Client>()
  private handle: ClusterHandle | undefined

  constructor(mode: Mode, settings: Settings) {
    // That mode differs only in its `threads` option.
    this.mode = mode === 'shared threads' ? 'in-process' : mode
    this.settings = settings
    this.dir = settings.options.dir
    this.isShared = mode === 'shared memory' || mode === 'socket'
  }

  private startProcess(): ClientProcess {
    return new ClientProcess(() => {
      this.hasHadSlowNode = true
    })
  }

  get caller(): Client {
    if (!this.isShared) return this.mode === 'in-process' ? this.first.main : this.first.thread
    this.second ??= this.startProcess()
    return this.second.main
  }

  get witness(): Client {
    return this.mode === 'in-process' ? this.first.thread : this.first.main
  }

  /** The client that owns the nodes or, with `shared`, the one that outlives the caller. */
  get owner(): Client {
    return this.first.main
  }

  get holder(): number {
    const pid = holderOf(this.dir)
    if (pid === 0) throw new Error(`${this.dir} has no holder`)
    return pid
  }

  get openClients(): Client[] {
    return [...this.opened]
  }

  /** Opens the cluster in a client, which makes the `first` calls in the same tick. */
  async open(client: Client, first: readonly Call[] = []): Promise<void> {
    if (this.opened.has(client)) return
    const { settings, mode } = this
    if (this.isShared) {
      const shared = { lingerMs: 0, memory: mode === 'socket' ? mode : undefined }
      await client('open', { ...settings, options: { ...settings.options, shared }, isOwner: false }, first)
    } else if (client === this.owner) {
      this.handle = await client('open', { ...settings, isOwner: true }, first)
    } else {
      if (!this.hasThread) await this.owner('startThread')
      this.hasThread = true
      await this.open(this.owner)
      await client('open', { ...settings, handle: this.handle, isOwner: false }, first)
    }
    this.opened.add(client)
  }

  /** Closes the cluster in all clients, and waits until the nodes have stopped. */
  async close(): Promise<void> {
    for (const client of this.openClients.reverse()) await client('close')
    this.opened.clear()
    await until('the holder has exited', () => !this.hasHolder)
  }

  private get hasHolder(): boolean {
    const pid = holderOf(this.dir)
    return pid !== 0 && isRunning(pid)
  }

  /** Wipes each node in turn, so that only replicated data is left. Only an owning thread can do that. */
  async wipeEachNode(): Promise<void> {
    await this.close()
    await this.owner('open', { ...this.settings, isOwner: true })
    for (const node of [1, 2, 3]) {
      await this.owner('fault', 'wipe', node)
      await this.owner('recovered')
    }
    await this.owner('close')
  }

  /** In-process, the nodes and the witness die with the caller. */
  async killCaller(): Promise<void> {
    if (this.mode === 'in-process') return this.crash()
    this.opened.delete(this.caller)
    await (this.second?.kill() ?? this.owner('killThread'))
    this.second = undefined
    this.hasThread = false
  }

  /** Kills everything. The clients are replaced by new ones, which have not opened the cluster. */
  async crash(): Promise<void> {
    await this.destroy()
    this.first = this.startProcess()
    this.second = undefined
    this.hasThread = false
    this.opened.clear()
  }

  /** Fails unless every thread and process exits by itself. Call it after `close`. */
  async leave(): Promise<void> {
    if (this.hasThread) {
      await this.first.thread('leave')
      await bounded('the exit of a thread that has detached', this.owner('threadExited'), exitMsMax)
    }
    await Promise.all([this.first.leave(), this.second?.leave()])
  }

  async destroy(): Promise<void> {
    const killed = [this.first.kill(), this.second?.kill()]
    // A holder without clients may exit by itself at any moment.
    if (this.hasHolder) killed.push(killHolder(this.dir).then(() => {}, unlessExited))
    await Promise.all(killed)
  }
}

function unlessExited(error: NodeJS.ErrnoException): void {
  if (error.code !== 'ESRCH') throw error
}
