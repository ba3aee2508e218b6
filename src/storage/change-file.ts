// A file through which a client without shared memory learns of changes to buckets synchronously. A socket
// is read only when the event loop turns, and a pool's worker may be blocked until its next task. The holder
// therefore appends the changes that the client is slow to confirm, as JSON Lines, and the client checks the
// file when it uses a bucket. The file is normally empty, and exists only while the client is attached.
//
// Invariant: a call that starts after `publish` has resolved to true sees every change that was added before.
// The file needs no fsync, because it means nothing once the holder has exited.

import {
  closeSync,
  constants,
  fstatSync,
  openSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { truncate, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { type Clock, sleep } from '../base/retry.js'
import { attempt } from '../base/system/attempt.js'
import { randomBytes } from '../base/system/entropy.js'
import type { Millis } from '../base/units.js'

/** How long a client relies on its last check of the file. */
const checkEveryMs: Millis = 5
const namePrefix = 'changes-'

/** Removes the files that a killed holder has left, which tells its clients that they are detached. */
export function removeChangeFiles(folder: string): void {
  for (const name of readdirSync(folder)) if (name.startsWith(namePrefix)) remove(join(folder, name))
}

function remove(path: string): void {
  // If this fails, the client still learns from its socket that it is detached.
  attempt(() => rmSync(path))
}

export class ChangeFileWriter {
  /** The number of changes so far. */
  count = 0
  private readonly unwritten: object[] = []
  private isEmpty = true
  /** The last operation on the file. It resolves to false if the file is missing a change. */
  private intact = Promise.resolve(true)

  private constructor(
    readonly path: string,
    private readonly clock: Clock,
  ) {}

  /** Returns undefined if the file cannot be created, for example on a full disk. */
  static create(folder: string, clock: Clock): ChangeFileWriter | undefined {
    const path = join(folder, namePrefix + randomBytes(8).toString('hex'))
    try {
      writeFileSync(path, '')
      return new ChangeFileWriter(path, clock)
    } catch {
      return undefined
    }
  }

  add(change: object): void {
    this.count++
    this.unwritten.push(change)
  }

  /** Resolves to whether the client is now certain to see all changes. */
  async publish(): Promise<boolean> {
    const lines = this.unwritten.splice(0).map((change) => `${JSON.stringify(change)}\n`)
    if (lines.length > 0) {
      // A file that has been removed must not be created again.
      const flag = constants.O_WRONLY | constants.O_APPEND
      this.isEmpty = false
      this.intact = this.intact.then((was) => was && succeeds(writeFile(this.path, lines.join(''), { flag })))
    }
    const isIntact = await this.intact
    await sleep(this.clock, 2 * checkEveryMs)
    return isIntact
  }

  /** Discards the first `count` changes, which the client has received through its socket. */
  confirmed(count: number): void {
    this.unwritten.splice(0, this.unwritten.length - (this.count - count))
    if (this.isEmpty || count < this.count) return
    this.isEmpty = true
    this.intact = this.intact.then(() => succeeds(truncate(this.path)))
  }

  remove(): void {
    remove(this.path)
  }
}

function succeeds(operation: Promise<void>): Promise<boolean> {
  return operation.then(
    () => true,
    () => false,
  )
}

export class ChangeFileReader<Change> {
  /** True once the file is gone or unreadable. The client must then attach again before its next request. */
  isLost = false
  private dueAt: Millis = 0
  private lastText = ''

  private constructor(
    private readonly descriptor: number,
    private readonly clock: Clock,
    private readonly apply: (change: Change) => void,
  ) {}

  /**
   * Returns undefined if the file cannot be read. It stays open, because the process may later drop its
   * privileges or run out of descriptors. `apply` must ignore the changes that it already has.
   */
  static open<C>(path: string, clock: Clock, apply: (change: C) => void): ChangeFileReader<C> | undefined {
    // A file system that reports no links would make the file look removed.
    if (!attempt(() => statSync(path).nlink)) return undefined
    return attempt(() => new ChangeFileReader(openSync(path, 'r'), clock, apply))
  }

  catchUp(): void {
    const at = this.clock.now()
    if (at < this.dueAt) return
    // Applying a change uses buckets too, and must not start another check.
    this.dueAt = Number.POSITIVE_INFINITY
    try {
      const { size, nlink } = fstatSync(this.descriptor)
      this.isLost = nlink === 0
      const text = size === 0 || this.isLost ? '' : this.read(size)
      // The holder may still be writing the last line.
      if (text !== this.lastText)
        for (const line of text.split('\n').slice(0, -1)) this.apply(JSON.parse(line))
      this.lastText = text
      this.dueAt = at + checkEveryMs
    } catch {
      this.isLost = true
    }
  }

  private read(size: number): string {
    const bytes = Buffer.allocUnsafe(size)
    return bytes.toString('utf8', 0, readSync(this.descriptor, bytes, 0, size, 0))
  }

  close(): void {
    this.dueAt = Number.POSITIVE_INFINITY
    closeSync(this.descriptor)
  }
}
