// Backs a SharedArrayBuffer with the pages of a file, so that several processes read and write the same
// memory. It works only on Linux.
//
// V8 gives each growable SharedArrayBuffer its own mapping of whole pages, and releases it with munmap, so
// mmap can replace those pages. No specification guarantees this, so `tryPages` and test/assumptions verify
// it.
//
// Anonymous files (memfd) need no space in /dev/shm. They are sealed against shrinking, which would kill
// every process that uses the last pages.

import { fstatSync, ftruncateSync, readFileSync, readSync, writeSync } from 'node:fs'
import { attempt } from './attempt.js'
import { type Libc, libc } from './libc.js'

// Constants from <sys/mman.h> and <fcntl.h>.
const PROT_READ = 0x1
const PROT_WRITE = 0x2
const MAP_SHARED = 0x1
const MAP_FIXED = 0x10
const MFD_CLOEXEC = 0x1
const MFD_ALLOW_SEALING = 0x2
const MFD_NOEXEC_SEAL = 0x8
const F_ADD_SEALS = 1033
const F_SEAL_SEAL = 0x1
const F_SEAL_SHRINK = 0x2

/** The location at which another process of the same user can find a memory region. It is plain data. */
export interface MemoryName {
  readonly path: string
  /** The file's inode, which is checked because process IDs and descriptors are reused. */
  readonly file: number
  readonly from: number
  readonly bytes: number
  /** Set for a region that starts smaller, and that each process grows up to `bytes`. */
  readonly firstBytes?: number
  /** Set for a region that the next holder process may want (shared-memory.ts). */
  readonly keeping?: { readonly kind: string; readonly directory: string; readonly since: number }
  /** Set for the status table: the file to map over its end (fence-file.ts). */
  readonly fence?: MemoryName
}

function system(): Libc {
  const found = libc()
  if (found === undefined)
    throw new Error('the optional package koffi is not installed, or does not work on this system')
  return found
}

/** Rounds `bytes` up to a whole number of pages. */
function wholePages(bytes: number): number {
  const { pageBytes } = system()
  return Math.ceil(bytes / pageBytes) * pageBytes
}

/**
 * Keeps alive the buffers whose pages could not be replaced. V8 must not unmap their addresses, which may
 * belong to other memory by now.
 */
const lost: SharedArrayBuffer[] = []

/** Replaces the pages of a new buffer, which no other thread may know yet. */
export function replacePages(memory: SharedArrayBuffer, file: number, from: number): void {
  mapEnd(memory, memory.maxByteLength, PROT_READ | PROT_WRITE, file, from)
}

/** Replaces the last `bytes` of a new buffer with the start of a file. They must never be written. */
export function replaceEndReadOnly(memory: SharedArrayBuffer, bytes: number, file: number): void {
  mapEnd(memory, bytes, PROT_READ, file, 0)
}

function mapEnd(
  memory: SharedArrayBuffer,
  bytes: number,
  protection: number,
  file: number,
  from: number,
): void {
  const { pageBytes, addressOf, mmap, errorName } = system()
  const at = addressOf(memory) + BigInt(memory.maxByteLength - bytes)
  if (at % BigInt(pageBytes) !== 0n) throw new Error('the memory is not page-aligned')
  if (mmap(at, wholePages(bytes), protection, MAP_SHARED | MAP_FIXED, file, from) === at) return
  lost.push(memory)
  throw new Error(`cannot map the file into memory (mmap: ${errorName()})`)
}

/** A sealed anonymous file, which grows one region at a time. */
export class MemoryFile {
  readonly descriptor: number
  private bytes = 0

  constructor() {
    const { memfdCreate, fcntl: control, errorName } = system()
    const flags = MFD_CLOEXEC | MFD_ALLOW_SEALING
    let file = memfdCreate('ringspun', flags | MFD_NOEXEC_SEAL)
    // Linux before 6.3 does not support MFD_NOEXEC_SEAL.
    if (file < 0) file = memfdCreate('ringspun', flags)
    if (file < 0) throw new Error(`cannot create an in-memory file (memfd_create: ${errorName()})`)
    this.descriptor = file
    control(file, F_ADD_SEALS, F_SEAL_SEAL | F_SEAL_SHRINK)
  }

