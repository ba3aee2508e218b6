// The bucket of all queues. Each change of a job or setting is one conditional write of one key.
//
// Invariant: what failed because a node or its process has ended is repeated until its result is known, and happens once. Each value
// names the change that wrote it, and what was removed leaves a note for a minute: so the repeated one sees that it has happened.

import { randomUUID } from 'node:crypto'
import { setTimeout as pause } from 'node:timers/promises'
import type { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { Bucket, Cluster } from '../../client/api.js'
import { indexes } from './records.js'

/** Refusals that end by themselves, when a node is back or has less to do. */
const passing: ReadonlySet<string> = new Set([
  'unavailable',
  'recovering',
  'decider-changed',
  'overloaded',
  'expired',
])
const pauseMs: Millis = 50

/** How long an operation is repeated. A worker that has done a job repeats it for as long as it takes (`endless`). */
const patienceMs: Millis = 30_000
export const endless: Millis = Number.POSITIVE_INFINITY
/** Longer than the patience of an addition, which may look for it. */
const noteMs: Millis = 60_000

/** Tests of applications stop their clock, often in 1970. */
function noteEnd(): Millis {
  return Math.ceil(Math.max(Date.now(), performance.timeOrigin + performance.now())) + noteMs
}

interface Written {
  readonly change?: string
  /** Names what was added under the key, as long as that exists. */
  readonly born?: string
  /** The `born` of what was removed. */
  readonly gone?: string
}

function isLive(value: unknown): boolean {
  return value !== undefined && (value as Written).gone === undefined
}

export class JobStore {
  readonly bucket: Bucket<unknown>
  /** Names this thread. */
  readonly tag = randomUUID().slice(0, 8)
  readonly valueBytesMax: number
  private latest = 0

  constructor(cluster: Pick<Cluster, 'bucket' | 'options'>, bucket: string) {
    this.valueBytesMax = cluster.options.valueBytesMax
    this.bucket = cluster.bucket(bucket, { exact: true, indexes })
  }

  /** Greater than all before it in this thread, and close to the wall clock that others use: microseconds since 1970. */
  turn(): number {
    this.latest = Math.max(this.latest + 1, Date.now() * 1_000)
    return this.latest
  }

  private nameChange(): string {
    return `${this.tag}${this.turn().toString(36)}`
  }

  /** Repeats an attempt that failed for a while. `isRepeated`: an earlier one may have happened. */
  async persist<T>(attempt: (isRepeated: boolean) => Promise<T>, patience = patienceMs): Promise<T> {
    const until = Date.now() + patience
    for (let isRepeated = false; ; ) {
      try {
        return await attempt(isRepeated)
      } catch (error) {
        const { outcome, code } = error as Partial<RingspunError>
        const isLost = outcome === 'indeterminate'
        if (!(isLost || passing.has(code as string)) || Date.now() > until) throw error
        isRepeated ||= isLost
        await pause(pauseMs)
      }
    }
  }

  /** From memory where that can tell. */
  async read<T>(key: string): Promise<T | undefined> {
    const { value } = this.bucket.getSync(key) ?? (await this.persist(() => this.bucket.get(key)))
    return isLive(value) ? (value as T) : undefined
  }

  /** Writes what `next` makes of the value, and returns that; undefined when `next` returns it. When `next` throws, nothing changes. */
  async change<T extends object>(
    key: string,
    next: (value: T | undefined) => T | undefined,
    patience = patienceMs,
  ): Promise<T | undefined> {
    return this.write<T>(key, next, () => ({}), patience)
  }

  /** Removes a value if `isMeant` says so, and returns it. */
  async remove<T extends object>(
    key: string,
    isMeant: (value: T) => boolean = () => true,
    patience = patienceMs,
  ): Promise<T | undefined> {
    let removed: T | undefined
    const note = await this.write<Written>(
      key,
      (value) => {
        if (value === undefined || !isMeant(value as T)) return undefined
        removed = value as T
        return { gone: value.born ?? '' }
      },
      () => ({ expiresAt: noteEnd() }),
      patience,
    )
    return note && removed
  }

  private async write<T extends object>(
    key: string,
    next: (value: T | undefined) => T | undefined,
    how: () => { readonly expiresAt?: Millis },
    patience: Millis,
  ): Promise<T | undefined> {
    const change = this.nameChange()
    const valueAfter = (found: unknown) => next(isLive(found) ? (found as T) : undefined)
    return this.persist(async (isRepeated) => {
      for (;;) {
        let hasHappened = false
        let refusal: unknown
        const changed = (found: unknown) => {
          hasHappened = isRepeated && (found as Written | undefined)?.change === change
          refusal = undefined
          try {
            const wanted = hasHappened ? undefined : valueAfter(found)
            return wanted && { ...wanted, change }
          } catch (error) {
            refusal = error
            return undefined
          }
        }
        const { written, value } = await this.bucket.update(key, changed, how())
        if (refusal === undefined) return written || hasHappened ? (value as T) : undefined
        // Memory may show a write that then never was. An exact read does not: if that is refused, too, it throws.
        valueAfter((await this.bucket.get(key)).value)
      }
    }, patience)
  }

  /** Writes a value where none is. False: there is one already. */
  async add(key: string, value: object): Promise<boolean> {
    const born = this.nameChange()
    return this.persist(async (isRepeated) => {
      for (let how: object = { condition: 'absent' }; ; ) {
        try {
          await this.bucket.put(key, { ...value, born }, how)
          return true
        } catch (error) {
          if ((error as RingspunError).code !== 'condition-failed') throw error
        }
        const { value: found, context } = await this.bucket.get(key)
        const { born: there, gone } = (found ?? {}) as Written
        if (isRepeated && (there === born || gone === born)) return true
        if (isLive(found)) return false
        how = { context, condition: 'unchanged' }
      }
    })
  }
}
