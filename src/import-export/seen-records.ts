// Remembers the records that an import has seen, to tell a repeated record from a different one with its key.

import { hash } from 'node:crypto'
import { SeenKeys } from './seen-keys.js'

/** `line` is always the whole record in the format of an export, including its key. */
export class SeenRecords {
  private readonly keys = new SeenKeys()
  private readonly lines = new SeenKeys()

  /** Whether a record with this key, and with other content, was added. */
  conflictsWith(key: Buffer, line: Buffer): boolean {
    return this.keys.has(key) && !this.lines.has(digestOf(line))
  }

  /** Returns false if a record with this key was added before. */
  add(key: Buffer, line: Buffer): boolean {
    this.lines.add(digestOf(line))
    return this.keys.add(key)
  }
}

/** The table's own hash would be slow for large values. */
function digestOf(line: Buffer): Buffer {
  return hash('sha256', line, 'buffer').subarray(0, 16)
}
