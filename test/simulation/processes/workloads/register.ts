// Checks the calls for one key of a cache or a last-write-wins bucket: no read is older than a write that had
// returned, and one thread's writes take effect in call order.
//
// Invariant: a write that has not been acknowledged may take effect at any later time, unless it was refused.

import type { Fail } from '../check-calls.js'
import { type Call, nothing } from '../history.js'

/** What a read has found if it only says that the key has a value. */
export const anyValue = -2

/** These calls of a bucket concern many keys, and are ordered only by real time. */
const unordered = new Set(['clearBucket', 'clearPrefix', 'dropBucket'])

/** Whether the first write has certainly taken effect before the second. */
export function precedes(first: Call, second: Call): boolean {
  if (first.outcome !== 'ok') return false
  if (first.end < second.start) return true
  return isCalledBefore(first, second)
}

/** Whether the order of one thread's calls puts the first write before the second. */
function isCalledBefore(first: Call, second: Call): boolean {
  if (first.client !== second.client || first.start >= second.start) return false
  // An update with an async function may let later writes pass.
  if (unordered.has(first.name) || unordered.has(second.name) || first.name === 'slowUpdate') return false
  // Loaders are outside the order of a thread's calls, and a removal of many keys may affect later writes.
  return second.name !== 'load' && !/^(load|clear|invalidate|markStale)$/.test(first.name)
}

export interface RegisterRules {
  /** Whether the read is guaranteed to see this write, which had returned before the read started. */
  mustSee(read: Call, write: Call): boolean
  /** Whether a key may lose its value without a write. */
  readonly isCache: boolean
  /** Whether a write that has failed as indeterminate still takes effect in call order, if at all. */
  keepsPlace?(write: Call): boolean
}

export function checkRegister(calls: readonly Call[], rules: RegisterRules, fail: Fail): void {
  const writes = calls.filter(({ writes }) => writes !== undefined)
  // A load or an expiry replaces nothing, and a stale value may still be served.
  const replacing = writes
    .filter(({ outcome, name }) => outcome === 'ok' && !/^(load|expiry|markStale)$/.test(name))
    .reverse()
  for (const read of calls) {
    const id = read.found?.[0]
    if (id === undefined || (id === nothing && rules.isCache)) continue
    const isSource = ({ writes }: Call) => (id === anyValue ? writes !== nothing : writes === id)
    const sources = writes.filter((write) => isSource(write) && write.start < read.end)
    const possible = sources.filter(({ outcome }) => outcome !== 'refused').reverse()
    if (id !== nothing && possible.length === 0) {
      fail(sources.length > 0 ? 'a refused write is seen' : 'a value was never written', ...sources, read)
      continue
    }
    const seen = replacing.filter((write) => write.end < read.start && rules.mustSee(read, write))
    const successorOf = (source: Call) => {
      const follows = rules.keepsPlace?.(source) ? isCalledBefore : precedes
      return seen.find((write) => follows(source, write))
    }
    if (seen.length === 0 || possible.some((source) => successorOf(source) === undefined)) continue
    const [source] = possible
    const later = (source && successorOf(source)) ?? (seen[0] as Call)
    const isReordered = source !== undefined && source.end > later.start
    const check = isReordered ? 'writes take effect out of call order' : 'a read is older than a write'
    fail(check, ...possible.slice(0, 1), later, read)
  }
}
