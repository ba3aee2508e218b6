// Sends a put in call order. While a key has a write in flight, further puts wait, and then go out merged
// where possible (merge-puts.ts), so that a hot key costs one round trip per group and not per call.

import { RingspunError } from '../../base/errors.js'
import type { Put, PutFailed, PutResponse } from '../../core/protocol/write.js'
import { now } from '../../runtime/threads/clock.js'
import type { RequestOptions } from '../api/api.js'
import type { ClusterCore } from '../cluster/core.js'
import { verbOf } from '../requests/failure.js'
import { markUnsent, QueuedWrite, sendForAll } from '../requests/queued-write.js'
import type { WriteReader } from '../requests/requests.js'
import type { KeyQueue } from '../requests/write-queue.js'
import { type Merger, mergerFor } from './merge-puts.js'

/** Sends a put or queues it behind its key's prior writes. `isOrdered` is false if the caller orders them. */
export function sendPut<R>(
  core: ClusterCore,
  put: Put,
  waits: RequestOptions,
  reader: WriteReader<R>,
  isOrdered: boolean,
): Promise<R> {
  const { requests } = core.current
  const { writes } = requests
  const { key, hash } = put
  // Gets that were called before this write must not see it.
  core.current.pausedReads.finish()
  if (isOrdered && writes.find(key, hash) !== undefined)
    return new QueuedPut(core, put, waits, reader).reserve(isOrdered).begin()
  const deadline = requests.deadlineOf(waits, core.current)
  const { signal } = waits
  const refusal = requests.admit(put, signal)
  if (refusal !== undefined) return refusal
  const queue = isOrdered ? writes.create(key, hash).occupy(deadline) : undefined
  return requests.sendWrite(put, deadline, signal, reader, queue)
}

export class QueuedPut<R> extends QueuedWrite<R> {
  /** False after a merged request with this put was refused for a reason that may not apply to it. */
  private mayMerge = true

  constructor(
    core: ClusterCore,
    private readonly put: Put,
    waits: RequestOptions,
    private readonly reader: WriteReader<R>,
  ) {
    super(core, put, waits)
  }

  protected get verb(): string {
    return verbOf(this.put)
  }

  protected get counted(): Put {
    return this.put
  }

  start(queue: KeyQueue): void {
    const merger = this.mayMerge && queue.peek() !== undefined ? mergerFor(this.put) : undefined
    if (merger === undefined) return this.sendAlone(queue)
    const group: QueuedPut<unknown>[] = [this as QueuedPut<unknown>]
    queue.takeWhile(group, (next) => next instanceof QueuedPut && next.mayMerge && merger.add(next.put))
    if (group.length === 1) this.sendAlone(queue)
    else void QueuedPut.sendMerged(group, merger, queue).then(() => queue.release())
  }

  private sendAlone(queue: KeyQueue): void {
    if (!this.isLiveAt(now())) return queue.release()
    this.handOver(this.put, this.reader, queue)
  }

  private static async sendMerged(
    group: readonly QueuedPut<unknown>[],
    merger: Merger,
    queue: KeyQueue,
  ): Promise<void> {
    try {
      const outcome = await sendForAll(group, merger.merged())
      if (outcome === undefined) return queue.putBack(group)
      const outcomes = merger.split(outcome)
      if (outcomes !== undefined) {
        // The request has already been counted once.
        for (const [at, call] of group.entries()) call.finish(outcomes[at] ?? outcome, at > 0)
        return
      }
      for (const call of group) call.mayMerge = false
      markUnsent(group)
      queue.putBack(group)
    } catch (error) {
      const { meter } = (group[0] as QueuedPut<unknown>).requests
      for (const [at, call] of group.entries()) {
        if (at > 0 && error instanceof RingspunError) meter.ended(call.put, call.begunAt, error.code)
        call.failLike(error)
      }
    }
  }

  private finish(outcome: PutResponse | PutFailed, mustCount: boolean): void {
    const { put, reader } = this
    const code = outcome.type === 'put-failed' ? outcome.code : undefined
    if (mustCount) this.requests.meter.ended(put, this.begunAt, code)
    if (outcome.type === 'put-answered') return this.resolve(reader.onResponse(outcome, put))
    const expected = reader.onRefusal?.(outcome)
    if (expected === undefined) this.fail(outcome.code, outcome.details)
    else this.resolve(expected)
  }
}
