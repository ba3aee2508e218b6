// Puts pages of a file under a SharedArrayBuffer, so that several processes read and write the same memory. Linux only.
//
// V8 takes the memory of a growable SharedArrayBuffer from the system for this buffer alone, in whole pages, and gives it back by
// munmap. So mmap can put other pages in their place. No specification promises this: `tryPages` and test/assumptions hold it.
//
// Files without a name (memfd) need no room in /dev/shm. They are sealed: no process can make one shorter, which would end every
// process that uses its last pages.

import { fstatSync, ftruncateSync, readFileSync, readSync, writeSync } from 'node:fs'
import { type Libc, libc } from './libc.js'

// Of <sys/mman.h> and <fcntl.h>.
const readAndWrite = 0x3
const sharedAndFixed = 0x11
const closeOnExec = 0x1
const allowSealing = 0x2
const noExecution = 0x8
const addSeals = 1033
const noSealsAndNoShrinking = 0x1 | 0x2

/** Where another process of the same user finds a piece of memory. Plain data. */
export interface MemoryName {
  readonly path: string
  /** The file's number (inode), since numbers of processes and descriptors are used again. */
  readonly file: number
  readonly from: number
  readonly bytes: number
  /** Set for memory that the next holder may want (shared-memory.ts). */
  readonly keeping?: { readonly kind: string; readonly directory: string; readonly since: number }
}

function system(): Libc {
  const found = libc()
  if (found === undefined)
    throw new Error('the optional package koffi is not installed, or does not work on this system')
  return found
}

/** `bytes`, and what is missing to a whole page. */
function wholePages(bytes: number): number {
  const { pageBytes } = system()
  return Math.ceil(bytes / pageBytes) * pageBytes
}

/** Memory whose pages could not be replaced. V8 must not give back an address that may belong to other memory by now. */
const lost: SharedArrayBuffer[] = []

/** Replaces the pages of new memory, which no other thread knows yet. */
export function replacePages(memory: SharedArrayBuffer, file: number, from: number): void {
  const { pageBytes, addressOf, mmap, errorName } = system()
  const at = addressOf(memory)
  if (at % BigInt(pageBytes) !== 0n) throw new Error('the memory does not begin at a page')
  if (mmap(at, wholePages(memory.byteLength), readAndWrite, sharedAndFixed, file, from) === at) return
  lost.push(memory)
  throw new Error(`the pages of a file cannot be used as memory (mmap: ${errorName()})`)
}

/** A sealed file without a name. It grows by pieces. */
export class MemoryFile {
  readonly descriptor: number
  private bytes = 0

  constructor() {
    const { memfdCreate, control, errorName } = system()
    const flags = closeOnExec | allowSealing
    let file = memfdCreate('ringspun', flags | noExecution)
    // Linux before 6.3 does not know the last flag.
    if (file < 0) file = memfdCreate('ringspun', flags)
    if (file < 0) throw new Error(`no file can be made in memory (memfd_create: ${errorName()})`)
    this.descriptor = file
    control(file, addSeals, noSealsAndNoShrinking)
  }

  /** Adds so many bytes of zeros, and answers where they begin. */
  add(bytes: number): number {
    const from = this.bytes
    const more = wholePages(bytes)
    ftruncateSync(this.descriptor, from + more)
    this.bytes = from + more
    if (isStrict()) this.allocate(from, more)
    return from
  }

  /** Takes the pages now, so that a lack of memory is an error here. Later it would end the process (SIGBUS). */
  private allocate(from: number, bytes: number): void {
    if (system().allocate(this.descriptor, from, bytes) !== 0)
      throw new Error(`the system cannot allocate ${bytes} bytes of memory`)
  }

  close(): void {
    system().close(this.descriptor)
  }
}

/**
 * True where the kernel never promises more memory than it has (vm.overcommit_memory = 2). Everywhere else pages are taken when they are
 * first used, and a lack of memory is met by the kernel's OOM killer, as for all memory of a process.
 */
function isStrict(): boolean {
  try {
    return readFileSync('/proc/sys/vm/overcommit_memory', 'latin1').startsWith('2')
  } catch {
    return false
  }
}

/** Names pages of an open file of this process. */
export function nameOf(descriptor: number, from: number, bytes: number): MemoryName {
  const path = `/proc/${process.pid}/fd/${descriptor}`
  return { path, file: fstatSync(descriptor).ino, from, bytes }
}

const mark = 0x7269_6e67

/** Replaces the pages of new memory by the first of this file, and throws the reason where that does not work. `make` makes 8 bytes or more. */
export function tryPages(make: () => SharedArrayBuffer, file: number): void {
  const memory = ownPages(make)
  replacePages(memory, file, 0)
  const words = new Int32Array(memory, 0, 2)
  Atomics.store(words, 0, mark)
  const seen = Buffer.alloc(4)
  readSync(file, seen, 0, 4, 0)
  writeSync(file, seen, 0, 4, 4)
  if (seen.readInt32LE() !== mark || Atomics.load(words, 1) !== mark)
    throw new Error('the file system does not keep files and memory the same')
}

/** Makes memory, and checks that V8 has taken exactly its pages from the system. */
function ownPages(make: () => SharedArrayBuffer): SharedArrayBuffer {
  // Another thread may take neighbouring pages at the same moment.
  for (let tries = 0; tries < 3; tries++) {
    const before = mappings()
    const memory = make()
    const after = mappings()
    const begin = system().addressOf(memory)
    const end = begin + BigInt(wholePages(memory.byteLength))
    const isNew = (at: bigint) => !isMapped(before, at) && isMapped(after, at)
    if (isNew(begin) && isNew(end - 1n) && !isNew(begin - 1n) && !isNew(end)) return memory
  }
  throw new Error('this version of Node.js keeps shared memory among other memory')
}

type Mapping = readonly [begin: bigint, end: bigint]

/** The addresses that this process can use. */
function mappings(): Mapping[] {
  const found = readFileSync('/proc/self/maps', 'latin1').matchAll(/^([0-9a-f]+)-([0-9a-f]+) rw/gm)
  return Array.from(found, ([, begin, end]) => [BigInt(`0x${begin}`), BigInt(`0x${end}`)])
}

function isMapped(all: readonly Mapping[], at: bigint): boolean {
  return all.some(([begin, end]) => begin <= at && at < end)
}
