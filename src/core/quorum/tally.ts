// Counts replica responses until the outcome of a quorum is certain (Dynamo 4.5). Each of the n primaries has
// one slot, its position in the preference list. The tallies are bitmasks of slots, so a duplicate response
// counts once. A slot is filled either by its primary or by a fallback that stores a hint for it.

export function hasSlot(slots: number, slot: number): boolean {
  return ((slots >>> slot) & 1) === 1
}

export class WriteTally {
  /** Slots with a copy, at the primary or as a hint. */
  stored = 0
  /** Slots with a copy at the level that `dw` counts. */
  durable = 0
  /** Slots whose primary has stored the write. */
  primariesStored = 0
  /** Slots whose primary will not store the write. */
  primariesLost = 0
  /** Slots that will never get a copy. */
  failed = 0

  constructor(
    readonly n: number,
    readonly w: number,
    readonly dw: number,
    /** How many primaries must have stored the write themselves. */
    readonly pw = 0,
  ) {}
}

export type WriteVerdict = 'waiting' | 'ok' | 'lost'

/** Records a stored copy. `durable` means that it has reached the level that `dw` counts. */
export function noteStored(tally: WriteTally, index: number, durable: boolean, isPrimary = true): void {
  tally.stored |= 1 << index
  if (isPrimary) tally.primariesStored |= 1 << index
  if (durable) tally.durable |= 1 << index
}

/** Records a failed slot. A copy stored earlier still counts as stored, but will not become durable. */
export function noteFailed(tally: WriteTally, index: number): void {
  tally.failed |= 1 << index
}

/** Records that the primary was not asked or will not respond. A fallback may still fill its slot. */
export function notePrimaryLost(tally: WriteTally, index: number): void {
  tally.primariesLost |= 1 << index
}

/**
 * Returns 'ok' once w slots have a copy, dw have a durable copy, and pw have it on their primary. Returns
 * 'lost' if the remaining slots can no longer achieve that.
 */
export function writeVerdict(tally: WriteTally): WriteVerdict {
  const { n, w, dw, pw, stored, durable, primariesStored, primariesLost, failed } = tally
  if (countBits(stored) >= w && countBits(durable) >= dw && countBits(primariesStored) >= pw) return 'ok'
  const possible = ((1 << n) - 1) & ~failed
  if (pw > 0 && countBits(primariesStored | (possible & ~primariesLost)) < pw) return 'lost'
  if (countBits(stored | possible) < w || countBits(durable | possible) < dw) return 'lost'
  return 'waiting'
}

export interface ReadTally {
  readonly n: number
  readonly r: number
  /** How many primaries must respond themselves. */
  readonly pr: number
  /** Slots with a complete response, which is missing no writes. Only a primary can give one. */
  complete: number
  /** Slots whose response may be missing writes. It is merged, but counts only after all n slots respond. */
  incomplete: number
  failed: number
  /**
   * Slots whose primary may be missing a write that a node outside the read stores as a hint. They count only
   * if no other slot can respond, or none does in time.
   */
  mayLackHints: number
  /** Slots whose primary has responded. */
  primariesResponded: number
  /** Slots whose primary will not respond. */
  primariesLost: number
  /** Slots for which a fallback has a hint. */
  hintsFound: number
  /**
   * The subset of `hintsFound` that counts, with one slot per fallback. A node with hints for several
   * primaries counts once.
   */
  fallbacksCounted: number
}

export type ReadVerdict = 'waiting' | 'enough' | 'lost'

export function readTally(n: number, r: number, pr = 0, mayLackHints = 0): ReadTally {
  return {
    n,
    r,
    pr,
    complete: 0,
    incomplete: 0,
    failed: 0,
    mayLackHints,
    primariesResponded: 0,
    primariesLost: 0,
    hintsFound: 0,
    fallbacksCounted: 0,
  }
}

export function noteRead(tally: ReadTally, index: number, complete: boolean): void {
  const bit = 1 << index
  if (complete) tally.complete |= bit
  else tally.incomplete |= bit
  tally.primariesResponded |= bit
}

export function noteReadFailed(tally: ReadTally, index: number): void {
  tally.failed |= 1 << index
  tally.primariesLost |= 1 << index
}

/** Records that a fallback has a hint for this slot. */
export function noteHintFound(tally: ReadTally, index: number): void {
  tally.hintsFound |= 1 << index
}

/** Records that this slot's primary will not respond. A fallback still may. */
export function noteReadPrimaryLost(tally: ReadTally, index: number): void {
  tally.primariesLost |= 1 << index
}

/**
 * Decides a read by the first matching line of the table below. A response is *sure* if it is complete and
 * its primary cannot be missing a hinted write. A slot is *open* until it has responded or failed. *pr is
 * met* once pr primaries have given sure responses, or all primaries have responded.
 *
 *     pr is met, and r responses are sure                                            enough
 *     pr is met, and all n slots have responded, including a primary or a hint       enough
 *     pr can no longer be met                                                        lost
 *     pr is met, no slot is open, and r slots have a complete response or a hint     enough
 *     the open slots can still bring r such responses, or responses from all n       waiting
 *     otherwise                                                                      lost
 */
export function readVerdict(tally: ReadTally): ReadVerdict {
  const { n, r, pr, complete, incomplete, failed, primariesResponded, primariesLost } = tally
  const all = (1 << n) - 1
  const sure = complete & ~tally.mayLackHints
  const isStrictEnough = pr === 0 || countBits(sure) >= pr || primariesResponded === all
  const responded = complete | incomplete
  // Without a primary's response or a hint, nothing is known about the key.
  const isKnown = primariesResponded !== 0 || tally.hintsFound !== 0
  if (isStrictEnough && (countBits(sure) >= r || (responded === all && isKnown))) return 'enough'
  if (!isStrictEnough) {
    const openPrimaries = all & ~primariesResponded & ~primariesLost
    if (countBits(sure | openPrimaries) < pr && (primariesResponded | openPrimaries) !== all) return 'lost'
  }
  const open = all & ~responded & ~failed
  // Hints hold only the writes since their primary failed, so they count only once no slot can give a
  // complete response.
  if (isStrictEnough && open === 0 && countBits(complete | tally.fallbacksCounted) >= r) return 'enough'
  // A primary may still respond even though its fallback already has.
  if (open !== 0 && (countBits(complete | tally.fallbacksCounted | open) >= r || (responded | open) === all))
    return 'waiting'
  return 'lost'
}

/**
 * Decides a read in an exact bucket, for which only r complete responses are enough. The slots in `behind`
 * have every write that they logged, but are catching up. They count only once all n slots have responded,
 * because a get on full disks may have reported a version that only one primary has logged.
 */
export function exactVerdict({ n, r, complete, incomplete, failed }: ReadTally, behind = 0): ReadVerdict {
  const all = (1 << n) - 1
  const open = all & ~(complete | incomplete | failed)
  const caughtUp = complete & ~behind
  if (countBits((complete | incomplete) === all ? complete : caughtUp) >= r) return 'enough'
  return countBits((failed === 0 ? complete : caughtUp) | open) >= r ? 'waiting' : 'lost'
}

export function countBits(mask: number): number {
  let bits = mask - ((mask >>> 1) & 0x55555555)
  bits = (bits & 0x33333333) + ((bits >>> 2) & 0x33333333)
  return (((bits + (bits >>> 4)) & 0x0f0f0f0f) * 0x01010101) >>> 24
}
