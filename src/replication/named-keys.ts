// A compact set of the keys that the home has mentioned. It stores 48 bits of each key, in about 16 bytes.
// The false positive rate is size / 2^48.

import type { HomeKey } from './home.js'

const tablesCount = 256
const slotsMin = 16

export class NamedKeys {
  /**
   * Hash tables with open addressing and linear probing, in which 0 marks an empty slot. There are many small
   * tables because resizing one large table would stall the thread.
   */
  private readonly tables = Array.from({ length: tablesCount }, () => new Float64Array(slotsMin))
  private readonly counts = new Int32Array(tablesCount)

  add(key: HomeKey): void {
    const { at, number } = placeOf(key)
    const table = this.tables[at] as Float64Array
    const slot = slotOf(table, number)
    if (table[slot] === number) return
    table[slot] = number
    const count = (this.counts[at] as number) + 1
    this.counts[at] = count
    if (count * 2 <= table.length) return
    const grown = new Float64Array(table.length * 2)
    for (const each of table) if (each !== 0) grown[slotOf(grown, each)] = each
    this.tables[at] = grown
  }

  has(key: HomeKey): boolean {
    const { at, number } = placeOf(key)
    const table = this.tables[at] as Float64Array
    return table[slotOf(table, number)] === number
  }
}

function placeOf(key: HomeKey): { at: number; number: number } {
  const bytes = Buffer.from(key, 'base64url')
  return { at: bytes[15] as number, number: bytes.readUIntBE(0, 6) + 1 }
}

/** Returns the slot that holds this number, or the empty slot where it belongs. */
function slotOf(table: Float64Array, number: number): number {
  let slot = number % table.length
  while (table[slot] !== 0 && table[slot] !== number) slot = (slot + 1) % table.length
  return slot
}
