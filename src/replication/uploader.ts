// The uploader sends the unsent keys that are due, many at a time. After several consecutive failures it
// backs off and then probes with a single key, so an unreachable home costs almost nothing, however large the
// backlog.
//
// Keys that no caller is waiting for are uploaded in rounds. One message covers all writes to a key since the
// previous round, and the reads, messages and responses of many keys are batched, which is much cheaper.
//
// An object's size is known only once it has been read. The number of keys in flight therefore grows with
// each success, and shrinks when the link is saturated.

import { backOff } from '../base/retry.js'
import type { Millis } from '../base/units.js'
import type { HomedKey } from './home.js'
import type { KeySync, UploadResult } from './key-sync.js'
import type { ReplicatorParts } from './parts.js'
import type { Throttle } from './throttle.js'
import type { UnsentKey } from './unsent-keys.js'

/** Time between two rounds. */
const roundEveryMs: Millis = 25
/** The delay of the first round after an idle period. */
const gatherMs: Millis = 2
const inFlightMax = 256
const initialWindow = 16
const failuresMax = 8
const changedMsMin: Millis = 2
const failedMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
/** When to retry an oversized object. A write may shrink it, and makes it due immediately. */
const tooLargeMs: Millis = 60_000

interface UploaderParts extends ReplicatorParts {
  readonly sync: KeySync
  readonly throttle: Throttle
}

export class Uploader {
  /** The keys whose objects exceed the home's size limit. */
  readonly tooLarge = new Set<HomedKey>()
  private isOpen = false
  private inFlight = 0
  private window = initialWindow
  private failures = 0
  private backoffUntil: Millis = 0
  private cancelTimer: (() => void) | undefined
  private timerAt: Millis = Number.POSITIVE_INFINITY
  private roundAt: Millis = 0

  constructor(private readonly parts: UploaderParts) {}

  open(): void {
    this.isOpen = true
    this.failures = 0
    this.window = initialWindow
    this.pump()
  }

  /** Stops starting uploads. Those in flight continue. */
  pause(): void {
    this.isOpen = false
    this.cancelTimer?.()
    this.timerAt = Number.POSITIVE_INFINITY
  }

  /** Returns the due time for a key that was just written and that no caller is waiting for. */
  nextRound(now: Millis): Millis {
    if (this.roundAt <= now) this.roundAt = Math.max(now + gatherMs, this.roundAt + roundEveryMs)
    return this.roundAt
  }

  /** Call this when a key has become unsent. */
  wake(): void {
    if ((this.parts.unsent.nextDue ?? Number.POSITIVE_INFINITY) < this.timerAt) this.pump()
  }

  private pump(): void {
    if (!this.isOpen) return
    const { unsent, clock, throttle } = this.parts
    const now = clock.now()
    while (this.inFlight < this.windowAt(now) && throttle.allows(unsent.nextDue ?? now, now)) {
      const item = unsent.take(now)
      if (item === undefined) break
      throttle.note()
      this.inFlight++
      void this.upload(item)
    }
    this.wakeFor(now)
  }

  private windowAt(now: Millis): number {
    if (this.failures < failuresMax) return this.window
    return now < this.backoffUntil ? 0 : 1
  }

  /** Sets the timer for the next due key. A key that is already due starts when an upload ends instead. */
  private wakeFor(now: Millis): void {
    const { unsent, clock, throttle } = this.parts
    const rest = this.failures < failuresMax ? 0 : this.backoffUntil
    const { nextDue = Number.POSITIVE_INFINITY } = unsent
    const isPaced = nextDue <= now && !throttle.allows(nextDue, now)
    const due = Math.max(isPaced ? throttle.nextAt(nextDue) : nextDue, rest)
    if (due <= now || due >= this.timerAt) return
    this.cancelTimer?.()
    this.timerAt = due
    this.cancelTimer = clock.after(Math.max(1, Math.ceil(due - now)), () => {
      this.timerAt = Number.POSITIVE_INFINITY
      this.pump()
    })
  }

  private async upload(item: UnsentKey): Promise<void> {
    const { sync, clock, random, failed } = this.parts
    try {
      this.ended(item, await sync.upload(item.key, item.mustFetch))
    } catch (error) {
      const now = clock.now()
      // Uploads that fail together count as one failure.
      if (now >= this.backoffUntil) this.failures++
      this.backoffUntil = now + backOff(this.failures - failuresMax, failedMsMin, pauseMsMax, random)
      this.tryAgain(item, backOff(item.failures, failedMsMin, pauseMsMax, random))
      failed(error)
    }
    this.inFlight--
    this.pump()
  }

  private ended(item: UnsentKey, outcome: UploadResult): void {
    const { unsent, known, clock, random } = this.parts
    const { key } = item
    if (outcome === 'full') {
      this.window = Math.max(1, this.inFlight - 1)
      item.mustFetch = false
      return unsent.putBack(item)
    }
    this.failures = 0
    this.window = Math.min(inFlightMax, this.window + 1)
    if (outcome !== 'too-large') this.tooLarge.delete(key)
    if (outcome === 'uploaded') return unsent.uploaded(item, known.postponedUntil(key))
    if (outcome === 'too-large') {
      this.tooLarge.add(key)
      return unsent.failed(item, clock.now() + tooLargeMs)
    }
    item.mustFetch = outcome === 'fetch'
    this.tryAgain(item, backOff(item.failures, changedMsMin, pauseMsMax, random))
  }

  private tryAgain(item: UnsentKey, ms: Millis): void {
    const { unsent, clock } = this.parts
    unsent.failed(item, clock.now() + ms)
    // If a caller is waiting for the key, its retry goes ahead of all other keys.
    if (item.mark !== undefined && item.mark.waiters.length > 0)
      clock.after(ms, () => unsent.expedite(item.key, 0))
  }
}
