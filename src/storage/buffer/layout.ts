// The memory layout of an object buffer: one SharedArrayBuffer a node, written by the node's thread, read by every thread.
//
//     header | pools | segment table | index | second index area | segments: entry entry ... | entry ...
//     pools, a row:               a bucket with a limit of its own, and its use   (pools.ts)
//     segment table, a segment:   generation, queue                               (arena.ts)
//     index, a slot:              hash, unit of the entry; and a byte of uses     (object-index.ts, levels.ts)
//     entry:                      header of 7 words, key, value; padded to 8 bytes
//
// A `unit` is an offset of 8 bytes from the start of the memory. No entry has unit 0, so 0 marks an empty slot.
// Invariant: the key and value of an entry never change while its segment keeps its generation.
// All else that a node knows of its buffer is counted anew when its next life adopts the memory (adopt.ts).

import { readFileSync } from 'node:fs'
import { assert } from '../../base/assert.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { libc } from '../../base/system/libc.js'
import { createSharedMemory, takeOverMemory } from '../../base/system/shared-memory.js'
import type { Incarnation, NodeId } from '../../base/units.js'
import { type Geometry, slotsAt, smallestLevel } from './levels.js'

const magic = 0x0b7ec7b1 | 0
const headerBytes = 256
const KiB = 1024
/** Only tests use so little. */
const budgetBytesMin = 64 * KiB
/** The longest Buffer of Node 20, less 1 MiB. Offsets in units fit 32-bit arithmetic. */
const budgetBytesMax = 4 * KiB * KiB * KiB - KiB * KiB
/** Smaller memories have fewer pools. */
const manyPoolsBytesMin = KiB * KiB
const fewPools = 4
const segmentBytesMin = 2 * KiB
const segmentBytesMax = 256 * KiB
/** With 8 of 10 slots taken, objects of 120 bytes fill all memory. */
const budgetBytesPerSlot = 112
/** Hash (4), unit (4), uses (1). */
const slotBytes = 9

/** The header's words that change. Words 0 to 7 hold the magic number and the geometry. */
export const headerWord = {
  /**
   * Level of the index (levels.ts). Every read loads it and it seldom changes, so it has a cache line apart
   * from `moveCount`.
   */
  level: 8,
  /**
   * 1 once a third of the segments has been used. Eviction needs the uses from then on, so readers begin to
   * count them.
   */
  countsReads: 9,
  /**
   * A sequence lock: odd while the writer moves slots of the index. A reader that found nothing then searches
   * again.
   */
  moveCount: 16,
  /** 1 while memory holds every object that has a row, except where `lacksLimited` says otherwise. */
  hasAllRows: 17,
  /** 1 since the first write. Such memory must be adopted before it is written again. */
  wasWritten: 18,
  /** 1 while a deleted object may still have its row. If the node dies now, its next life finds that row. */
  hasPendingDeletes: 19,
  /** 1 once every object of the redo log is in memory or has its row. */
  isLogRestored: 20,
  /** 1 while the node has all that it has acknowledged, in memory or in its store. */
  isNodeComplete: 21,
  /**
   * While the index grows: the new level + 1. The area that the index does not use may then hold slots.
   * Otherwise 0.
   */
  growing: 22,
  /** 1 once memory may lack objects that have a row, of buckets with a limit of their own. */
  lacksLimited: 23,
  // 24 to 27: the owner, see below
} as const

/** First word of the pools, and words of a row (`poolWord` in pools.ts). */
export const poolsWord = headerBytes / 4
export const poolRowWords = 24

/** Seven words, see `entryWord`. */
export const entryHeaderBytes = 28
export const entryWord = {
  hash: 0,
  /**
   * Bits 0-3: `entryState`. Bits 4-7: copies of the row's object, less one. Bits 8-31: length of the key. All
   * in one word, so that one store changes the state.
   */
  state: 1,
  valueLength: 2,
  /** Number of the put that wrote the entry, modulo 2^32. */
  sequence: 3,
  /** Signature of the key's row while the row is older than the entry; (0, 0) if the key has no row. */
  storedHigh: 4,
  storedLow: 5,
  /** Checksum of key and value (`entrySum`); 0 for large entries. */
  sum: 6,
} as const

/** Longer entries have no sum: the CRC-32 of the object is as fast for them. */
const summedWordsMax = 512

/** Checksum over length, key and value. `words` is the object buffer, or a copy of the entry. */
export function entrySum(words: Int32Array, from: number, entryBytes: number): number {
  const count = (entryBytes + 3) >>> 2
  return count > summedWordsMax
    ? 0
    : wordSum(words, from + (entryHeaderBytes >>> 2), from + count) ^ entryBytes
}

