// Writes one client's share of the keys that exist before a run, or reads them if an earlier run wrote them.
//
// Invariant: the workload is asked for each entry once, so estimating their size changes no random numbers.

import { RingspunError } from '../../base/errors.js'
import { retry } from '../../base/retry.js'
import { threadClock } from '../../runtime/threads/clock.js'
import type { ClientSettings } from './client-settings.js'
import { countSize, KeptKeys } from './kept-keys.js'
import { performOnce, type Session, type Slot } from './perform.js'
import { failureOf } from './targets/connection.js'
import { type AnyWorkload, isWorkloadFailure, type Operation } from './workload.js'

type Entry = ReturnType<NonNullable<AnyWorkload['initial']>>

export const initialInFlight = 64
const triesMax = 20

export class InitialKeys {
  /** The mean size of the first entries. Undefined if there are none. */
  readonly entryBytes: number | undefined
  readonly kept = new KeptKeys()
  private readonly first: Entry[] = []
  private index: number

  constructor(
    private readonly workload: AnyWorkload,
    private readonly settings: ClientSettings,
    client: number,
    private readonly session: Session,
  ) {
    this.index = client
    let bytes = 0
    while (this.first.length < initialInFlight) {
      const entry = this.draw()
      if (entry === undefined) break
      // The workload may reuse the memory of a value. An invalid entry is refused when it is written.
      const isValid = entry.value instanceof Uint8Array
      this.first.push(isValid ? { ...entry, value: Buffer.from(entry.value) } : entry)
      if (isValid) bytes += String(entry.key).length + entry.value.length
    }
    this.entryBytes = this.first.length === 0 ? undefined : bytes / this.first.length
  }

  /** Handles entries until none is left. Concurrent calls share the work. */
  async load(isEnding: () => boolean): Promise<void> {
    const { reuse, isVerified } = this.settings
    while (!isEnding()) {
      // A run without verification reads only a sample of the kept keys.
      const isSample = this.first.length > 0
      if (reuse && !isVerified && !isSample) return
      const entry = this.first.shift() ?? this.draw()
      if (entry === undefined) return
      if (!reuse) await this.perform({ type: 'put', ...entry }, isEnding)
      else if (this.session.ledger?.expectInherited(entry.key) || isSample)
        await this.readKept(entry, isEnding)
    }
  }

  private async readKept({ key, value }: Entry, isEnding: () => boolean): Promise<void> {
    const slot = await this.perform({ type: 'get', key }, isEnding)
    if (slot === undefined) return
    const stored = slot.found?.values[0]
    this.kept[stored === undefined ? 'missing' : 'found']++
    // A workload without marks may have edited its values, and a corrupt value is a matter for the verdict.
    if (stored !== undefined && this.workload.marks === true && !this.session.ledger?.counts.corrupt)
      countSize(this.kept, stored.length, value.length)
  }

  private draw(): Entry | undefined {
    const { index } = this
    this.index += this.settings.clients
    return index < this.settings.keys ? this.workload.initial?.(index) : undefined
  }

  /** Retries, because a busy target may refuse some requests of a large initial load. */
  private async perform(operation: Operation, isEnding: () => boolean): Promise<Slot | undefined> {
    let tries = 0
    // The target may be any store, so its errors do not say whether they are temporary.
    const isRetryable = (error: unknown) =>
      !isEnding() && !isWorkloadFailure(failureOf(error).code) && ++tries < triesMax
    const attempt = () => performOnce(this.session, operation)
    try {
      return await retry(
        threadClock,
        { deadline: Number.POSITIVE_INFINITY, pauseMsMax: 125, isRetryable },
        attempt,
      )
    } catch (error) {
      if (isEnding()) return undefined
      if (error instanceof RingspunError) throw error
      const action = operation.type === 'put' ? 'write the initial keys to' : 'read the initial keys from'
      throw new RingspunError(
        'load-failed',
        `cannot ${action} the target: ${(error as Error).message}`,
        {},
        error,
      )
    }
  }
}
