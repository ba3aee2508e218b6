// Changes the quorums of an exact bucket that has data, in two steps. First, requests use joint quorums,
// whose reads overlap the old writes and whose writes overlap the new reads. Once every key has been copied
// to all replicas, the new quorums apply. A key's replicas are always the first n nodes of one list.
//
// Invariant: at every step, a read overlaps every acknowledged write. The joint quorums are the only state,
// so a transition resumes after a crash, and can change its target halfway.

/** A write reaches w of the first n replicas, and a read asks r of them. */
export interface ExactQuorums {
  readonly n: number
  readonly r: number
  readonly w: number
}

export function areSameQuorums(a: ExactQuorums, b: ExactQuorums): boolean {
  return a.n === b.n && a.r === b.r && a.w === b.w
}

/** Returns quorums whose writes reach a majority of n replicas, and at least `wMin` of them. */
export function majorityOf(n: number, wMin = 1): ExactQuorums {
  const w = Math.min(n, Math.max(wMin, Math.floor(n / 2) + 1))
  return { n, r: n - w + 1, w }
}

/** Returns the quorums to use while keys are copied. They equal `to` if nothing needs copying. */
export function jointQuorums(from: ExactQuorums, to: ExactQuorums): ExactQuorums {
  const n = Math.max(from.n, to.n)
  const w = to.w + n - to.n
  // `from` may be joint itself, so only its r says how many replicas certainly have each write.
  const copies = Math.min(w, from.n - from.r + 1)
  return { n, r: n - copies + 1, w }
}
