// The options that most calls accept: a timeout, a signal and a request for an explanation. The habits of a
// seed decide whether its calls pass them.

import type { Millis } from '../../../../base/units.js'
import type { Request } from '../history.js'
import { type Plan, pick } from '../plan.js'
import type { Step } from './workload.js'

export interface WaitOptions {
  readonly timeout?: Millis
  readonly signal?: AbortSignal
}

/** The options to pass, and what the checks must know about them. */
export interface Waits {
  readonly options: WaitOptions
  readonly request: Pick<Request, 'timeoutMs'> & { readonly mayFailWith: readonly string[] }
}

const timeoutsMs: readonly (Millis | undefined)[] = [undefined, 100, 20_000]
const wideTimeoutsMs = [...timeoutsMs, 2_000]
/** An abort may find its call queued, in flight, or waiting for a node that hangs. */
const abortsMs: readonly Millis[] = [0.3, 3, 30, 1_000]
const abortCodes = ['aborted', 'aborted-in-flight']

/** `mayFailWith` names the codes with which the call may fail in any case. */
export function drawWaits(step: Step, plan: Plan, mayFailWith: readonly string[] = []): Waits {
  const hasOwn = plan.habits.includes('own-timeouts')
  const timeout = hasOwn ? pick(step.random, plan.isWide ? wideTimeoutsMs : timeoutsMs) : undefined
  const { options, request } = drawSignal(step, plan, mayFailWith)
  return {
    options: timeout === undefined ? options : { ...options, timeout },
    request: { ...request, timeoutMs: timeout },
  }
}

export function drawSignal({ client, random }: Step, plan: Plan, mayFailWith: readonly string[] = []): Waits {
  if (!plan.habits.includes('aborts') || random() < 0.7) return { options: {}, request: { mayFailWith } }
  const controller = new AbortController()
  client.thread.post(pick(random, abortsMs) * random(), () => controller.abort())
  return { options: { signal: controller.signal }, request: { mayFailWith: [...mayFailWith, ...abortCodes] } }
}

export function drawExplain({ random }: Step, plan: Plan): { readonly explain?: true } {
  return plan.habits.includes('explanations') && random() < 0.1 ? { explain: true } : {}
}
