// Names the rare conditions that a search should reach, such as a shed request. A check can find a fault only
// in a state that some seed enters, so a search reports how often each condition occurred.
//
// Invariant: counting a condition changes nothing else in a run.

import { assert } from '../../../dist/base/assert.js'
import type { History } from './history.js'

const declared = new Set<string>()

/** Declares the conditions of one file, at its top level. Returns the function that counts an occurrence. */
export function declareConditions<const Name extends string>(
  ...names: readonly Name[]
): (history: History, name: Name) => void {
  for (const name of names) {
    assert(!declared.has(name), `the condition "${name}" is declared only once`)
    declared.add(name)
  }
  return ({ conditions }, name) => void conditions.set(name, (conditions.get(name) ?? 0) + 1)
}

/** Returns how often each declared condition has occurred in a run, including those that have not. */
export function conditionsOf({ conditions }: History): Map<string, number> {
  return new Map([...declared].map((name) => [name, conditions.get(name) ?? 0]))
}
