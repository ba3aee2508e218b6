// Batches gets that were called together. A read mostly waits for main memory, and the memory for sixty reads
// can be prefetched in a few times the latency of one (storage/buffer/prefetch.ts). A get therefore waits for
// the current microtasks to finish, well before the next event loop iteration, and is read along with all
// gets called until then. An application that awaits each get does not wait for others.
//
// Invariant: a get sees its key as it was at some instant between the call and the result, and its options as
// they were at the call.

import { AsyncResource } from 'node:async_hooks'
import { KeyWords } from '../../core/ring/hash.js'
import type { SharedReads } from '../../runtime/shared/shared-reads.js'
import type { BucketProperties, GetResult, ReadOptions } from '../api/api.js'
import type { Meter } from './meter.js'
import { pace } from './pace.js'

/** The largest group whose prefetched memory fits in the CPU caches. */
export const groupMax = 64
/** After a group of just one get, this many gets skip grouping and are read immediately. */
const aloneMax = 15

/** The bucket of a grouped get. */
interface GetReader<T> {
  /** Reads from shared memory, or with messages. */
  readGrouped(get: GroupedGet<T>): GetResult<T> | Promise<GetResult<T>>
}

const idle = () => {}

/** A reusable slot in the group. */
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
  private readonly gets: GroupedGet[] = []
  private waiting = 0
  /** When the first waiting get was called, if the group is timed. */
  private begunAt = 0
  private alone = 0
  private isDue = false
  private isReading = false
  /** The rest of each `getMany` that has paused for the event loop. */
  private readonly paused = new Set<(mayPause: boolean) => void>()

  constructor(
    private readonly shared: SharedReads,
    private readonly meter: Meter,
  ) {}

  /** Returns a slot for a get that will wait for others, or undefined if the get must be read immediately. */
  join(): GroupedGet | undefined {
    // The application's merge function may call `get` while a group is being read.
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

  /**
   * Called when the caller of `join` has filled its slot. The caller must have finished its own work, because
   * a merge function may run during this call.
   */
  placeFilled(): void {
    if (this.waiting === groupMax) this.readGets()
  }

  private readonly due = (): void => {
    this.isDue = false
    if (this.waiting === 1) this.alone = aloneMax
    this.readGets()
  }

  /** Continues a batch of reads in the next turn, or without another pause as soon as `read` is called. */
  pause(readRest: (mayPause: boolean) => Promise<unknown> | undefined): Promise<unknown> {
    // Another call may resume the batch, whose merge function must keep its own caller's context.
    const caller = new AsyncResource('ringspun:getMany')
    return new Promise((resolve) => {
      const resume = (mayPause: boolean) => {
        if (this.paused.delete(resume)) resolve(caller.runInAsyncScope(readRest, undefined, mayPause))
      }
      this.paused.add(resume)
      void pace.nextTurn().then(() => resume(true))
    })
  }

  /** Reads all waiting gets, so that they cannot see a write that is called later. */
  read(): void {
    if (this.paused.size > 0) for (const resume of this.paused) resume(false)
    this.readGets()
  }

  private readGets(): void {
    const { gets, shared, waiting } = this
    if (waiting === 0 || this.isReading) return
    this.isReading = true
    for (let i = 0; i < waiting; i++) {
      const { keyWords, r } = gets[i] as GroupedGet
      shared.expect(keyWords.hash, r)
    }
    shared.load()
    for (let i = 0; i < waiting; i++) this.respond(gets[i] as GroupedGet)
    this.waiting = 0
    this.isReading = false
    this.meter.endGets(this.begunAt)
  }

  private respond(get: GroupedGet): void {
    const { resolve } = get
    let found: GetResult<unknown> | Promise<GetResult<unknown>>
    try {
      found = (get.reader as GetReader<unknown>).readGrouped(get)
    } catch (error) {
      found = pace.reject(error)
    }
    // An unused slot must not keep the application's objects alive.
    get.resolve = idle
    get.signal = undefined
    get.text = ''
    if (found instanceof Promise) resolve(found)
    else pace.settle(resolve, found)
  }
}

const settled = Promise.resolve()
