// Bucket generations in the owning thread, which alone starts new ones (runtime/shared/generations.ts).
// Clears that are called together share one write of buckets.json.
//
// Invariant: a clear is acknowledged once its generation is on disk and then in shared memory, where every
// request reads it, and once clients without shared memory have confirmed it. After a crash the bucket is
// either unchanged or cleared.

import { generationMax } from '../base/internal-key.js'
import type { Generations } from '../runtime/shared/generations.js'
import { setImmediate } from '../runtime/threads/clock.js'

/**
 * A bucket that is kept in memory only is empty after a restart, whatever its generation. So the file may be this far ahead of it, and
 * is written once for as many clears.
 */
const aheadMax = 1_000

interface Waiting {
  readonly bucket: string
  readonly resolve: (isCleared: boolean) => void
  readonly reject: (error: unknown) => void
}

export interface GenerationFile {
  isInMemory(bucket: string): boolean
  /** Other hosts must hear of each key that is deleted. */
  hasHome(bucket: string): boolean
  /** Writes `stored` of all buckets. On disk when it returns. */
  write(): void
}

export class BucketGenerations {
  /** By bucket: what buckets.json has, or will have after the next write. */
  readonly stored = new Map<string, number>()
  private readonly file: GenerationFile
  /** Resolves when clients without the shared memory know the generations. Undefined: there are none. */
  confirm: () => Promise<unknown> | undefined = () => undefined
  private shared: Generations | undefined
  private waiting: Waiting[] = []

  constructor(file: GenerationFile) {
    this.file = file
  }

  /** Tells all threads the generations of the file. */
  share(generations: Generations): void {
    for (const [bucket, generation] of this.stored) generations.set(bucket, generation)
    this.shared = generations
  }

  /** From now on the bucket's objects outlive the process, so the file must have their generation. */
  becomesDurable(bucket: string): void {
    const generation = this.shared?.of(bucket) ?? 0
    if (generation > 0) this.stored.set(bucket, generation)
  }

  /** Clears a bucket. False: it has a home, or the shared memory has no room for its generation. Nothing has happened then. */
  begin(bucket: string): Promise<boolean> {
    if (this.waiting.length === 0) setImmediate(() => this.beginAll())
    return new Promise((resolve, reject) => this.waiting.push({ bucket, resolve, reject }))
  }

  private beginAll(): void {
    const { waiting } = this
    this.waiting = []
    try {
      const begun = this.beginGenerations(new Set(waiting.map(({ bucket }) => bucket)))
      const answer = () => {
        for (const { bucket, resolve } of waiting) resolve(begun.has(bucket))
      }
      const confirmed = this.confirm()
      if (confirmed === undefined) answer()
      else void confirmed.then(answer)
    } catch (error) {
      for (const { reject } of waiting) reject(error)
    }
  }

  private beginGenerations(buckets: ReadonlySet<string>): ReadonlyMap<string, number> {
    const { shared, stored, file } = this
    const begun = new Map<string, number>()
    if (shared === undefined) return begun
    const before = new Map(stored)
    let { room } = shared
    let isStored = true
    for (const bucket of buckets) {
      if (file.hasHome(bucket)) continue
      const generation = shared.of(bucket) + 1
      if ((generation === 1 && --room < 0) || generation > generationMax) continue
      begun.set(bucket, generation)
      const isInMemory = file.isInMemory(bucket)
      if (isInMemory && generation <= (stored.get(bucket) ?? 0)) continue
      stored.set(bucket, generation + (isInMemory ? aheadMax : 0))
      isStored = false
    }
    if (!isStored) this.write(before)
    for (const [bucket, generation] of begun) shared.set(bucket, generation)
    return begun
  }

  /** After a failure the file may be the new one or `before`. The next opening must find what the threads go on with. */
  private write(before: ReadonlyMap<string, number>): void {
    const { stored, file } = this
    try {
      file.write()
    } catch (error) {
      stored.clear()
      for (const [bucket, generation] of before) stored.set(bucket, generation)
      try {
        file.write()
      } catch {
        // The first error says what is wrong with the disk.
      }
      throw error
    }
  }
}
