// Keeps a corrupt log from hanging RocksDB (docs/internals/dependencies.md). RocksDB 10.5 reads the type of a
// record before it verifies the checksum, and loops forever if that type belongs to a recycled log. One
// flipped bit is enough. The store never recycles logs, so such a type is always corrupt. It is replaced with
// an undefined type, for which RocksDB reports a checksum mismatch.
//
// Invariant: a block of a log is changed only if it is corrupt already.

import { closeSync, openSync, readdirSync, readSync, writeSync } from 'node:fs'
import { join } from 'node:path'

/** A record never crosses a block. Its header is a checksum (u32), a length (u16) and a type (u8). */
export const blockBytes = 32 * 1024
export const lengthAt = 4
export const typeAt = 6
export const headerBytes = 7
const recycledTypes: ReadonlySet<number> = new Set([5, 6, 7, 8, 11, 131])
const undefinedType = Uint8Array.of(127)

/** Checks the write-ahead logs and the manifest, which has the same format. Call it before opening `dir`. */
export function replaceRecycledTypes(dir: string): void {
  for (const name of readdirSync(dir)) {
    if (!/^(\d+\.log|MANIFEST-\d+)$/.test(name)) continue
    const file = openSync(join(dir, name), 'r+')
    try {
      replaceInFile(file)
    } finally {
      closeSync(file)
    }
  }
}

function replaceInFile(file: number): void {
  const block = Buffer.allocUnsafe(blockBytes)
  for (let start = 0, length = blockBytes; length === blockBytes; start += blockBytes) {
    length = readSync(file, block, 0, blockBytes, start)
    for (let at = 0; at + headerBytes <= length; at += headerBytes + block.readUInt16LE(at + lengthAt))
      if (recycledTypes.has(block.readUInt8(at + typeAt)))
        writeSync(file, undefinedType, 0, 1, start + at + typeAt)
  }
}
