// Everything that the library sees of Node.js in the simulation: its modules and its globals. Each function
// acts for the current thread.
//
// Invariant: nothing here depends on the real time, on unseeded randomness or on the size of the machine.

import * as crypto from 'node:crypto'
import { createRequire } from 'node:module'
import * as os from 'node:os'
import * as v8 from 'node:v8'
import type { Millis } from '../../../../dist/base/units.js'
import { Channel, clone } from './channel.js'
import { openStore } from './disks.js'
import { filePromises, fileSystem, simulatedLibc } from './files.js'
import { net } from './sockets.js'
import { Piscina, spawn } from './spawning.js'
import { currentThread, type Handle, phases, type Task } from './thread.js'
import { listenForWakes, PipeWriters, waits } from './wakes.js'

const wallAtStart: Millis = 1.7e12
const uptimeAtStart: Millis = 1e6
const immediateMs: Millis = 0.005
/** The description of a timer quotes this much of its callback. */
const sourceLengthMax = 80

type Callback = (...args: unknown[]) => void

class Timer implements Handle {
  private readonly thread = currentThread()
  private task: Task
  private isReferenced = true

  constructor(
    private readonly run: Callback,
    private readonly args: readonly unknown[],
    private readonly ms: Millis,
    private readonly repeats: boolean,
  ) {
    this.task = this.arm()
  }

  private arm(): Task {
    const { thread, run, args } = this
    const ms = this.ms >= 1 && this.ms < 2 ** 31 ? Math.trunc(this.ms) : 1
    const fire = () => {
      if (this.repeats) this.task = this.arm()
      else thread.handles.delete(this)
      run(...args)
    }
    thread.handles.add(this)
    return thread.post(ms, fire, phases.timers)
  }

  close(): void {
    this.task.isCancelled = true
    this.thread.handles.delete(this)
  }

  refresh(): this {
    this.close()
    this.task = this.arm()
    return this
  }

  hasRef(): boolean {
    return this.isReferenced
  }

  ref(): this {
    this.isReferenced = true
    return this
  }

  unref(): this {
    this.isReferenced = false
    return this
  }

  toString(): string {
    const source = String(this.run).replace(/\s+/g, ' ').slice(0, sourceLengthMax)
    return `${this.repeats ? 'an interval' : 'a timer'} of ${Math.round(this.ms)} ms for \`${source}\``
  }
}

const timers = {
  setTimeout: (run: Callback, ms: Millis, ...args: unknown[]) => new Timer(run, args, ms, false),
  setInterval: (run: Callback, ms: Millis, ...args: unknown[]) => new Timer(run, args, ms, true),
  clearTimeout: (timer?: Timer) => timer?.close(),
  clearInterval: (timer?: Timer) => timer?.close(),
  setImmediate(run: Callback, ...args: unknown[]) {
    currentThread().post(immediateMs, () => run(...args), phases.immediates)
    return { ref() {}, unref() {} }
  },
}

function randomBytes(length: number, done?: () => void): Buffer {
  const thread = currentThread()
  if (done !== undefined) thread.soon(done)
  return Buffer.from(Array.from({ length }, () => thread.random() * 256))
}

const simulatedProcess = {
  ...Object.fromEntries(
    (['arch', 'platform', 'version', 'versions', 'execPath', 'getuid', 'geteuid', 'getgroups'] as const).map(
      (name) => [name, process[name]],
    ),
  ),
  env: {},
  execArgv: [],
  stderr: { write() {}, on() {}, once() {}, off() {} },
  get pid() {
    return currentThread().process.pid
  },
  hrtime() {
    const ms = uptimeAtStart + currentThread().system.readClock()
    return [Math.floor(ms / 1e3), Math.floor((ms % 1e3) * 1e6)]
  },
  /** The library sends only signal 0, to learn whether a process exists. */
  kill(pid: number) {
    const target = currentThread().system.processes.find((each) => each.pid === pid)
    if (target?.threads[0]?.isDead === false) return true
    throw Object.assign(new Error('kill ESRCH'), { code: 'ESRCH' })
  },
  nextTick: process.nextTick,
  cpuUsage: () => ({ user: 0, system: 0 }),
  constrainedMemory: () => 0,
  emitWarning: (text: string) => currentThread().system.note(text),
  exit: () => currentThread().exit(),
  on: (event: string, listener: Callback) => currentThread().events.on(event, listener),
  once: (event: string, listener: Callback) => currentThread().events.once(event, listener),
  off: (event: string, listener: Callback) => currentThread().events.off(event, listener),
}

