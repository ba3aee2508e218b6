// Types for the part of the native binding that ringspun uses, since the package has none. The package is
// rocksdb-native, installed under the name `rocksdb` (docs/internals/dependencies.md). A thread loads it when
// it opens its first store.

import { dirname, join } from 'node:path'
import { RingspunError } from '../../base/errors.js'
import { withRealMicrotasks } from '../../base/system/fake-timers.js'
import { packageLoader } from '../../base/system/load-package.js'
import { runtime } from '../../base/system/node-process.js'
import { guard, type NativeGuard } from '../native-guard.js'
import { throwClassified } from './errors.js'
import { whyNotLoaded } from './load-failure.js'
import { countingFailedSeeks, miscountingVersion, type NativeCall } from './request-count.js'

export interface WriteBatch {
  tryPut(key: Uint8Array, value: Uint8Array): void
  tryDelete(key: Uint8Array): void
  tryDeleteRange(start: Uint8Array, end: Uint8Array): void
  flush(): Promise<void>
}

export interface ReadBatch {
  /** Resolves to null if the row does not exist. */
  get(key: Uint8Array): Promise<Buffer | null>
  tryFlush(): void
}

export interface WalFile {
  /** The number in the file's name. `path` is not used, because the binding reads it after it is freed. */
  readonly number: number
}

export interface IteratorOptions {
  readonly gt?: Uint8Array
  readonly gte?: Uint8Array
  readonly lt?: Uint8Array
  readonly limit?: number
  readonly reverse?: boolean
  /** The number of rows fetched in one native call. */
  readonly capacity?: number
}

export interface RowStream {
  on(event: 'data', listener: (row: { readonly key: Buffer; readonly value: Buffer }) => void): this
  on(event: 'error', listener: (error: Error) => void): this
  /** Emitted exactly once, after the last row or an error. */
  on(event: 'close', listener: () => void): this
}

export interface Database {
  ready(): Promise<void>
  close(): Promise<void>
  write(options?: { readonly capacity?: number; readonly autoDestroy?: boolean }): WriteBatch
  read(options?: { readonly capacity?: number; readonly autoDestroy?: boolean }): ReadBatch
  iterator(options: IteratorOptions): RowStream
  flush(): Promise<void>
  /** Flushes the memtable, and merges all tables. */
  compactRange(): Promise<void>
  currentWalFile(): Promise<WalFile>
  getProperty(name: string): Promise<string | null>
}

export interface DatabaseOptions {
  /** Opens an existing store and writes nothing to its folder. */
  readonly readOnly?: boolean
  readonly maxBackgroundJobs?: number
  readonly writeBufferSize?: number
  readonly maxWriteBufferNumber?: number
  readonly tableBlockSize?: number
  readonly blockCache?: boolean
  readonly tableCacheIndexAndFilterBlocks?: boolean
  readonly walRecoveryMode?: number
  readonly avoidFlushDuringShutdown?: boolean
  readonly filterPolicy?: object
}

interface Binding {
  new (path: string, options: DatabaseOptions): Database
  readonly BloomFilterPolicy: new (bitsPerKey: number) => object
  readonly constants: {
    readonly walRecoveryMode: {
      readonly TOLERATE_CORRUPTED_TAIL_RECORDS: number
      readonly POINT_IN_TIME: number
    }
  }
}

let binding: Binding | undefined

/** Loads the binding. If it does not load, fails with `storage-unavailable` and says what to install. */
export function rocksDB(): Binding {
  binding ??= loadBinding()
  return binding
}

/** Fills the module cache. The result is not kept, because the thread has no guard for its calls yet. */
export function preloadRocksDB(): void {
  loadBinding()
}

function loadBinding(): Binding {
  if (runtime !== 'node') {
    // On those runtimes, the binding loads, but its first call crashes the process.
    const reason = `RocksDB needs libuv, which ${runtime} does not provide`
    throw new RingspunError('storage-unavailable', reason)
  }
  const load = packageLoader()
  guard?.enter()
  try {
    const loaded = withRealMicrotasks(() => load('rocksdb')) as Binding
    const folder = dirname(load.resolve('rocksdb'))
    const native = load(join(folder, 'binding.js')) as NativeCalls
    const { version } = load(join(folder, 'package.json')) as { version: string }
    if (version === miscountingVersion && native.countsFailedSeeks !== true) {
      native.iteratorOpen = countingFailedSeeks(native.iteratorOpen)
      native.countsFailedSeeks = true
    }
    if (guard !== undefined) guardCalls(guard, native)
    return loaded
  } catch (error) {
    throw new RingspunError('storage-unavailable', whyNotLoaded(error as Error), {}, error)
  } finally {
    guard?.leave()
  }
}

/** The binding makes all calls through one object, which the package does not export. */
interface NativeCalls extends Record<string, unknown> {
  iteratorOpen: NativeCall
  /** Keeps a second copy of this module from correcting the count again. */
  countsFailedSeeks?: true
}

function guardCalls(given: NativeGuard, native: NativeCalls): void {
  for (const [name, call] of Object.entries(native)) {
    if (typeof call !== 'function') continue
    native[name] = (...args: unknown[]) => {
      given.enter()
      try {
        return call(...args)
      } finally {
        given.leave()
      }
    }
  }
}

/**
 * Opens a database. The binding crashes if the folder disappears meanwhile, so an exiting process waits for
 * this before it removes a temporary directory. Never settles if the thread is about to be terminated.
 */
export async function openDatabase(dir: string, options: DatabaseOptions): Promise<Database> {
  const RocksDB = rocksDB()
  if (guard?.hold() === false) return new Promise(() => {})
  try {
    const database = new RocksDB(dir, options)
    await database.ready().catch(throwClassified)
    return database
  } finally {
    guard?.release()
  }
}

/**
 * Returns a stream of rows, or undefined if the thread is about to be terminated. In that case, the caller
 * must not invoke its callback.
 */
export function iterate(database: Database, options: IteratorOptions): RowStream | undefined {
  if (guard?.hold() === false) return undefined
  return database.iterator(options).on('close', () => guard?.release())
}
