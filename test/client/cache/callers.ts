// Starts threads that call caches on behalf of a test (caller.mjs), and wraps the memory that they share.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { onTestFinished } from 'vitest'
import type { CacheGetOptions, CacheOptions, Cluster, SharedClusterOptions } from '../../../dist/index.js'

export interface Plan {
  readonly ms?: number
  readonly exitsBefore?: number
  readonly throwsBefore?: number
  readonly hangs?: boolean
  readonly isHeld?: boolean
  readonly keep?: object
}

export interface Arguments {
  readonly name?: string
  readonly options?: CacheOptions<unknown>
  readonly key?: string
  readonly calls?: number
  readonly plan?: Plan
  readonly call?: CacheGetOptions
  readonly tags?: string | readonly string[]
  readonly how?: 'stale' | 'gone'
  readonly value?: unknown
}

/** A result, and the number of a thread's calls that had it. */
export interface Answers {
  readonly version?: number
  readonly error?: { readonly name: string; readonly message: string; readonly code?: string }
  readonly count: number
}

/** A cluster of this process, or the options with which a thread opens a shared one. */
export type Target = Cluster | SharedClusterOptions

export function accessTo(target: Target): object {
  return 'handle' in target ? { handle: target.handle() } : { shared: target }
}

export class Caller {
  readonly worker: Worker
  private last = 0
  private readonly waiting = new Map<number, (answer: { result?: unknown; error?: unknown }) => void>()

  constructor(cluster: Target, memory: SharedArrayBuffer, cache: string) {
    const workerData = { ...accessTo(cluster), memory, cache }
    this.worker = new Worker(new URL('./caller.mjs', import.meta.url), { workerData })
    this.worker.on('message', (answer) => {
      this.waiting.get(answer.id)?.(answer)
      this.waiting.delete(answer.id)
    })
    // A thread that has exited will never respond to its pending calls.
    this.worker.on('exit', () => {
      for (const end of this.waiting.values()) end({ result: 'ended' })
    })
  }

  get ready(): Promise<unknown> {
    return once(this.worker, 'message')
  }

  do<R>(action: string, args: Arguments = {}): Promise<R> {
    const id = ++this.last
    this.worker.postMessage({ id, action, args })
    return new Promise((resolve, reject) => {
      this.waiting.set(id, ({ result, error }) =>
        error === undefined ? resolve(result as R) : reject(error),
      )
    })
  }

  ask(args: Arguments = {}): Promise<Answers[] | 'ended'> {
    return this.do('ask', args)
  }
}

export interface Origin {
  readonly loads: number
  version: number
  /** Resolves when a loader has read the origin. */
  loading(): Promise<void>
  /** Lets the loaders whose plan has `isHeld` finish. */
  release(): void
}

let opened = 0

/**
 * Starts caller threads, which are terminated when the test finishes. They use the named cache, or a new one
 * by default.
 */
export async function openCallers(
  cluster: Target,
  count: number,
  cache = `of-callers-${++opened}`,
): Promise<{ callers: Caller[]; origin: Origin }> {
  const memory = new SharedArrayBuffer(64)
  const words = new Int32Array(memory)
  const callers = Array.from({ length: count }, () => new Caller(cluster, memory, cache))
  onTestFinished(async () => {
    await Promise.all(callers.map(({ worker }) => worker.terminate()))
  })
  await Promise.all(callers.map(({ ready }) => ready))
  const origin = {
    get loads() {
      return Atomics.load(words, 0)
    },
    get version() {
      return Atomics.load(words, 1)
    },
    set version(version) {
      Atomics.store(words, 1, version)
    },
    async loading() {
      await Atomics.waitAsync(words, 2, 0).value
      Atomics.store(words, 2, 0)
    },
    release() {
      Atomics.store(words, 3, 1)
    },
  }
  return { callers, origin }
}

/** Counts how often each result occurred across several threads. */
export function totals(answers: readonly (Answers[] | 'ended')[]): Record<string, number> {
  const all: Record<string, number> = {}
  for (const each of answers.flat()) {
    if (typeof each === 'string') continue
    const { version, error, count } = each
    const result = error === undefined ? `version ${version}` : `${error.code}: ${error.message}`
    all[result] = (all[result] ?? 0) + count
  }
  return all
}
