// Changes the quorums of a bucket that has data, in two steps. First, requests use joint quorums,
// whose reads overlap the old writes and whose writes overlap the new reads. Once every key has been copied
// to all replicas, the new quorums apply. A key's replicas are always the first n nodes of one list.
//
// Invariant: at every step, a read overlaps every acknowledged write. The joint quorums are the only state,
// so a transition resumes after a crash, and can change its target halfway.

/** A write reaches w of the first n replicas, and a read asks r of them. */
export interface BucketQuorums {
  readonly n: number
  readonly r: number
  readonly w: number
}

/** A read of any r of the first n replicas. */
export type ReadQuorum = Pick<BucketQuorums, 'n' | 'r'>

/** The quorums that override those of a request. Joint quorums also override a caller's lower r. */
export interface ChangedQuorums extends ReadQuorum {
  readonly isJoint: boolean
  /** Set if the bucket's deletes are not durable, so that its surplus copies could undo them. */
  readonly isMemoryOnly?: boolean
  /** Set if the bucket is exact. Its deciders then accept only requests with this n and w. */
  readonly w?: number
  /** Set if the bucket has stopped being exact. Its deciders then accept no exact request. */
  readonly wasExact?: boolean
}

/** Returns the r for a read that has asked for r of n replicas. */
export function readQuorumOf(current: ChangedQuorums, n: number, r: number): number {
  return n === current.n && !current.isJoint ? r : Math.max(current.r, Math.min(r, current.n))
}

/**
 * Returns the r by which a write of `copies` replicas is visible once `copies - r + 1` of them have it.
 * During a transition, a read may also ask replicas beyond those, so more nodes must have the write.
 */
export function overlappedQuorum(r: number, copies: number, current: ChangedQuorums | undefined): number {
  return current?.isJoint ? Math.min(r, current.r - Math.max(0, current.n - copies)) : r
}

/** A lower r needs a transition only if it still promises to find every write. */
export function needsTransition(from: ReadQuorum, to: BucketQuorums): boolean {
  return from.n !== to.n || (to.r < from.r && to.r + to.w > to.n)
}

export function areSameQuorums(a: BucketQuorums, b: BucketQuorums): boolean {
  return a.n === b.n && a.r === b.r && a.w === b.w
}

/** Returns quorums whose writes reach a majority of n replicas, and at least `wMin` of them. */
export function majorityOf(n: number, wMin = 1): BucketQuorums {
  const w = Math.min(n, Math.max(wMin, Math.floor(n / 2) + 1))
  return { n, r: n - w + 1, w }
}

/** Returns the quorums to use while keys are copied. They equal `to` if nothing needs copying. */
export function jointQuorums(from: ReadQuorum, to: BucketQuorums): BucketQuorums {
  const { n, r } = jointRead(from, to)
  return { n, r, w: to.w + n - to.n }
}

/**
 * Returns the quorums of an exact bucket that are correct during a transition even without it: writes just
 * overlap the joint reads, and n - w + 1 replicas include every earlier write.
 */
export function interimQuorums({ n, r }: ReadQuorum): BucketQuorums {
  return { n, r, w: n - r + 1 }
}

export function jointRead(from: ReadQuorum, to: ReadQuorum): ReadQuorum {
  const n = Math.max(from.n, to.n)
  // `from` may be joint itself, so only its r says how many replicas certainly have each write.
  return { n, r: Math.max(to.r, from.r + n - from.n) }
}