/** `flushing` is set beside `unflushed` while the entry's row is being written. */
export const entryState = { flushed: 0, unflushed: 1, volatile: 2, flushing: 4, mask: 0x0f } as const
export const copiesShift = 4
export const copiesMask = 0xf0
export const keyLengthShift = 8

/** An eighth of all memory, so that a large object finds room beside others. */
export function objectBytesMaxOf(memoryBytes: number): number {
  return Math.floor(memoryBytes / 8)
}

/** Room for the key and the header of an entry. The object buffer limits an entry as a whole. */
export const mergedMarginBytes = 70_000

function align(value: number, to: number): number {
  return Math.ceil(value / to) * to
}

function geometry(budgetBytes: number): Geometry {
  let segmentBytes = segmentBytesMax
  while (segmentBytes > segmentBytesMin && segmentBytes * 32 > budgetBytes) segmentBytes /= 2
  // A search never wraps around: keys whose home is near the end spill into extra slots behind it.
  const homes = Math.floor(budgetBytes / budgetBytesPerSlot)
  const indexBytes = slotsAt(homes, 0) * slotBytes
  const smallBytes = smallestLevel(homes) === 0 ? 0 : slotsAt(homes, 1) * slotBytes
  const pools = budgetBytes < manyPoolsBytesMin ? fewPools : limits.bucketsWithMemoryMax
  const tableByte = headerBytes + pools * poolRowWords * 4
  const rest = budgetBytes - tableByte - indexBytes - smallBytes - 4 * 64
  const segments = Math.floor(rest / (segmentBytes + 8))
  const indexByte = align(tableByte + segments * 8, 64)
  const smallByte = align(indexByte + indexBytes, 64)
  const arenaByte = align(smallByte + smallBytes, 64)
  return {
    homes,
    segments,
    segmentUnits: segmentBytes / 8,
    segmentUnitsShift: Math.log2(segmentBytes / 8),
    pools,
    tableWord: tableByte / 4,
    indexWord: indexByte / 4,
    smallWord: smallByte / 4,
    arenaUnit: arenaByte / 8,
    totalBytes: arenaByte + segments * segmentBytes,
  }
}

/** Size of the buffer for this budget. It exceeds the budget only below 64 KiB. */
export function objectBufferBytes(budgetBytes: number): number {
  if (!(budgetBytes <= budgetBytesMax)) {
    throw new RingspunError('option-invalid', `a node's memory ends at ${budgetBytesMax} bytes`, {
      limit: budgetBytesMax,
      value: budgetBytes,
    })
  }
  return geometry(Math.max(budgetBytesMin, Math.floor(budgetBytes))).totalBytes
}

/** The memory that the last holder had for this node, if it is of the same size and another process still has it. */
export function takeOverObjectBuffer(budgetBytes: number, node: NodeId): SharedArrayBuffer | undefined {
  return takeOverMemory('object buffer', objectBufferBytes(budgetBytes), (memory) => {
    const isWhole = Atomics.load(new Int32Array(memory, 0, 1), 0) === magic
    return isWhole && ownerOf(memory).node === node
  })
}

/**
 * Makes the memory for the objects of one node. Its pages become resident when they are used, the low ones
 * first.
 */
export function createObjectBuffer(budgetBytes: number): SharedArrayBuffer {
  const totalBytes = objectBufferBytes(budgetBytes)
  const memory = createSharedMemory('object buffer', totalBytes)
  useLargePages(memory)
  const words = new Int32Array(memory, 0, headerBytes / 4)
  const shape = geometry(Math.max(budgetBytesMin, Math.floor(budgetBytes)))
  const { homes, segments, segmentUnits, tableWord, indexWord, smallWord, arenaUnit } = shape
  words.set([0, homes, segments, segmentUnits, tableWord, indexWord, smallWord, arenaUnit])
  words[headerWord.level] = smallestLevel(homes)
  Atomics.store(words, 0, magic)
  return memory
}

/** Reads the geometry from the header. */
export function geometryOf(memory: SharedArrayBuffer): Geometry {
  const words = new Int32Array(memory, 0, headerBytes / 4)
  assert(Atomics.load(words, 0) === magic, 'an object buffer is made by createObjectBuffer')
  const at = (word: number) => words[word] as number
  const [homes, segments, segmentUnits] = [at(1), at(2), at(3)]
  const [tableWord, indexWord, smallWord, arenaUnit] = [at(4), at(5), at(6), at(7)]
  return {
    homes,
    segments,
    segmentUnits,
    segmentUnitsShift: Math.log2(segmentUnits),
    pools: (tableWord - poolsWord) / poolRowWords,
    tableWord,
    indexWord,
    smallWord,
    arenaUnit,
    totalBytes: memory.byteLength,
  }
}

