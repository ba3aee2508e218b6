// A file of fixed size that tells when a name was last touched, for any number of names. It works like a
// Bloom filter of timestamps: a touch writes its time to several slots, and a lookup takes the earliest of
// them. Slots are written in place, so several processes can share the file. It is not fsynced.
//
// Invariant: as long as the writers' clocks agree, other names can only make a name's time later.

import { createHash } from 'node:crypto'
import { closeSync, constants, existsSync, mkdirSync, openSync, readSync, writeSync } from 'node:fs'
import { dirname } from 'node:path'

const slotBytes = 8
const slotsPerName = 4

export function touchName(path: string, name: string, now: () => number): void {
  mkdirSync(dirname(path), { recursive: true })
  const file = openSync(path, constants.O_WRONLY | constants.O_CREAT)
  try {
    const slot = Buffer.alloc(slotBytes)
    for (const offset of offsetsOf(name)) {
      slot.writeDoubleLE(now())
      writeSync(file, slot, 0, slotBytes, offset)
    }
  } finally {
    closeSync(file)
  }
}

export function mayBeTouched(path: string, name: string, since: number): boolean {
  if (!existsSync(path)) return false
  const file = openSync(path, 'r')
  try {
    const slot = Buffer.alloc(slotBytes)
    return offsetsOf(name).every(
      (offset) => readSync(file, slot, 0, slotBytes, offset) === slotBytes && slot.readDoubleLE() > since,
    )
  } finally {
    closeSync(file)
  }
}

/** There are 65,536 slots, which take 512 KiB. */
function offsetsOf(name: string): number[] {
  const hash = createHash('sha256').update(name).digest()
  return Array.from({ length: slotsPerName }, (_, at) => slotBytes * hash.readUInt16LE(2 * at))
}
