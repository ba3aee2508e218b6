// Judges the outcome of a call, and the state that it has left. The same rules apply to every row.

import { inspect, isDeepStrictEqual } from 'node:util'
import type { Row } from './rows/row.js'

/**
 * When a call is made. Each row is called once in each wave of a column, on a key of its own.
 *
 * - `first`: in the tick in which the cluster has opened.
 * - `suspended`: before the event, which happens while the call's loop, loader or function is halfway.
 * - `flying`: so shortly before the event that the call may be in flight.
 * - `closing`: in the same tick as `close`, just before it.
 * - `during`: right after the event has started.
 * - `beside`: like `during`, but by the witness.
 * - `aborted`, `timed`: while the nodes stall, with a signal that is then aborted, or with a short timeout.
 * - `full`: while the disk is full.
 * - `last`: one at a time, after all others.
 */
export type Wave =
  'first' | 'suspended' | 'flying' | 'closing' | 'during' | 'beside' | 'aborted' | 'timed' | 'full' | 'last'

export interface Call {
  readonly row: string
  readonly wave: Wave
  readonly key: string
  readonly delayMs: number
}

export interface Outcome {
  /** `wrong` is a failed assertion or an untyped error. `unknown` means that the caller died first. */
  readonly kind: 'done' | 'refused' | 'indeterminate' | 'wrong' | 'pending' | 'unknown'
  readonly value?: unknown
  readonly code?: string
  readonly message?: string
  /** Whether a write failed because its decider was replaced, which any slow node can cause. */
  readonly isFailover?: boolean
  /** How long the call took to fail. */
  readonly ms?: number
}

const defaultTimeoutMs = 5_000
export const timeoutCodes = ['deadline', 'expired']

/** A call that fails this late has used up the generous timeout of client.mjs, so it was hanging. */
const hangMs = 55_000

/** Returns the errors that a call may get once the failure detector has given up on a slow node. */
export function slownessCodes({ ms = 0 }: Outcome): string[] {
  return ms < hangMs ? [...timeoutCodes, 'unavailable', 'quorum-lost'] : []
}

/** Returns what is wrong with an outcome, if anything. `codes` are the errors that the event may cause. */
export function judgeOutcome(row: Row, outcome: Outcome, codes: readonly string[]): string | undefined {
  const { kind, code = '', message = '', ms = 0 } = outcome
  if (kind === 'done' || kind === 'unknown') return undefined
  if (kind === 'pending') return 'did not settle'
  if (kind === 'wrong') return `had a wrong result or an untyped error: ${message.replaceAll(/\s+/g, ' ')}`
  if (message === code.replaceAll('-', ' ')) return `failed with the bare message "${message}"`
  if (outcome.isFailover && !row.isRead) return undefined
  // A call without a `timeout` option cannot be given the time that a busy machine needs.
  const hasFixedTimeout = row.accepts?.includes('timeout') === false
  if (hasFixedTimeout && timeoutCodes.includes(code) && ms >= defaultTimeoutMs) return undefined
  return codes.includes(code) ? undefined : `failed with ${code}: ${message}`
}

/** Returns what is wrong with the state after a call, if anything. */
export function judgeState(
  row: Row,
  { kind, code }: Outcome,
  state: unknown,
  emptiesCaches: boolean,
): string | undefined {
  const { before, after, between = [] } = row
  if (row.mayEvict && (kind !== 'done' || emptiesCaches) && state === undefined) return undefined
  const possible = kind === 'done' ? [after] : kind === 'refused' ? [before] : [before, ...between, after]
  if (possible.some((each) => isDeepStrictEqual(each, state))) return undefined
  return `was ${kind}${code ? ` (${code})` : ''}, but left ${inspect(state)}`
}
