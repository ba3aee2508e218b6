// Orders the calls of one backend. A Redis connection runs commands in the order in which they were sent, so
// applications rely on that order even for calls that they do not await.
//
// Invariant: calls that share a lane take effect in call order, and so does an exclusive call relative to all
// others. Calls in different lanes run concurrently and share their disk writes.

import type { Pace } from '../../client/requests/pace.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import { rethrowAsPartial } from './job-error.js'

/** A merged call that has not started yet. */
interface Gathering {
  readonly items: unknown[]
  readonly results: Promise<unknown[]>
}

export class CallOrder {
  private readonly mutex = new KeyedMutex()
  /** The merged calls that are last in their lanes. */
  private readonly gathering = new Map<string, Gathering>()
  private readonly running = new Set<Promise<void>>()
  private barrier: Promise<void> | undefined
  /** The calls of a burst that have yet to take their places, and all calls that were made after them. */
  private readonly backlog: (() => void)[] = []
  private isStarting = false

  constructor(private readonly pace?: Pace) {}

  /** Makes a call that may be one of thousands. It starts in a later turn if the time budget is spent. */
  paced<T>(call: () => Promise<T>): Promise<T> {
    return this.hasBacklog || this.pace?.isSpent() ? this.defer(call) : call()
  }

  private get hasBacklog(): boolean {
    return this.backlog.length > 0 && !this.isStarting
  }

  private defer<T>(call: () => Promise<T>): Promise<T> {
    return new Promise((resolve) => {
      const start = async () => call()
      if (this.backlog.push(() => resolve(start())) === 1) void this.startBacklog()
    })
  }

  private async startBacklog(): Promise<void> {
    const { backlog } = this
    do {
      await this.pace?.nextTurn()
      let started = 0
      this.isStarting = true
      do backlog[started++]?.()
      while (started < backlog.length && !this.pace?.isSpent())
      this.isStarting = false
      backlog.splice(0, started)
    } while (backlog.length > 0)
  }

  /** Runs `act` after the earlier calls in these lanes. It starts synchronously if there are none. */
  run<T>(lanes: readonly string[], act: () => Promise<T>): Promise<T> {
    if (this.hasBacklog) return this.defer(() => this.run(lanes, act))
    for (const lane of lanes) this.gathering.delete(lane)
    const { ready, leave } = this.mutex.join(lanes)
    const start = async () => act()
    const result =
      (ready ?? this.barrier) === undefined ? start() : Promise.all([ready, this.barrier]).then(act)
    const release = () => {
      this.running.delete(done)
      leave()
    }
    const done = result.then(release, release)
    this.running.add(done)
    return result.catch(rethrowAsPartial)
  }

  /** Like `run`, but consecutive calls that have to wait are passed to `act` together. */
  async merge<I, R>(lane: string, item: I, act: (items: I[]) => Promise<R[]>): Promise<R> {
    if (this.hasBacklog) return this.defer(() => this.merge(lane, item, act))
    const last = this.gathering.get(lane)
    if (last !== undefined && this.barrier === undefined) {
      const at = last.items.push(item) - 1
      return (await last.results)[at] as R
    }
    const items = [item]
    let hasStarted = false
    const results = this.run([lane], () => {
      hasStarted = true
      if (this.gathering.get(lane)?.items === items) this.gathering.delete(lane)
      return act(items)
    })
    if (!hasStarted) this.gathering.set(lane, { items, results })
    return (await results)[0] as R
  }

  /** Runs a read of the whole queue after all earlier calls. Later calls do not wait for it. */
  afterAll<T>(act: () => Promise<T>): Promise<T> {
    if (this.hasBacklog) return this.defer(() => this.afterAll(act))
    return this.running.size === 0 ? act() : Promise.all(this.running).then(act)
  }

  /** Runs a change of the whole queue after all earlier calls and before all later ones. */
  exclusive<T>(act: () => Promise<T>): Promise<T> {
    if (this.hasBacklog) return this.defer(() => this.exclusive(act))
    const result = this.afterAll(act)
    const release = () => {
      this.running.delete(done)
      if (this.barrier === done) this.barrier = undefined
    }
    const done = result.then(release, release)
    this.running.add(done)
    this.barrier = done
    return result.catch(rethrowAsPartial)
  }
}

/** The lanes of a job. Its log and its progress have their own, so that bursts of each can be merged. */
export function lanesOf(id: string): [job: string, log: string, progress: string] {
  return [`job:${id}`, `log:${id}`, `progress:${id}`]
}
