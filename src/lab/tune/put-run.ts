// Runs several concurrent puts on this thread, with gets in between, and records how long each takes.

import type { Millis } from '../../base/units.js'
import type { Bucket, ContextToken } from '../../client/api/api.js'
import { now } from '../../runtime/threads/clock.js'
import type { AcknowledgedWrites } from './acknowledged-writes.js'
import type { PutTiming } from './predict.js'

/** The number of keys. A key is rewritten only after all others, long after its last read. */
export const keys = 1024
/** The number of puts in flight. */
const putsInFlight = 4

export interface RunTimings {
  /** The puts, indexed by the version that they wrote. */
  readonly puts: Map<number, PutTiming>
  /** The latencies of the gets, indexed by r - 1. */
  readonly gets: Millis[][]
  /** The number of failed requests, for example because a node did not respond in time. */
  failures: number
}

interface PutRunPorts {
  readonly bucket: Bucket<number>
  readonly contexts: ContextToken[]
  /** Passes the acknowledged puts to the reader thread. */
  readonly acknowledged: AcknowledgedWrites
  /** Returns the time at which each replica stored a key's latest put. */
  readonly storedAt: (key: number) => readonly Millis[]
}

interface OpenPut {
  readonly begun: Millis
  readonly ended: Millis
  readonly version: number
}

export class PutRun {
  private readonly measured: RunTimings
  /** For each key, when its latest put started and was acknowledged. */
  private readonly open = new Map<number, OpenPut>()
  private next = 0

  constructor(
    private readonly n: number,
    private readonly ports: PutRunPorts,
  ) {
    this.measured = { puts: new Map(), gets: Array.from({ length: n }, () => []), failures: 0 }
  }

  async write(ms: Millis, nextVersion: () => number): Promise<void> {
    const until = now() + ms
    await Promise.all(Array.from({ length: putsInFlight }, () => this.writeInTurn(until, nextVersion)))
  }

  private async writeInTurn(until: Millis, nextVersion: () => number): Promise<void> {
    const { n, open, measured } = this
    const { bucket, contexts, acknowledged } = this.ports
    while (now() < until) {
      const key = this.next++ % keys
      this.collect(key)
      const version = nextVersion()
      try {
        const begun = now()
        const { context } = await bucket.put(String(key), version, { context: contexts[key] })
        const ended = now()
        contexts[key] = context
        // The reader gets every second put, so that it can start its reads on time.
        if (version % 2 === 0) acknowledged.note(key, version, ended)
        open.set(key, { begun, ended, version })
        const r = 1 + (key % n)
        const getStartedAt = now()
        await bucket.get(String((key * 31) % keys), { r })
        measured.gets[r - 1]?.push(now() - getStartedAt)
      } catch {
        measured.failures++
      }
    }
  }

  /** Records the timing of a key's latest put, before the next put overwrites it. */
  private collect(key: number): void {
    const put = this.open.get(key)
    if (put === undefined) return
    this.open.delete(key)
    const stored = this.ports.storedAt(key).map((at) => at - put.begun)
    // Skip the put if a replica was unhealthy, because that replica receives it later as a hint.
    if (!stored.every((ms) => ms > 0)) return
    this.measured.puts.set(put.version, { stored, acknowledged: put.ended - put.begun })
  }

  end(): RunTimings {
    for (const key of [...this.open.keys()]) this.collect(key)
    return this.measured
  }
}
