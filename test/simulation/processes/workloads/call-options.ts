// The options that most calls accept: a timeout, a signal and a request for an explanation. The habits of a
// seed decide whether its calls pass them.

import type { Millis } from '../../../../dist/base/units.js'
import type { Request } from '../history.js'
import { type Plan, pick } from '../plan.js'
import type { Step } from './workload.js'

export interface WaitOptions {
  readonly timeout?: Millis
  readonly signal?: AbortSignal
  readonly explain?: true
}

/** The options to pass, and what the checks must know about them. */
export interface Waits {
  readonly options: WaitOptions
  readonly request: Pick<Request, 'timeoutMs' | 'boundMs'> & { readonly mayFailWith: readonly string[] }
}

const longMs: Millis = 20_000
/** It outlasts the retries of a contended call, but not always a queue or a short pause. */
const mediumMs: Millis = 2_000
const timeoutsMs: readonly (Millis | undefined)[] = [undefined, 100, longMs]
const wideTimeoutsMs = [...timeoutsMs, mediumMs]
const timeoutCodes = ['expired', 'overloaded', 'deadline']
/** An explanation asks all nodes before and after its call, even hung ones, and awaits late responses. */
const explainMsMax: Millis = 1_300
/** An abort may find its call queued, in flight, or waiting for a node that hangs. */
const abortsMs: readonly Millis[] = [0.3, 3, 30, 1_000]
const abortCodes = ['aborted', 'aborted-in-flight']

/** `mayFailWith` names the codes with which the call may fail in any case. */
export function drawWaits(step: Step, plan: Plan, mayFailWith: readonly string[] = []): Waits {
  const hasOwn = plan.habits.includes('own-timeouts')
  const timeout = hasOwn ? pick(step.random, plan.isWide ? wideTimeoutsMs : timeoutsMs) : undefined
  const { options, request } = drawSignal(
    step,
    plan,
    timeout === mediumMs ? [...mayFailWith, ...timeoutCodes] : mayFailWith,
  )
  return {
    options: timeout === undefined ? options : { ...options, timeout },
    request: { ...request, timeoutMs: timeout },
  }
}

/** Transactions that contend for a key take turns, which may outlast a short `timeout` of the cluster. */
export function drawTransactionWaits(step: Step, plan: Plan): Waits {
  return drawWaits(step, plan, plan.options.timeout === undefined ? [] : timeoutCodes)
}

export function drawSignal({ client, random }: Step, plan: Plan, mayFailWith: readonly string[] = []): Waits {
  if (!plan.habits.includes('aborts') || random() < 0.7) return { options: {}, request: { mayFailWith } }
  const controller = new AbortController()
  client.thread.post(pick(random, abortsMs) * random(), () => controller.abort())
  return { options: { signal: controller.signal }, request: { mayFailWith: [...mayFailWith, ...abortCodes] } }
}

/** Adds `explain` to the options of some calls. */
export function withExplain({ random }: Step, plan: Plan, waits: Waits): Waits {
  if (!plan.habits.includes('explanations') || random() < 0.9) return waits
  const { timeout = longMs } = waits.options
  return {
    options: { ...waits.options, timeout, explain: true },
    request: { ...waits.request, timeoutMs: timeout, boundMs: timeout + explainMsMax },
  }
}
