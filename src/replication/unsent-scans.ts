// Scans the local keys by timestamp, to find unsent keys that were never reported to the replicator. This is
// needed after a start, and after events were missed.

import { backOff } from '../base/retry.js'
import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { HomedKey } from './home.js'
import type { ReplicatorParts } from './parts.js'
import { unsentKeysMax } from './unsent-keys.js'

const never: Timestamp = Number.POSITIVE_INFINITY
const pauseMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
const roomEveryMs: Millis = 50

export class UnsentScans {
  private requested = never
  private running = never
  /** The starting timestamps of the scans that cannot start yet. */
  private readonly later = new Set<{ readonly since: Timestamp }>()

  constructor(private readonly parts: ReplicatorParts) {}

  /**
   * Keys with this timestamp or a later one may be unsent even though `UnsentKeys` does not list them.
   * Infinity if there are no such keys.
   */
  get since(): Timestamp {
    let least = Math.min(this.requested, this.running)
    for (const { since } of this.later) least = Math.min(least, since)
    return least
  }

  /** Schedules a scan for when `begin` resolves. Until then, new writes may go unreported. */
  async requestAfter(begin: Promise<void>, since: Timestamp): Promise<void> {
    const scan = { since }
    this.later.add(scan)
    await begin
    this.later.delete(scan)
    this.request(since)
  }

  request(since: Timestamp): void {
    this.requested = Math.min(this.requested, since)
    if (this.running === never) void this.run()
  }

  private async run(): Promise<void> {
    while (this.requested < never && !this.parts.pauses.isOver) {
      this.running = this.requested
      this.requested = never
      const since = this.running
      await this.visit(since, (key) => this.markUnsent(key, since))
      this.running = never
    }
  }

  private markUnsent(key: HomedKey, stamp: Timestamp): void {
    const { unsent, known, clock } = this.parts
    unsent.markUnsent(key, clock.now(), {
      stamp,
      due: clock.now(),
      mustFetch: known.get(key) === undefined,
    })
  }

  /**
   * Visits every key with a timestamp of `since` or later, pausing while too many keys are unsent. Starts
   * over after an error. `waitsForRoom` must be false if the uploads are waiting for this scan.
   */
  async visit(
    since: Timestamp,
    each: (key: HomedKey) => void | Promise<void>,
    waitsForRoom = true,
  ): Promise<void> {
    const { local, unsent, pauses, random, failed } = this.parts
    for (let failures = 0; !pauses.isOver; failures++) {
      try {
        for await (const key of local.walk(since)) {
          while (waitsForRoom && unsent.size > unsentKeysMax / 2 && !pauses.isOver)
            await pauses.for(roomEveryMs)
          if (pauses.isOver) return
          await each(key)
        }
        return
      } catch (error) {
        failed(error)
        await pauses.for(backOff(failures, pauseMsMin, pauseMsMax, random))
      }
    }
  }
}
