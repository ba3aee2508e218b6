// Manages bucket generations in the owning thread, the only thread that starts new ones
// (runtime/shared/generations.ts). Clears that are called together share one write of buckets.json.
//
// Invariant: a clear is acknowledged once its generation is on disk and then in shared memory, where every
// request reads it, and once clients without shared memory are sure to see it. After a crash, the bucket is
// either unchanged or cleared.

import { generationMax } from '../../base/internal-key.js'
import type { Millis } from '../../base/units.js'
import type { Generations } from '../../runtime/shared/generations.js'
import { now, setImmediate } from '../../runtime/threads/clock.js'
import type { DiskSteps } from '../../storage/disk-steps.js'

/**
 * A memory-only bucket may be empty after a crash, whatever its generation. The file may therefore run this
 * many generations ahead, so that it is written only once per this many clears.
 */
const aheadMax = 1_000

interface Waiting {
  readonly bucket: string
  readonly deadline: Millis
  readonly resolve: (isCleared: boolean) => void
  readonly reject: (error: unknown) => void
}

export interface GenerationPorts {
  isInMemory(bucket: string): boolean
  /** A bucket with a home cannot be cleared by generation, because other hosts must receive each deletion. */
  hasHome(bucket: string): boolean
  /**
   * Writes the `stored` generations of all buckets, with `changed` in their place. `isRoutine` is true
   * for a clear that the application may repeat at every start: one in memory, or not the bucket's first.
   */
  write(changed: ReadonlyMap<string, number>, isRoutine: boolean): DiskSteps
  /** Runs a change in the directory's queue. */
  run(steps: DiskSteps): Promise<void>
  /** Resolves when all clients without shared memory will see the generations. Undefined without any. */
  confirm(): Promise<unknown> | undefined
}

export class BucketGenerations {
  /** The generation of each bucket in buckets.json. */
  readonly stored = new Map<string, number>()
  private shared: Generations | undefined
  private waiting: Waiting[] = []

  constructor(private readonly ports: GenerationPorts) {}

  storedOf(bucket: string): number {
    return this.stored.get(bucket) ?? 0
  }

  /** Publishes the stored generations to all threads. */
  share(generations: Generations): void {
    for (const [bucket, generation] of this.stored) generations.set(bucket, generation)
    this.shared = generations
  }

  /** Returns the change for a bucket whose objects are durable: the file must have their exact generation. */
  whenDurable(bucket: string): ReadonlyMap<string, number> {
    const generation = this.shared?.of(bucket) ?? 0
    return new Map(generation > 0 ? [[bucket, generation]] : [])
  }

  /**
   * Gives up the generations that were reserved ahead, so that a holder that adopts this one's memory finds
   * the keys in it. If the write fails, the buckets concerned may start empty, as they do after a crash.
   */
  releaseReserved(): Promise<void> {
    return this.ports.run(this.storeExact()).catch(() => {})
  }

  private *storeExact(): DiskSteps {
    const exact = [...this.stored.keys()].flatMap((bucket) => [...this.whenDurable(bucket)])
    const changed = exact.filter(([bucket, generation]) => generation !== this.stored.get(bucket))
    // A failed write may still reach the disk, so a later clear must not rely on the reservation.
    for (const [bucket, generation] of changed) this.stored.set(bucket, generation)
    if (changed.length > 0) yield* this.ports.write(new Map(), true)
  }

  /** Returns the bucket's next generation, or undefined if the shared table has no room for it. */
  following(bucket: string): number | undefined {
    const generation = (this.shared?.of(bucket) ?? 0) + 1
    return (generation === 1 && !this.shared?.room) || generation > generationMax ? undefined : generation
  }

  /** Call this once the generation is on disk. */
  publish(bucket: string, generation: number): void {
    this.shared?.set(bucket, generation)
  }

  /**
   * Clears a bucket by starting its next generation. Resolves to false, with no effect, if the bucket has a
   * home or the shared table has no room for the generation. It may do the same once `deadline` has passed.
   */
  begin(bucket: string, deadline: Millis = Number.POSITIVE_INFINITY): Promise<boolean> {
    if (this.waiting.length === 0) setImmediate(() => void this.ports.run(this.beginAll()))
    return new Promise((resolve, reject) => this.waiting.push({ bucket, deadline, resolve, reject }))
  }

  /** Clears the buckets without waiting for clients without shared memory. It must run in the queue. */
  *beginUnconfirmed(buckets: readonly string[]): DiskSteps {
    yield* this.beginGenerations(new Set(buckets))
    void this.ports.confirm()
  }

  private *beginAll(): DiskSteps {
    const { waiting } = this
    this.waiting = []
    try {
      const isWanted = (name: string) =>
        waiting.some(({ bucket, deadline }) => bucket === name && now() <= deadline)
      const begun = yield* this.beginGenerations(new Set(waiting.map(({ bucket }) => bucket)), isWanted)
      const resolveAll = () => {
        for (const { bucket, resolve } of waiting) resolve(begun.has(bucket))
      }
      const confirmed = this.ports.confirm()
      if (confirmed === undefined) resolveAll()
      else void confirmed.then(resolveAll)
    } catch (error) {
      for (const { reject } of waiting) reject(error)
    }
  }

  private *beginGenerations(
    buckets: ReadonlySet<string>,
    isWanted: (bucket: string) => boolean = () => true,
  ): DiskSteps<ReadonlyMap<string, number>> {
    const { shared, stored, ports } = this
    const begun = new Map<string, number>()
    if (shared === undefined) return begun
    const changed = new Map<string, number>()
    let { room } = shared
    let isRoutine = false
    for (const bucket of buckets) {
      if (ports.hasHome(bucket) || !isWanted(bucket)) continue
      const generation = this.following(bucket)
      if (generation === undefined || (generation === 1 && --room < 0)) continue
      begun.set(bucket, generation)
      const isInMemory = ports.isInMemory(bucket)
      if (isInMemory && generation <= (stored.get(bucket) ?? 0)) continue
      changed.set(bucket, generation + (isInMemory ? aheadMax : 0))
      isRoutine ||= isInMemory || generation > 1
    }
    if (changed.size > 0) yield* this.write(changed, isRoutine)
    for (const [bucket, generation] of changed) stored.set(bucket, generation)
    // The disk may have been slow. Only a memory-only bucket's file may run ahead of shared memory.
    for (const bucket of begun.keys()) if (ports.isInMemory(bucket) && !isWanted(bucket)) begun.delete(bucket)
    for (const [bucket, generation] of begun) shared.set(bucket, generation)
    return begun
  }

  /**
   * Writes the file, and tries to restore it if that fails. A failed write may leave either version,
   * and the next open must find the generations that the threads continue to use.
   */
  private *write(changed: ReadonlyMap<string, number>, isRoutine: boolean): DiskSteps {
    try {
      yield* this.ports.write(changed, isRoutine)
    } catch (error) {
      try {
        yield* this.ports.write(new Map(), false)
      } catch {
        // The first error already describes the problem with the disk.
      }
      throw error
    }
  }
}
