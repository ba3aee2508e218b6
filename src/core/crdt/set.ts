// The add-wins set CRDT. Each member is the name of an item, and additions win over removals that have not
// seen them.

import { counted, type Draft, type DraftResult, memberItem, textOfPart } from './draft.js'
import type { Operation } from './operation.js'
import type { Seen } from './typed-value.js'

/** Applies a set operation to the draft. `random` returns numbers in [0, 1). */
export function changeSet(
  draft: Draft,
  { action, amount, parts }: Operation,
  event: Seen,
  random: () => number,
): DraftResult {
  if (action === 'take-members') return takeMembers(draft, Number(amount), random)
  let changed = 0
  for (const part of parts) {
    const member = textOfPart(part)
    if (action === 'delete-members') changed += draft.delete(member) ? 1 : 0
    else if (!draft.has(member)) {
      draft.set(member, [memberItem(member, '', event)])
      changed++
    }
  }
  return counted(changed)
}

function takeMembers(draft: Draft, count: number, random: () => number): DraftResult {
  const members = [...draft.keys()]
  const taken = sampleMembers(members, count, random)
  for (const member of taken) draft.delete(member)
  return { ...counted(taken.length), parts: taken.map((member) => Buffer.from(member, 'latin1')) }
}

/** Samples up to `count` distinct members uniformly at random. */
export function sampleMembers(members: readonly string[], count: number, random: () => number): string[] {
  const left = [...members]
  const chosen: string[] = []
  while (chosen.length < count && left.length > 0) {
    const at = Math.floor(random() * left.length)
    chosen.push(left[at] as string)
    left[at] = left.at(-1) as string
    left.pop()
  }
  return chosen
}
