// Bindings for C library functions that Node.js does not expose. They are called through koffi, an optional
// dependency, which each thread loads on first use.

import { getSystemErrorName } from 'node:util'
import { attempt } from './attempt.js'
import { packageLoader } from './load-package.js'

export interface Libc {
  readonly pageBytes: number
  /** Returns the address of the first byte. */
  addressOf(memory: ArrayBufferLike): bigint
  /** Returns the errno name of the last failed call, for example 'ENOSPC'. */
  errorName(): string
  madvise(from: bigint, bytes: number, advice: number): number
  mmap(at: bigint, bytes: number, protection: number, flags: number, file: number, from: number): bigint
  /** `malloc_trim`, which only glibc has. */
  readonly mallocTrim: ((keptBytes: number) => number) | undefined
  /** Fills `fields` with a `struct statvfs`. */
  readonly statvfs: ((path: string, fields: ArrayBufferView) => number) | undefined
  memfdCreate(name: string, flags: number): number
  /** `fcntl` with an integer argument. */
  fcntl(file: number, command: number, value: number): number
  /** `fcntl` with a pointer argument. */
  fcntlPointer(file: number, command: number, value: Int16Array): number
  fallocate(file: number, mode: number, from: number, bytes: number): number
  /** `posix_fallocate`. Returns an error number, or 0 on success. */
  posixFallocate(file: number, from: number, bytes: number): number
  /** Returns a descriptor that Node.js does not track. Node.js closes its own when a worker thread exits. */
  open(path: string, flags: number): number
  close(file: number): number
  /** Creates a pipe, and stores its read and write ends in `ends`. */
  pipe(ends: Int32Array, flags: number): number
}

let known: Libc | undefined
let isLoaded = false

/** Returns the bindings, or undefined if koffi is unavailable or one of the system functions is missing. */
export function libc(): Libc | undefined {
  if (!isLoaded) {
    isLoaded = true
    // The package may not be installed, or have no binary for this system.
    known = attempt(load)
  }
  return known
}

function load(): Libc {
  const koffi = packageLoader()('koffi') as typeof import('koffi')
  const library = koffi.load(null)
  const mmap = library.func(
    'intptr_t mmap(uintptr_t at, size_t bytes, int protection, int flags, int file, int64_t from)',
  )
  const fcntl = library.func('int fcntl(int file, int command, ...)')
  const optional = (declaration: string) => attempt(() => library.func(declaration))
  return {
    pageBytes: library.func('int getpagesize()')() as number,
    addressOf: (memory) => koffi.address(new Uint8Array(memory, 0, 1)),
    errorName: () => getSystemErrorName(-koffi.errno()),
    madvise: library.func('int madvise(uintptr_t from, size_t bytes, int advice)'),
    mmap: (...given) => BigInt(mmap(...given) as number | bigint),
    mallocTrim: optional('int malloc_trim(size_t keptBytes)'),
    statvfs: optional('int statvfs(const char *path, void *fields)'),
    memfdCreate: library.func('int memfd_create(const char *name, unsigned int flags)'),
    fcntl: (file, command, value) => fcntl(file, command, 'int', value) as number,
    fcntlPointer: (file, command, value) => fcntl(file, command, 'void *', value) as number,
    fallocate: library.func('int fallocate(int file, int mode, int64_t from, int64_t bytes)'),
    posixFallocate: library.func('int posix_fallocate(int file, int64_t from, int64_t bytes)'),
    open: library.func('int open(const char *path, int flags)'),
    close: library.func('int close(int file)'),
    pipe: library.func('int pipe2(_Out_ int *ends, int flags)'),
  }
}