  /** Appends a zero-filled region, and returns its offset. Only its first `usedBytes` are sure to be used. */
  add(bytes: number, usedBytes = bytes): number {
    const from = this.bytes
    const more = wholePages(bytes)
    ftruncateSync(this.descriptor, from + more)
    this.bytes = from + more
    if (isOvercommitDisabled()) this.allocate(from, wholePages(usedBytes))
    return from
  }

  /** Preallocates the pages, so running out of memory is a plain error here rather than a SIGBUS later. */
  private allocate(from: number, bytes: number): void {
    if (system().posixFallocate(this.descriptor, from, bytes) !== 0)
      throw new Error(`the system cannot allocate ${bytes} bytes of memory`)
  }

  close(): void {
    system().close(this.descriptor)
  }
}

/**
 * Whether the kernel never overcommits memory (vm.overcommit_memory = 2). Otherwise pages are allocated on
 * first use, and the OOM killer deals with a shortage, as it does for all other memory.
 */
export function isOvercommitDisabled(): boolean {
  return attempt(() => readFileSync('/proc/sys/vm/overcommit_memory', 'latin1').startsWith('2')) ?? false
}

/** Returns the name of a range in a file that this process has open. */
export function nameOf(descriptor: number, from: number, bytes: number): MemoryName {
  const path = `/proc/${process.pid}/fd/${descriptor}`
  return { path, file: fstatSync(descriptor).ino, from, bytes }
}

const incoherent = 'the file system does not keep mapped memory coherent with the file'
const mark = 0x7269_6e67

/**
 * Tests that a new buffer's pages can be replaced with the start of this file, and throws the reason if not.
 * `make` must allocate at least 8 bytes.
 */
export function tryPages(make: () => SharedArrayBuffer, file: number): void {
  const memory = ownPages(make)
  replacePages(memory, file, 0)
  const words = new Int32Array(memory, 0, 2)
  Atomics.store(words, 0, mark)
  const seen = Buffer.alloc(4)
  readSync(file, seen, 0, 4, 0)
  writeSync(file, seen, 0, 4, 4)
  if (seen.readInt32LE() !== mark || Atomics.load(words, 1) !== mark) throw new Error(incoherent)
}

/** Tests that a write to this file appears in a read-only mapping of it, which replaces `memory`. */
export function tryReadOnlyPages(memory: SharedArrayBuffer, file: number): void {
  replaceEndReadOnly(memory, memory.byteLength, file)
  const words = new Int32Array(memory, 0, 1)
  const changed = ~Atomics.load(words, 0)
  writeSync(file, Int32Array.of(changed), 0, 4, 0)
  if (Atomics.load(words, 0) !== changed) throw new Error(incoherent)
}

/** Allocates a buffer, and checks that V8 has mapped exactly its pages. */
function ownPages(make: () => SharedArrayBuffer): SharedArrayBuffer {
  // Retry, because another thread may map neighboring pages at the same moment.
  for (let tries = 0; tries < 3; tries++) {
    const before = mappings()
    const memory = make()
    const after = mappings()
    const begin = system().addressOf(memory)
    const end = begin + BigInt(wholePages(memory.byteLength))
    const isNew = (at: bigint) => !isMapped(before, at) && isMapped(after, at)
    if (isNew(begin) && isNew(end - 1n) && !isNew(begin - 1n) && !isNew(end)) return memory
  }
  throw new Error('this version of Node.js does not give shared memory its own mapping')
}

type Mapping = readonly [begin: bigint, end: bigint]

/** Returns this process's readable and writable address ranges. */
function mappings(): Mapping[] {
  const found = readFileSync('/proc/self/maps', 'latin1').matchAll(/^([0-9a-f]+)-([0-9a-f]+) rw/gm)
  return Array.from(found, ([, begin, end]) => [BigInt(`0x${begin}`), BigInt(`0x${end}`)])
}

function isMapped(all: readonly Mapping[], at: bigint): boolean {
  return all.some(([begin, end]) => begin <= at && at < end)
}
