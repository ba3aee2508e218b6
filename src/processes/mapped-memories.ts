// Names shared memory by its place in the process that has made it (src/base/system/shared-memory.ts).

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
import { statusTableBytes } from '../runtime/shared/status-table.js'
import type { MemoryNames } from './socket-port.js'

export const mappedMemories: MemoryNames = {
  nameOf: (memory) => {
    const name = describeMemory(memory)
    assert(name !== undefined, 'the holder offers its memory before it makes any')
    return name
  },
  memoryOf: (name) => openMemory(name as MemoryName),
}

/** A piece of the holder's memory, by which other processes try whether they can open it. */
export interface OfferedMemory {
  readonly name: MemoryName
  /** Keeps the piece. */
  readonly memory: SharedArrayBuffer
}

/** From now on other processes can open the memory that this one makes. Throws the reason where that is not possible. */
export function offerMemories(folder: string): OfferedMemory {
  offerMemory(folder, statusTableBytes)
  const memory = createSharedMemory('clock', 8)
  return { memory, name: describeMemory(memory) as MemoryName }
}

/** Why this process cannot have the memory of a holder; undefined when it can. `name`: of its `OfferedMemory`. */
export function obstacleTo(name: MemoryName): string | undefined {
  const obstacle = canMapMemory()
  if (obstacle !== undefined) return obstacle
  try {
    // Root could use the memory of every user, but only root can open the pipe by which root's threads are woken.
    if (statSync(name.path).uid !== process.geteuid?.()) return 'the holder belongs to another user'
    openMemory(name)
  } catch (error) {
    return (error as Error).message
  }
  return undefined
}

/** The warning for a process that reads by messages without having asked for it. Undefined where that is normal. */
export function missingMemoryWarning(): string | undefined {
  if (process.platform !== 'linux' || runtime !== 'node') return undefined
  const elsewhere =
    'the holder process runs in another container or as another user, or its log has the reason'
  const binary = () => `; a build that copies files must include ${koffiBinaries().map(String).join(' or ')}`
  const reason = (canMapMemory() ?? elsewhere) + (libc() === undefined ? binary() : '')
  return `this process cannot use shared memory, so reads are slower and getSync and peek return undefined: ${reason}. Set shared: { memory: 'socket' } if that is intended`
}
