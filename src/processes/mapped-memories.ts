// Passes shared memory between processes by name. A name identifies the memory within the process that
// created it (src/base/system/shared-memory.ts).

import { statSync } from 'node:fs'
import { assert } from '../base/assert.js'
import { libc } from '../base/system/libc.js'
import { runtime } from '../base/system/node-process.js'
import {
  canMapMemory,
  createSharedMemory,
  describeMemory,
  offerMemory,
  openMemory,
} from '../base/system/shared-memory.js'
import type { MemoryName } from '../base/system/shared-pages.js'
import { koffiBinaries } from '../program.js'
import type { MemoryNames } from './socket-port.js'

export const mappedMemories: MemoryNames = {
  nameOf: (memory) => {
    const name = describeMemory(memory)
    assert(name !== undefined, 'the holder must enable memory sharing before it creates shared memory')
    return name
  },
  memoryOf: (name) => openMemory(name as MemoryName),
}

/** A sample of the holder's shared memory, with which other processes test whether they can map it. */
export interface OfferedMemory {
  readonly name: MemoryName
  /** This reference keeps the sample alive. */
  readonly memory: SharedArrayBuffer
}

/** Lets other processes map the shared memory that this process creates from now on. Throws if it cannot. */
export function offerMemories(folder: string): OfferedMemory {
  offerMemory(folder)
  const memory = createSharedMemory('clock', 8)
  return { memory, name: describeMemory(memory) as MemoryName }
}

/**
 * Returns the reason why this process cannot map a holder's memory, or undefined if it can. `name` comes from
 * the holder's `OfferedMemory`.
 */
export function obstacleTo(name: MemoryName): string | undefined {
  const obstacle = canMapMemory()
  if (obstacle !== undefined) return obstacle
  try {
    // Root could map any user's memory, but the holder could not open the pipe that wakes root's threads.
    if (statSync(name.path).uid !== process.geteuid?.()) return 'the holder belongs to another user'
    openMemory(name)
  } catch (error) {
    return (error as Error).message
  }
  return undefined
}

/**
 * Returns the warning for a process that reads with messages although it did not ask to, or undefined on
 * platforms where that is normal.
 */
export function missingMemoryWarning(): string | undefined {
  if (process.platform !== 'linux' || runtime !== 'node') return undefined
  const elsewhere =
    'the holder process runs in another container or as another user, or its log has the reason'
  const binary = () => `; a build that copies files must include ${koffiBinaries().map(String).join(' or ')}`
  const reason = (canMapMemory() ?? elsewhere) + (libc() === undefined ? binary() : '')
  return `this process cannot use shared memory, so reads are slower and getSync and peek return undefined: ${reason}. Set shared: { memory: 'socket' } if that is intended`
}
