// Keeps the errors that this thread's loaders have thrown. A stored failure names its error by an ID, so that
// later calls in this thread get the original object instead of a copy (loader-error.ts).
//
// The stored failure alone decides whether an error still applies, so this table needs no invalidation.

import { limits } from '../../../base/limits.js'
import { randomUUID } from '../../../base/system/entropy.js'
import type { Millis } from '../../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../../runtime/threads/clock.js'
import { timerMsMax } from './load-waiters.js'

interface Original {
  readonly id: string
  readonly error: unknown
  keptUntil: Millis
  timer?: NodeJS.Timeout
}

const byId = new Map<string, Original>()
/** All keys of a batch fail with the same error, which takes only one place. */
const byError = new Map<unknown, Original>()

/** Keeps an error for at least `ms`, unless newer errors displace it, and returns its ID. */
export function keepOriginal(error: unknown, ms: Millis): string {
  const original: Original = byError.get(error) ?? { id: randomUUID(), error, keptUntil: 0 }
  byId.set(original.id, original)
  byError.set(error, original)
  if (now() + ms > original.keptUntil) {
    original.keptUntil = now() + ms
    clearTimeout(original.timer)
    original.timer = setTimeout(() => drop(original), Math.min(ms, timerMsMax)).unref()
  }
  if (byId.size > limits.loaderErrorsMax) drop(byId.values().next().value as Original)
  return original.id
}

export function findOriginal(id: string): { readonly error: unknown } | undefined {
  return byId.get(id)
}

function drop({ id, error, timer }: Original): void {
  clearTimeout(timer)
  byId.delete(id)
  byError.delete(error)
}