/** Size of an entry in units. */
export function entryUnits(keyLength: number, valueLength: number): number {
  return (entryHeaderBytes + keyLength + valueLength + 7) >>> 3
}

// A fast checksum of words in memory: a third of the time of a CRC-32 by tables, which must also be in the processor's first
// cache. It detects words that changed since it was made. For data on disk or from another thread use `crc32`.
//
// Each word is mixed in by invertible steps (xor, rotation, odd factor), so a change within one word always changes the sum,
// and other changes do with a probability of 1 - 2^-32. There are four lanes, because each step waits for the previous one in
// its lane.

/** 2^32 / golden ratio, odd. */
const factor = 0x9e3779b1

export function wordSum(words: Int32Array, start: number, end: number): number {
  let a = end - start
  let b = 1
  let c = 2
  let d = 3
  let at = start
  for (; at + 3 < end; at += 4) {
    a = Math.imul(((a << 5) | (a >>> 27)) ^ (words[at] as number), factor)
    b = Math.imul(((b << 5) | (b >>> 27)) ^ (words[at + 1] as number), factor)
    c = Math.imul(((c << 5) | (c >>> 27)) ^ (words[at + 2] as number), factor)
    d = Math.imul(((d << 5) | (d >>> 27)) ^ (words[at + 3] as number), factor)
  }
  for (; at < end; at++) a = Math.imul(((a << 5) | (a >>> 27)) ^ (words[at] as number), factor)
  return a ^ ((b << 8) | (b >>> 24)) ^ ((c << 16) | (c >>> 16)) ^ ((d << 24) | (d >>> 8))
}

// Which life of which node has written an object buffer last. Memory that has outlived its process is taken over only while the store
// still names the same life. If another process has opened the store since, its rows may be newer than memory.
//
// Invariant: memory names a life only after the store does. A death in between costs the memory, never a write.

const nodeWord = 24
/** In doubles. */
const incarnationAt = 13
const ownerBytes = (incarnationAt + 1) * 8

export interface Owner {
  /** 0: no node has used this memory. */
  readonly node: NodeId
  readonly incarnation: Incarnation
}

export function ownerOf(memory: SharedArrayBuffer): Owner {
  return {
    node: Atomics.load(new Int32Array(memory, 0, ownerBytes / 4), nodeWord),
    incarnation: new Float64Array(memory, 0, ownerBytes / 8)[incarnationAt] as Incarnation,
  }
}

export function setOwner(memory: SharedArrayBuffer, { node, incarnation }: Owner): void {
  new Float64Array(memory, 0, ownerBytes / 8)[incarnationAt] = incarnation
  Atomics.store(new Int32Array(memory, 0, ownerBytes / 4), nodeWord, node)
}

// Asks Linux to back an object buffer with pages of 2 MiB instead of 4 KiB (madvise). Reads go to random addresses, and each miss of
// the processor's page table cache (TLB) costs a walk through the page tables. Without koffi, or on other systems, pages stay small.

const pageBytes = 2 * 1024 * 1024
/** MADV_HUGEPAGE of <sys/mman.h>. */
const hugePage = 14

type Advise = (memory: SharedArrayBuffer) => boolean

/** Loaded once a process. */
let advise: Advise | undefined

/** True if the kernel accepted the advice. It uses large pages as far as it finds any. */
export function useLargePages(memory: SharedArrayBuffer): boolean {
  // Smaller memory may not contain a whole large page.
  if (memory.byteLength < 2 * pageBytes) return false
  advise ??= load()
  return advise(memory)
}

function load(): Advise {
  try {
    const mode = readFileSync('/sys/kernel/mm/transparent_hugepage/enabled', 'utf8')
    if (!mode.includes('[madvise]')) return () => false
    const system = libc()
    if (system === undefined) return () => false
    return (memory) => {
      const size = BigInt(pageBytes)
      const begin = system.addressOf(memory)
      const from = ((begin + size - 1n) / size) * size
      const to = ((begin + BigInt(memory.byteLength)) / size) * size
      return system.madvise(from, Number(to - from), hugePage) === 0
    }
  } catch {
    // Another system, or a sandbox without /sys.
    return () => false
  }
}
