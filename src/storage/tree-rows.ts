// The rows that persist a node's hash trees, so that a restart need not read every object. They hold each
// partition's leaves at a checkpoint, and the changes of each batch since then. A batch and its changes are
// written together, so they always agree. A slot is (copies - 1) * 2^16 + partition.
//
//     't' 'v'                       format, partitions, leaves per tree; present while the rest is complete
//     't' 'p' slot (3 bytes)        the leaves at the checkpoint, two words each, crc32
//     't' 'd' sequence (7 bytes)    the changes of one batch: u32 slot, u16 leaf, u32, u32 each, crc32
//     't' 'u' partition (2 bytes)   this partition's tree rows are unsound: reread its objects

import { Malformed, Reader, Writer } from '../base/bytes.js'
import { isSealed, sealed } from '../base/crc.js'
import type { Partition } from '../base/units.js'
import { sequenceName } from './row-keys.js'
import type { RowKey } from './store.js'

const format = 1
const writer = new Writer(16 * 1024)

export const treeBounds = { after: 't', before: 'u' } as const
export const unsoundBounds = { after: 'tu', before: 'tv' } as const
export const treeMarkerRow: RowKey = 'tv'

export interface LeafChange {
  readonly slot: number
  readonly leaf: number
  readonly high: number
  readonly low: number
}

export function leavesRow(slot: number): RowKey {
  return `tp${String.fromCharCode(slot >>> 16, (slot >>> 8) & 0xff, slot & 0xff)}`
}

export function unsoundRow(partition: Partition): RowKey {
  return `tu${String.fromCharCode(partition >>> 8, partition & 0xff)}`
}

export function changesRow(sequence: number): RowKey {
  return `td${sequenceName(sequence)}`
}

export function kindOfTreeRow(row: RowKey): string {
  return row.charAt(1)
}

/** Returns the slot in the name of a 'p' row, or the partition in the name of a 'u' row. */
export function numberOfTreeRow(row: RowKey): number {
  let number = 0
  for (let at = 2; at < row.length; at++) number = number * 256 + row.charCodeAt(at)
  return number
}

export function encodeMarker(partitions: number, leaves: number): Uint8Array {
  writer.reset()
  writer.u8(format)
  writer.u32(partitions)
  writer.u32(leaves)
  return writer.copy()
}

export function isMarker(bytes: Uint8Array, partitions: number, leaves: number): boolean {
  return Buffer.compare(bytes, encodeMarker(partitions, leaves)) === 0
}

export function encodeLeaves(words: Uint32Array): Uint8Array {
  writer.reset()
  for (const word of words) writer.u32(word)
  return sealed(writer)
}

export function decodeLeaves(bytes: Uint8Array, leaves: number): Uint32Array {
  const reader = opened(bytes)
  if (reader.rest !== 8 * leaves) throw new Malformed('a hash tree has the wrong size')
  const words = new Uint32Array(2 * leaves)
  for (let i = 0; i < words.length; i++) words[i] = reader.u32()
  return words
}

/** Collects a batch's changes as plain numbers, because there is one per write. */
export class LeafChanges {
  count = 0
  /** Four words per change: slot, leaf, high and low. */
  private words = new Uint32Array(4 * 256)

  add(slot: number, leaf: number, high: number, low: number): void {
    if (high === 0 && low === 0) return
    const at = 4 * this.count++
    if (at === this.words.length) {
      const grown = new Uint32Array(2 * at)
      grown.set(this.words)
      this.words = grown
    }
    this.words[at] = slot
    this.words[at + 1] = leaf
    this.words[at + 2] = high
    this.words[at + 3] = low
  }

  eachSlot(visit: (slot: number) => void): void {
    for (let at = 0; at < 4 * this.count; at += 4) visit(this.words[at] as number)
  }

  clear(): void {
    this.count = 0
  }

  encoded(): Uint8Array {
    writer.reset()
    for (let at = 0; at < 4 * this.count; at += 4) {
      writer.u32(this.words[at] as number)
      writer.u16(this.words[at + 1] as number)
      writer.u32(this.words[at + 2] as number)
      writer.u32(this.words[at + 3] as number)
    }
    return sealed(writer)
  }
}

export function decodeChanges(bytes: Uint8Array): LeafChange[] {
  const reader = opened(bytes)
  const changes: LeafChange[] = []
  while (reader.rest > 0) {
    changes.push({ slot: reader.u32(), leaf: reader.u16(), high: reader.u32(), low: reader.u32() })
  }
  return changes
}

function opened(bytes: Uint8Array): Reader {
  if (!isSealed(bytes)) throw new Malformed('invalid hash tree row')
  return new Reader(bytes, 0, bytes.length - 4)
}
