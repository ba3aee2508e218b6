// The layout of the cache front: the writes to memory-only caches that have been acknowledged, but that their
// nodes have not stored yet (docs/internals/cache-front.md).
//
//     header | a cache line per node | a cache line per log | slots | a use count per slot | logs
//     slot:    24-bit address of the newest record, 8-bit length of its chain | 32-bit version
//     record:  8-word header, key, value; padded to whole units
//
// Invariant: every ordered access to the front is a method of `FrontMemory`, so that the model test can
// replace it with a weakly ordered memory. Accesses to `words` are plain, and the CPU may reorder them.

import { latin1Slice, setBytes, viewIn } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import { createSharedMemory, loadWord, ordersLoads } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'

/** Addresses and the positions in a log count units of one cache line. */
export const unitBytes = 64
const unitWords = 16
const slotsMin = 16_384

/** Counts the holders that have taken this memory over. Words 0 to 3 and `reserveWord` hold the shape. */
export const termWord = 4
const reserveWord = 5

export const nodeWord = {
  /** The epoch of the last ring that the node has adopted, plus 1. */
  epoch: 0,
  /** 1 if a writer has asked the node to drain. */
  isRequested: 1,
  /** Incremented whenever the node drains, which shows that it is running. */
  progress: 2,
  /** The value of `epoch` at the end of the last term in which the node ran, and that term plus 1. */
  lastEpoch: 3,
  lastTerm: 4,
} as const

export const recordWord = {
  previous: 0,
  hash: 1,
  keyLength: 2,
  /** -1 for a delete. */
  valueLength: 3,
  /** The epoch of the ring in which the record was written. In any other, it counts as a delete. */
  epoch: 4,
  /** The node's count of written units at the time, which orders the records by age. */
  sequence: 5,
  expiresLow: 6,
  expiresHigh: 7,
  key: 8,
} as const

export interface FrontShape {
  readonly partitions: number
  readonly slots: number
  readonly logs: number
  readonly logUnits: number
  /** How many of the logs, at the end, take only the deletes for nodes that are stuck. */
  readonly reserve?: number
}

/** `memoryBytes` is the size of one node's object buffer, which the logs outside the reserve never exceed. */
export function frontShape(partitions: number, memoryBytes: number): FrontShape {
  const reserve = limits.frontReserveLogs
  const logBytes = Math.min(limits.frontLogBytesMax, memoryBytes / limits.frontLogs)
  // Every slot lies within one partition, and so has one primary.
  const slots = partitions * Math.ceil(slotsMin / partitions)
  return {
    partitions,
    slots,
    logs: limits.frontLogs + reserve,
    logUnits: Math.floor(logBytes / unitBytes),
    reserve,
  }
}

/** Returns the offset of a node's words. */
export function nodeAt(node: NodeId): number {
  return (1 + 2 * node) * unitWords
}

/** Returns the offset of the count of units written for a node. Readers never load its cache line. */
export function writtenAt(node: NodeId): number {
  return (2 + 2 * node) * unitWords
}

/** Returns the offset of the slot that a node last began to drain. Its records may be stored, yet linked. */
export function drainingAt(node: NodeId): number {
  return writtenAt(node) + 1
}

const logsWord = nodeAt(1 + limits.nodesMax)

/** Returns the offset of a log's words (logs.ts). */
export function logAt(log: number): number {
  return logsWord + log * unitWords
}

function recordsWordOf({ logs, slots }: FrontShape): number {
  return logAt(logs) + Math.ceil((slots * 9) / unitBytes) * unitWords
}

export function frontBytes(shape: FrontShape): number {
  return recordsWordOf(shape) * 4 + shape.logs * shape.logUnits * unitBytes
}

/** The pages of a log become resident when a writer first needs that log. */
export function createFront(shape: FrontShape): SharedArrayBuffer {
  const memory = createSharedMemory('cache front', frontBytes(shape))
  const header = new Int32Array(memory, 0, unitWords)
  header.set([shape.partitions, shape.slots, shape.logs, shape.logUnits])
  header[reserveWord] = shape.reserve ?? 0
  return memory
}

/** The offset of a record's value. It is aligned, because V8 copies shared memory faster then. */
export function valueByte(keyLength: number): number {
  return recordWord.key * 4 + ((keyLength + 8) & ~7)
}

export function recordUnits(keyLength: number, valueLength: number): number {
  return Math.ceil((valueByte(keyLength) + valueLength) / unitBytes)
}

/** The operands of a compare-and-swap, as words and as 64-bit integers. */
const operandWords = new Int32Array(4)
const operands = new BigInt64Array(operandWords.buffer)

export class FrontMemory {
  readonly shape: Required<FrontShape>
  readonly words: Int32Array
  /** The offset of the first slot. */
  readonly slotsWord: number
  /** How often each slot's records were read. A lost update only affects eviction. */
  readonly uses: Uint8Array
  private readonly recordsWord: number
  private readonly pairs: BigInt64Array
  private readonly bytes: Buffer
  private own: Int32Array | undefined

  constructor(private readonly buffer: SharedArrayBuffer) {
    const { byteLength } = buffer
    this.words = new Int32Array(buffer, 0, byteLength / 4)
    this.pairs = new BigInt64Array(buffer, 0, byteLength / 8)
    this.bytes = Buffer.from(buffer, 0, byteLength)
    const [partitions = 0, slots = 0, logs = 0, logUnits = 0] = this.words
    this.shape = { partitions, slots, logs, logUnits, reserve: this.words[reserveWord] as number }
    this.slotsWord = logAt(logs)
    this.uses = new Uint8Array(buffer, (this.slotsWord + slots * 2) * 4, slots)
    this.recordsWord = recordsWordOf(this.shape)
  }

  /** Returns the offset of the record with this address. */
  recordAt(address: number): number {
    return this.recordsWord + address * unitWords
  }

  /** Like `load`, but cheaper. The compiler may reuse its result, so it cannot validate earlier loads. */
  peek(at: number): number {
    return loadWord(this.words, at)
  }

  load(at: number): number {
    return Atomics.load(this.words, at)
  }

  store(at: number, value: number): void {
    Atomics.store(this.words, at, value)
  }

  /** Returns the previous value. */
  add(at: number, value: number): number {
    return Atomics.add(this.words, at, value)
  }

  swap(at: number, expected: number, value: number): boolean {
    return Atomics.compareExchange(this.words, at, expected, value) === expected
  }

  /** Replaces a slot's chain and increments its version, unless either has changed. */
  swapSlot(slot: number, chain: number, version: number, next: number): boolean {
    operandWords[0] = chain
    operandWords[1] = version
    operandWords[2] = next
    operandWords[3] = version + 1
    const expected = operands[0] as bigint
    return Atomics.compareExchange(this.pairs, slot >>> 1, expected, operands[1] as bigint) === expected
  }

  /** Makes earlier plain loads complete before later loads, as in storage/buffer/reader.ts. */
  fence(): void {
    if (ordersLoads) return
    this.own ??= new Int32Array(createSharedMemory('word of one thread', 4), 0, 1)
    Atomics.store(this.own, 0, 0)
  }

  writeBytes(start: number, source: Uint8Array): void {
    setBytes(this.bytes, source, start)
  }

  bytesAt(start: number, length: number): Uint8Array {
    return viewIn(this.buffer, start, start + length)
  }

  textAt(start: number, length: number): string {
    return latin1Slice(this.bytes, start, start + length)
  }
}
