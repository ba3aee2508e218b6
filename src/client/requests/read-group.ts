// Reads gets together that were called together. A read mostly waits for main memory, and the memory of sixty reads can be
// prefetched in a few times the wait of one (storage/buffer/prefetch.ts). So a get waits until the current microtasks are done, long
// before the event loop turns, and is read with all gets that were called until then. An application that awaits each get does
// not wait for others.
//
// Invariant: a get sees its key as it was at some instant between call and result, and its options as they were at the call.

import { KeyWords } from '../../core/ring/hash.js'
import type { SharedReads } from '../../runtime/shared/shared-reads.js'
import type { BucketProperties, GetResult, ReadOptions } from '../api.js'
import type { Meter } from './meter.js'
import type { Pace } from './pace.js'

/** The prefetched memory of so many reads fits the processor's caches. */
export const groupMax = 64
/** Gets that are read at once after one that has waited alone. */
const aloneMax = 15

/** The bucket of a grouped get. */
interface GetReader<T> {
  /** Reads from shared memory, or by messages. */
  readGrouped(get: GroupedGet<T>): GetResult<T> | Promise<GetResult<T>>
}

const idle = () => {}

/** A place of the group, which is reused. */
export class GroupedGet<T = unknown> implements ReadOptions {
  readonly keyWords = new KeyWords()
  reader: GetReader<T> | undefined
  properties: BucketProperties | undefined
  text = ''
  r = 0
  pr: number | undefined
  timeout: number | undefined
  signal: AbortSignal | undefined
  resolve: (result: GetResult<T> | Promise<GetResult<T>>) => void = idle
}

export class ReadGroup {
  private readonly shared: SharedReads
  private readonly pace: Pace
  private readonly meter: Meter
  private readonly gets: GroupedGet[] = []
  private waiting = 0
  /** When the first get that waits was called, if the group is timed. */
  private begunAt = 0
  private alone = 0
  private isDue = false
  private isReading = false

  constructor(shared: SharedReads, pace: Pace, meter: Meter) {
    this.shared = shared
    this.pace = pace
    this.meter = meter
  }

  /** A place for a get that waits for others; undefined for one that must be read at once. */
  join(): GroupedGet | undefined {
    // A merge function of the application may call get.
    if (this.isReading) return undefined
    if (!this.isDue) {
      if (this.alone > 0) {
        this.alone--
        return undefined
      }
      this.isDue = true
      void settled.then(this.due)
    }
    if (this.waiting === 0) this.begunAt = this.meter.beginGets()
    const at = this.waiting++
    this.gets[at] ??= new GroupedGet()
    return this.gets[at]
  }

  /** The caller of `join` has filled its place. It must be done with its own work: a merge function may run in here. */
  placeFilled(): void {
    if (this.waiting === groupMax) this.read()
  }

  private readonly due = (): void => {
    this.isDue = false
    if (this.waiting === 1) this.alone = aloneMax
    this.read()
  }

  /** Answers all gets that wait. */
  read(): void {
    const { gets, shared, waiting } = this
    if (waiting === 0 || this.isReading) return
    this.isReading = true
    for (let i = 0; i < waiting; i++) {
      const { keyWords, r } = gets[i] as GroupedGet
      shared.expect(keyWords.hash, r)
    }
    shared.load()
    for (let i = 0; i < waiting; i++) this.answer(gets[i] as GroupedGet)
    this.waiting = 0
    this.isReading = false
    this.meter.endGets(this.begunAt)
  }

  private answer(get: GroupedGet): void {
    const { resolve } = get
    let found: GetResult<unknown> | Promise<GetResult<unknown>>
    try {
      found = (get.reader as GetReader<unknown>).readGrouped(get)
    } catch (error) {
      found = Promise.reject(error)
    }
    // An unused place must not keep objects of the application alive.
    get.resolve = idle
    get.signal = undefined
    get.text = ''
    if (found instanceof Promise) resolve(found)
    else this.pace.settle(resolve, found)
  }
}

const settled = Promise.resolve()
