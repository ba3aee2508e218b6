// Runs the writes and fsyncs of commits on dedicated threads, so that they do not queue behind the
// application's work in libuv's pool. A worker thread with nodes has one I/O thread. If several nodes share
// it and often wait for each other, it gets more, up to one per node. If none can be started, calls use the
// pool.
//
// Invariant: no call outlives the nodes' thread. An I/O thread is a child of that thread, and opens no file.
// Node.js joins a thread's children before it closes the thread's descriptors and reports its exit, so a
// write in flight can reach neither a reused descriptor nor the log of the next incarnation.

import { Worker, type WorkerOptions } from 'node:worker_threads'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import { wakeWaiters } from '../../base/system/waking.js'
import type { Millis, NodeId } from '../../base/units.js'
import { type FileIo, type IoDone, poolIo, type WriteDone } from '../../storage/file-io.js'
import { now, setTimeout } from './clock.js'
import { type IoReply, type IoRequest, ioCall, ioProgram } from './io-program.js'

/** A longer write is cut short, and its caller continues it. Only the pages in use become resident. */
const writeBytesMax = 4 * 1024 * 1024
const headerBytes = 64
/** Another thread is started once calls have been queued for this long in total within one window. */
const queuedMsMax: Millis = 100
const windowMs: Millis = 1_000

/** One thread, which takes one call at a time. */
export class IoThread implements FileIo {
  readonly terminate: () => Promise<unknown>
  private readonly request: IoRequest
  private done: WriteDone | undefined

  constructor(onIdle: (thread: IoThread) => void, onExit: (thread: IoThread) => void, flags?: WorkerOptions) {
    const memory = createSharedMemory('I/O request', headerBytes + writeBytesMax)
    this.request = {
      call: new Int32Array(memory, 0, 1),
      operands: new Float64Array(memory, 8, 3),
      bytes: new Uint8Array(memory, headerBytes, writeBytesMax),
    }
    const worker = new Worker(ioProgram, {
      ...flags,
      eval: true,
      workerData: this.request,
      resourceLimits: { maxYoungGenerationSizeMb: 1, codeRangeSizeMb: 16 },
    })
    this.terminate = () => worker.terminate()
    let cause: unknown
    worker.on('message', (reply: IoReply) => {
      const { done } = this
      this.done = undefined
      onIdle(this)
      if (typeof reply === 'number') done?.(null, reply)
      else done?.(Object.assign(new Error(reply.message), reply), 0)
    })
    worker.on('error', (error) => {
      cause = error
    })
    worker.on('exit', () => {
      onExit(this)
      this.done?.(new Error('the I/O thread has exited', { cause }), 0)
    })
  }

  write(file: number, bytes: Uint8Array, at: number, done: WriteDone): void {
    const { request } = this
    const part = bytes.length > writeBytesMax ? bytes.subarray(0, writeBytesMax) : bytes
    request.bytes.set(part)
    request.operands[1] = part.length
    request.operands[2] = at
    this.send(ioCall.write, file, done)
  }

  fdatasync(file: number, done: IoDone): void {
    this.send(ioCall.fdatasync, file, done)
  }

  fsync(file: number, done: IoDone): void {
    this.send(ioCall.fsync, file, done)
  }

  private send(wanted: number, file: number, done: WriteDone): void {
    const { call, operands } = this.request
    this.done = done
    operands[0] = file
    Atomics.store(call, 0, wanted)
    wakeWaiters(call, 0)
  }
}

type Call = (io: FileIo) => void

class IoThreads implements FileIo {
  private readonly nodes = new Set<NodeId>()
  private readonly running = new Set<IoThread>()
  private idle: IoThread[] = []
  private readonly queue: { readonly call: Call; readonly since: Millis }[] = []
  private firstStart: Promise<void> | undefined
  private spawned = 0
  private queuedMs: Millis = 0
  private windowEndsAt: Millis = 0
  private isWatchingQueue = false

  /** Registers a node of this thread. Resolves once the first I/O thread runs, or has failed to start. */
  serve(node: NodeId): Promise<void> {
    this.nodes.add(node)
    this.firstStart ??= this.spawn()
    return this.firstStart
  }

  write(file: number, bytes: Uint8Array, at: number, done: WriteDone): void {
    this.submit((io) => io.write(file, bytes, at, done))
  }

  fdatasync(file: number, done: IoDone): void {
    this.submit((io) => io.fdatasync(file, done))
  }

  fsync(file: number, done: IoDone): void {
    this.submit((io) => io.fsync(file, done))
  }

  private submit(call: Call): void {
    const io = this.running.size === 0 ? poolIo : this.idle.pop()
    if (io !== undefined) return call(io)
    this.queue.push({ call, since: now() })
    this.watchQueue()
  }

  /** Starts another thread if the queue stops moving, because a call that hangs reports no completion. */
  private watchQueue(): void {
    const [first] = this.queue
    if (first === undefined || this.isWatchingQueue || !this.mayGrow) return
    this.isWatchingQueue = true
    setTimeout(() => {
      this.isWatchingQueue = false
      if (this.queue[0] === first && this.mayGrow) void this.spawn()
      this.watchQueue()
    }, queuedMsMax).unref()
  }

  private get mayGrow(): boolean {
    return this.spawned < this.nodes.size
  }

  private spawn(): Promise<void> {
    this.spawned++
    return new Promise((resolve) => {
      const onIdle = (thread: IoThread) => {
        if (!this.running.has(thread)) resolve()
        this.running.add(thread)
        this.startNext(thread)
      }
      const onExit = (thread: IoThread) => {
        resolve()
        this.running.delete(thread)
        this.idle = this.idle.filter((other) => other !== thread)
        for (const { call } of this.queue.splice(0)) this.submit(call)
      }
      try {
        new IoThread(onIdle, onExit)
      } catch {
        // The process is out of threads or memory.
        resolve()
      }
    })
  }

  private startNext(thread: IoThread): void {
    const next = this.queue.shift()
    if (next === undefined) return void this.idle.push(thread)
    next.call(thread)
    if (this.mayGrow) this.growIfContended(next.since)
  }

  private growIfContended(queuedSince: Millis): void {
    const at = now()
    if (at > this.windowEndsAt) {
      this.windowEndsAt = at + windowMs
      this.queuedMs = 0
    }
    this.queuedMs += at - queuedSince
    if (this.queuedMs < queuedMsMax) return
    this.queuedMs = 0
    void this.spawn()
  }
}

/** They run until this thread is terminated, so an application's thread must not start them. */
export const ioThreads = new IoThreads()
