// Begins the threads of nodes, also before the nodes are known. A thread takes longer to begin than a store takes to open, and needs
// nothing of the data directory until then. So threads begin while their opener reads the directory and makes shared memory.
//
// Invariant: each thread is taken once, and none that has ended.

import { getEnvironmentData, setEnvironmentData, type Worker } from 'node:worker_threads'
import type { Piscina } from 'piscina'
import { loadPackage } from '../../base/system/load-package.js'
import { availableBytes } from '../../base/system/machine-memory.js'
import { findProgram, nodeProgram } from '../../program.js'
import { threadFlags } from './thread-flags.js'

const heapMiBMax = 1_024

export interface ReadyThread {
  readonly pool: Piscina
  readonly worker: Worker | undefined
  /** Resolves when the thread has exited. */
  readonly exited: Promise<void>
}

const ready = new Set<ReadyThread>()

/** 64 MiB, and less below 4 GiB of memory: every node touches all of its young generation. */
function youngMiB(): number {
  return Math.min(64, Math.max(8, Math.floor(availableBytes() / 64 / 2 ** 20)))
}

export function beginThread(): ReadyThread {
  const { href: filename } = findProgram(nodeProgram)
  // In a bundle an import of this package would fail before this error.
  const { Piscina: Pool } = loadPackage('piscina') as typeof import('piscina')
  const pool = new Pool({
    filename,
    name: 'live',
    minThreads: 1,
    maxThreads: 1,
    concurrentTasksPerWorker: 1,
    atomics: 'disabled',
    ...threadFlags(),
    // Most garbage dies with its turn: with a large young generation the collector seldom finds any of it alive.
    // Objects of the store are not in the heap, so a node that reaches this limit is faulty.
    resourceLimits: { maxYoungGenerationSizeMb: youngMiB(), maxOldGenerationSizeMb: heapMiBMax },
  })
  // Piscina reports errors here that belong to no task; the exit of the thread follows them.
  pool.on('error', () => {})
  const worker = pool.threads[0]
  const exited = new Promise<void>((resolve) => {
    if (worker === undefined) resolve()
    else worker.once('exit', () => resolve())
  })
  return { pool, worker, exited }
}

/** Has so many threads ready for the next nodes. `begun`: threads that have begun already. */
export function prepareThreads(count: number, begun: readonly ReadyThread[] = []): void {
  for (const thread of begun) keep(thread)
  while (ready.size < count) keep(beginThread())
}

function keep(thread: ReadyThread): void {
  ready.add(thread)
  void thread.exited.then(() => {
    if (ready.delete(thread)) void thread.pool.destroy()
  })
}

export function takeThread(): ReadyThread {
  const [thread] = ready
  if (thread === undefined) return beginThread()
  ready.delete(thread)
  return thread
}

/** Ends the threads that no node has taken. */
export async function endReadyThreads(): Promise<void> {
  const left = [...ready]
  ready.clear()
  await Promise.all(left.map(({ pool }) => pool.destroy()))
}

// Where the threads of this process find the code that V8 has made of their program in earlier processes (src/base/system/kept-code.ts). Node
// hands the path to each new thread.

const name = 'ringspun code'

/** For threads that begin from now on. */
export function setCodeFolder(folder: string): void {
  setEnvironmentData(name, folder)
}

export function codeFolder(): string | undefined {
  return getEnvironmentData(name) as unknown as string | undefined
}
