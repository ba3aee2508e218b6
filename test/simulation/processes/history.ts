// Records every call that the simulated applications make, and every period in which a fault disturbs them.
// The checks see nothing else of a run.

import type { ErrorDetails } from '../../../dist/base/errors.js'
import type { Millis } from '../../../dist/base/units.js'
import type { AnyCluster } from '../../../dist/client/api/api.js'
import type { FaultKind } from './plan.js'
import type { Thread } from './system/thread.js'

/** An application's process that has opened the cluster. */
export interface Client {
  readonly thread: Thread
  readonly cluster: AnyCluster
  readonly usesSocket: boolean
  readonly isPrevious: boolean
  readonly openedAt: Millis
  /** When it started to close the cluster, or was killed. Infinity until then. */
  leftAt: Millis
}

export interface Request {
  /** The workload, which has one bucket or cache. */
  readonly space: string
  readonly name: string
  readonly key: string
  /** The ID of the value that the call writes, or `nothing` if it removes one. */
  readonly writes?: number | undefined
  /** The documented limit of the call's duration. The default is the cluster's `timeout`. */
  readonly boundMs?: Millis | undefined
  /** The `timeout` that the call passes. */
  readonly timeoutMs?: Millis | undefined
  /** How much longer than the cluster's `timeout` the call may take. */
  readonly extraMs?: Millis | undefined
  /** Whether the call's cache has a tier. */
  readonly hasTier?: boolean | undefined
  /** The call's bound leaves out the time in which a tier is changing this key, or any key of the cache. */
  readonly excludesTier?: 'key' | 'cache' | undefined
  /** The codes with which the call may fail even without a fault. */
  readonly mayFailWith?: readonly string[] | undefined
}

/** The ID of a missing value. */
export const nothing = 0

export interface Call extends Request {
  readonly client: Client
  /** The position of the call's start among all starts and ends. */
  readonly start: number
  /** Likewise for its end. Infinity while it is open. */
  end: number
  readonly startedAt: Millis
  endedAt: Millis
  /** For how long the call's own thread was paused meanwhile. */
  pausedMs: Millis
  outcome: 'open' | 'ok' | 'refused' | 'indeterminate'
  error?: Error & { readonly code?: string; readonly details?: ErrorDetails }
  /** The IDs of the values that a read has returned, or a number that the call has returned. */
  found?: readonly number[] | undefined
}

export interface Disturbance {
  /** In an `upgrade`, a holder of one release has replaced one of the other. */
  readonly kind: FaultKind | 'overload' | 'upgrade'
  readonly from: Millis
  until: Millis
  /** Whether calls must succeed nevertheless. */
  readonly isMild: boolean
  readonly client?: Client | undefined
}

/** A period in which a cache was waiting for its tier. */
export interface TierCall {
  readonly client: Client
  readonly space: string
  /** Undefined if the call concerns a tag or the whole cache. */
  readonly keys: readonly string[] | undefined
  readonly from: Millis
  until: Millis
}

/** The time that the cluster gets to recover after a fault has ended. */
export const recoveryMs: Millis = 4_000

export class History {
  readonly calls: Call[] = []
  readonly clients: Client[] = []
  readonly disturbances: Disturbance[] = []
  readonly tierCalls: TierCall[] = []
  /** How often each condition of conditions.ts has occurred. */
  readonly conditions = new Map<string, number>()
  private moment = 0
  private lastId = nothing

  constructor(private readonly onEnded: (call: Call) => void) {}

  tick(): number {
    return ++this.moment
  }

  newId(): number {
    return ++this.lastId
  }

