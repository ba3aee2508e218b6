// The writes and fsyncs that a commit waits for. They never block the calling thread: they run in libuv's
// thread pool, or on an I/O thread (runtime/threads/io-threads.ts).

import { fdatasync, fsync, write } from 'node:fs'

export type IoDone = (error: Error | null) => void
export type WriteDone = (error: Error | null, writtenBytes: number) => void

/** The caller must keep the descriptor open, and the bytes unchanged, until `done` is called. */
export interface FileIo {
  /** Like the system call, this may write only some of the bytes. */
  write(file: number, bytes: Uint8Array, at: number, done: WriteDone): void
  fdatasync(file: number, done: IoDone): void
  fsync(file: number, done: IoDone): void
}

export const poolIo: FileIo = {
  write: (file, bytes, at, done) => write(file, bytes, 0, bytes.length, at, done),
  fdatasync: (file, done) => fdatasync(file, done),
  fsync: (file, done) => fsync(file, done),
}

export function syncFile(io: FileIo, file: number, call: 'fdatasync' | 'fsync' = 'fdatasync'): Promise<void> {
  return new Promise((resolve, reject) => io[call](file, (error) => (error ? reject(error) : resolve())))
}