const workerThreads = {
  get threadId() {
    return currentThread().id
  },
  markAsUntransferable() {},
  getEnvironmentData: (name: unknown) => currentThread().environment.get(name),
  setEnvironmentData: (name: unknown, value: unknown) => currentThread().environment.set(name, value),
  /** Delivers a `workerMessage` to another thread of this process. */
  postMessageToThread(id: number, message: unknown): Promise<void> {
    const sender = currentThread()
    const receiver = sender.process.threads[id]
    if (receiver === undefined || receiver.isDead) return Promise.reject(new Error('the thread has exited'))
    const ports: Channel[] = []
    const copy = clone(message, ports)
    for (const port of ports) port.moveTo(receiver)
    return new Promise((resolve) =>
      receiver.post(sender.latency(), () => {
        receiver.events.emit('workerMessage', copy)
        sender.post(receiver.latency(), resolve)
      }),
    )
  },
  MessageChannel: class {
    private readonly ports = Channel.pair(currentThread(), currentThread())
    readonly port1 = this.ports[0]
    readonly port2 = this.ports[1]
  },
}

const modules: Record<string, unknown> = {
  'node:child_process': { spawn },
  'node:crypto': { ...crypto, randomBytes, randomUUID: () => randomBytes(16).toString('hex') },
  'node:fs': fileSystem,
  'node:fs/promises': filePromises,
  'node:module': { createRequire: () => load },
  'node:net': net,
  'node:os': { ...os, availableParallelism: () => 4, totalmem: () => 2 ** 33 },
  'node:timers': timers,
  'node:v8': {
    ...v8,
    getHeapStatistics: () => ({ heap_size_limit: 2 ** 30, used_heap_size: 2 ** 24, external_memory: 0 }),
  },
  'node:vm': { runInThisContext: () => simulatedProcess },
  'node:worker_threads': workerThreads,
  piscina: { Piscina },
}

const loadReal = createRequire(import.meta.url)

function load(name: string): unknown {
  return modules[name] ?? loadReal(name)
}

function wall(): Millis {
  return wallAtStart + Math.floor(currentThread().system.now)
}

/** Copies a built-in object, whose members are not enumerable, and replaces some of them. */
function copyWith(builtIn: object, replaced: object): object {
  const members = Object.getOwnPropertyNames(builtIn).map((name) => [name, Reflect.get(builtIn, name)])
  return { ...Object.fromEntries(members), ...replaced }
}

const ownGlobals = () => currentThread().globals

/** Returns the values of the global names in the library's bundle. `simulation` serves the stubs. */
export function globalsOfLibrary(): Record<string, unknown> {
  return {
    require: load,
    process: simulatedProcess,
    globalThis: new Proxy(
      {},
      {
        get: (_, name) => Reflect.get(ownGlobals(), name),
        set: (_, name, value) => Reflect.set(ownGlobals(), name, value),
      },
    ),
    Date: Object.assign(
      function SimulatedDate(at: Millis = wall()) {
        return new Date(at)
      },
      { now: wall, parse: Date.parse, UTC: Date.UTC, prototype: Date.prototype },
    ),
    Math: copyWith(Math, { random: () => currentThread().random() }),
    Atomics: copyWith(Atomics, waits),
    // Garbage collection is not deterministic, so nothing is collected while a seed runs.
    WeakRef: class {
      constructor(private readonly target: object) {}
      deref(): object {
        return this.target
      }
    },
    FinalizationRegistry: class {
      register(): void {}
      unregister(): void {}
    },
    // A use of these would bypass the seams, and throws.
    setTimeout: undefined,
    setInterval: undefined,
    setImmediate: undefined,
    performance: undefined,
    simulation: {
      libc: simulatedLibc(),
      listenForWakes,
      PipeWriters,
      openStore,
    },
  }
}