  /** Makes a call, and resolves to its record however it ends. `act` returns what a read has found. */
  async record(client: Client, request: Request, act: (call: Call) => unknown): Promise<Call> {
    const { system, pausedMs } = client.thread
    const call: Call = {
      space: request.space,
      name: request.name,
      key: request.key,
      writes: request.writes,
      boundMs: request.boundMs,
      timeoutMs: request.timeoutMs,
      extraMs: request.extraMs,
      hasTier: request.hasTier,
      excludesTier: request.excludesTier,
      mayFailWith: request.mayFailWith,
      client,
      start: this.tick(),
      end: Number.POSITIVE_INFINITY,
      startedAt: system.now,
      endedAt: Number.POSITIVE_INFINITY,
      pausedMs: 0,
      outcome: 'open',
      found: undefined,
    }
    this.calls.push(call)
    try {
      const found = await act(call)
      if (Array.isArray(found)) call.found = found
      call.outcome = 'ok'
    } catch (error) {
      call.error = error as Error
      call.outcome = (error as { outcome?: string }).outcome === 'refused' ? 'refused' : 'indeterminate'
    }
    call.end = this.tick()
    call.endedAt = system.now
    call.pausedMs = client.thread.pausedMs - pausedMs
    this.onEnded(call)
    return call
  }

  /** Records that a cache has called its tier. Call the result when the tier has responded. */
  beginTierCall(client: Client, space: string, keys?: readonly string[]): () => void {
    const { system } = client.thread
    const call: TierCall = {
      client,
      space,
      keys,
      from: system.now,
      until: Number.POSITIVE_INFINITY,
    }
    this.tierCalls.push(call)
    return () => {
      call.until = system.now
    }
  }

  /** Returns the time that a call's bound leaves out for its tier, counted from `from`. */
  tierMs(call: Call, from: Millis): Millis {
    const { space, key, excludesTier, endedAt } = call
    if (excludesTier === undefined || this.tierCalls.length === 0) return 0
    const invalidating = this.periodOfInvalidations(call)
    const periods = this.tierCalls
      .filter((each) => each.space === space)
      .map((each): [from: Millis, until: Millis] =>
        excludesTier === 'key' && each.keys?.includes(key) === false
          ? [Math.max(each.from, invalidating[0]), Math.min(each.until, invalidating[1])]
          : [each.from, each.until],
      )
    let [total, countedUntil] = [0, from]
    for (const period of periods.sort(([a], [b]) => a - b)) {
      const [start, end] = [Math.max(period[0], countedUntil), Math.min(period[1], endedAt)]
      if (end <= start) continue
      total += end - start
      countedUntil = end
    }
    return total
  }

  /** A `set` may wait for its thread's invalidations, which wait for the tier's calls of other keys. */
  private periodOfInvalidations({ client, space, start, end }: Call): [from: Millis, until: Millis] {
    let [from, until] = [Number.MAX_VALUE, 0]
    for (const other of this.calls) {
      if (other.excludesTier !== 'cache' || other.client !== client || other.space !== space) continue
      if (other.start < end && start < other.end)
        [from, until] = [Math.min(from, other.startedAt), Math.max(until, other.endedAt)]
    }
    return [from, until]
  }

  /** Returns the calls of one workload by key, each list in the order of their starts. */
  byKey(space: string): Map<string, Call[]> {
    const lists = new Map<string, Call[]>()
    for (const call of this.calls)
      if (call.space === space) lists.getOrInsertComputed(call.key, () => []).push(call)
    return lists
  }

  /** Returns the disturbances from which the cluster may not have recovered during this period. */
  during(from: Millis, until: Millis): Disturbance[] {
    return this.disturbances.filter((each) => each.from <= until && from <= each.until + recoveryMs)
  }

  isCalm({ startedAt, endedAt }: Call): boolean {
    return this.during(startedAt, endedAt).length === 0
  }
}

export function describe(call: Call): string {
  const { client, space, name, key, writes, startedAt, endedAt, outcome, error, found } = call
  const took = outcome === 'open' ? '' : ` for ${(endedAt - startedAt).toFixed(1)} ms`
  const result = error ? `${outcome} ${error.code ?? error.message}` : found ? `[${found}]` : outcome
  const value = writes ? `, ${writes}` : ''
  return `${client.thread.name} ${space}.${name}(${key}${value}) at ${startedAt.toFixed(1)}${took}: ${result}`
}
