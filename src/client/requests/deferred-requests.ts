// The requests that wait for their bucket to catch up with the home (home/catching-up.ts).
//
// Invariant: the requests of a bucket are sent in the order of their calls, and none after its deadline.

import type { ErrorCode, RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { Message } from '../../core/protocol/envelope.js'
import { now, setTimeout } from '../../runtime/threads/clock.js'
import type { OpenRequest } from './open-request.js'

const pollMs: Millis = 5

interface StoreFailure {
  readonly code: ErrorCode
  readonly reason: string
}

/** The properties that an attached thread has yet to store. A bucket cannot catch up before that. */
export interface UnstoredProperties {
  /** Starts another attempt, if the last one has failed. */
  retry(bucket: string): void
  /** Returns the failure of the last attempt, unless another one is in flight. */
  failureOf(bucket: string): StoreFailure | undefined
}

export interface ReadinessGate {
  readonly unstored?: UnstoredProperties | undefined
  readonly bucketOf: (message: Message) => string | undefined
  readonly isCatchingUp: (bucket: string) => boolean
  /** Returns the reason why the bucket will never catch up, if there is one. */
  readonly refusalOf: (bucket: string) => RingspunError | undefined
  /** Describes the progress, for an error message. */
  readonly progress: () => string
}

interface DeferredPorts {
  /** False if the request has ended, for example through its signal. */
  readonly isOpen: (open: OpenRequest) => boolean
  readonly send: (open: OpenRequest) => void
  readonly refuse: (open: OpenRequest, failure: StoreFailure) => void
  readonly expire: (open: OpenRequest) => void
}

export class DeferredRequests {
  private readonly byBucket = new Map<string, OpenRequest[]>()

  constructor(
    readonly gate: ReadinessGate,
    private readonly ports: DeferredPorts,
  ) {}

  /** Returns true if the request has to wait. */
  defer(open: OpenRequest): boolean {
    const bucket = this.gate.bucketOf(open.envelope.message)
    if (bucket === undefined) return false
    const waiting = this.byBucket.get(bucket)
    if (waiting === undefined && !this.gate.isCatchingUp(bucket)) return false
    open.isDeferred = true
    this.gate.unstored?.retry(bucket)
    if (waiting === undefined) this.wait(bucket, [open])
    else waiting.push(open)
    return true
  }

  /** Removes all requests, and returns those that are still open. */
  takeAll(): OpenRequest[] {
    const all = [...this.byBucket.values()].flat().filter(this.ports.isOpen)
    this.byBucket.clear()
    for (const open of all) open.isDeferred = false
    return all
  }

  private wait(bucket: string, requests: OpenRequest[]): void {
    this.byBucket.set(bucket, requests)
    setTimeout(() => this.review(bucket), pollMs)
  }

  private failureOf(bucket: string): StoreFailure | undefined {
    const refusal = this.gate.refusalOf(bucket)
    return refusal ? { code: refusal.code, reason: refusal.message } : this.gate.unstored?.failureOf(bucket)
  }

  private review(bucket: string): void {
    const { isOpen, send, refuse, expire } = this.ports
    const at = now()
    const remaining: OpenRequest[] = []
    const mustWait = this.gate.isCatchingUp(bucket)
    const failure = mustWait ? this.failureOf(bucket) : undefined
    // A request that ends lets the next write of its key start, which joins the list during this loop.
    for (const open of this.byBucket.get(bucket) ?? []) {
      if (!open.isDeferred || !isOpen(open)) continue
      if (at >= open.deadline.endsAt(at)) expire(open)
      else if (failure !== undefined) refuse(open, failure)
      else if (mustWait) remaining.push(open)
      else {
        open.isDeferred = false
        send(open)
      }
    }
    if (remaining.length > 0) this.wait(bucket, remaining)
    else this.byBucket.delete(bucket)
  }
}
