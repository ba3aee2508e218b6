// Passes the cache front from one holder process to the next, with the records that its nodes have not
// stored.
//
// Invariant: once a term has begun, no thread of an earlier term links a record, however late it resumes. The
// new holder does not know the leases of such a thread, so a delete could not revoke them.

import { limits } from '../../base/limits.js'
import type { ClearedKeys } from '../shared/generations.js'
import { hasUsedLogs } from './logs.js'
import { type FrontMemory, nodeAt, nodeWord, termWord } from './memory.js'
import { FrontSlots } from './slots.js'

/** Call this before any node or client of the new holder uses the front. */
export function beginTerm(memory: FrontMemory): void {
  const ended = memory.add(termWord, 1)
  for (let node = 1; node <= limits.nodesMax; node++) {
    const at = nodeAt(node)
    const epoch = memory.load(at + nodeWord.epoch)
    if (epoch === 0) continue
    memory.store(at + nodeWord.lastEpoch, epoch)
    memory.store(at + nodeWord.lastTerm, ended + 1)
    // No thread of the new term reads a node's buffer until that node has verified it, and has started.
    memory.store(at + nodeWord.epoch, 0)
  }
  forEachSlot(memory, (slots, slot) => slots.touch(slot))
}

export function isInherited(memory: FrontMemory): boolean {
  return memory.load(termWord) > 0
}

/** Whether a node would unlink a record without storing it. No thread may be draining. */
export function hasClearedRecords(memory: FrontMemory, cleared: ClearedKeys): boolean {
  let isFound = false
  forEachSlot(memory, (slots, slot) => {
    isFound ||= slots.recordsOf(memory.load(slot)).some(({ key }) => cleared.has(key))
  })
  return isFound
}

/** Turns all records into deletes, if their keys may have changed under a holder that did not see them. */
export function voidAllRecords(memory: FrontMemory): void {
  forEachSlot(memory, (slots, slot) => slots.voidRecords(slot))
}

function forEachSlot(memory: FrontMemory, visit: (slots: FrontSlots, slot: number) => void): void {
  if (!hasUsedLogs(memory)) return
  const slots = new FrontSlots(memory)
  for (let index = 0; index < memory.shape.slots; index++) visit(slots, memory.slotsWord + index * 2)
}
