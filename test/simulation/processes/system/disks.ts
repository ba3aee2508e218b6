// The stores of the simulated nodes. Each is a `MemoryStore` that outlives its thread and its process.

import { existsSync, mkdirSync } from 'node:fs'
import { createMemoryStore, type MemoryStore } from '../../../../dist/storage/memory-store.js'
import { currentThread, perSystem, type Thread } from './thread.js'

interface Disk {
  store: MemoryStore
  /** The thread that last opened the store, and gets its callbacks. */
  thread: Thread
}

const disks = perSystem(() => new Map<string, Disk>())

/** Replaces `openRocksStore`. */
export function openStore(folder: string, done: (error: undefined, store: MemoryStore) => void): void {
  const thread = currentThread()
  const known = existsSync(folder) ? disks().get(folder) : undefined
  const schedule = (task: () => void) => disk.thread.post(thread.system.diskMs, task)
  const store = known?.store.crash('process') ?? createMemoryStore(schedule)
  const disk: Disk = Object.assign(known ?? {}, { thread, store })
  mkdirSync(folder, { recursive: true })
  disks().set(folder, disk)
  thread.soon(() => done(undefined, store))
}
