// Counts answers of replicas until a quorum is certain (Dynamo 4.5). Each of the n primaries has one slot, its position in the
// preference list, and each field below is a set of slots as bits, so an answer that comes twice counts once. A slot is filled
// by its primary, or by a fallback that keeps a hint for it.

export class WriteTally {
  readonly n: number
  readonly w: number
  readonly dw: number
  /** How many primaries must have stored the write themselves. */
  readonly pw: number
  /** Slots with a copy, at the primary or as a hint. */
  stored = 0
  /** Slots with a copy at the level that `dw` counts. */
  durable = 0
  /** Slots whose primary has stored the write. */
  primariesStored = 0
  /** Slots whose primary will not store the write. */
  primariesLost = 0
  /** Slots that will get no copy any more. */
  failed = 0

  constructor(n: number, w: number, dw: number, pw = 0) {
    this.n = n
    this.w = w
    this.dw = dw
    this.pw = pw
  }
}

export type WriteVerdict = 'waiting' | 'ok' | 'lost'

/** `durable`: at the level that `dw` counts. */
export function noteStored(tally: WriteTally, index: number, durable: boolean, atHome = true): void {
  tally.stored |= 1 << index
  if (atHome) tally.primariesStored |= 1 << index
  if (durable) tally.durable |= 1 << index
}

/** A copy that was stored before still counts as stored, but will not become durable. */
export function noteFailed(tally: WriteTally, index: number): void {
  tally.failed |= 1 << index
}

/** The primary was not asked, or will not answer; a fallback may fill its slot. */
export function notePrimaryLost(tally: WriteTally, index: number): void {
  tally.primariesLost |= 1 << index
}

/**
 * ok: w slots have a copy, dw a durable one, pw at their primary. lost: the slots that are still open cannot make that true.
 */
export function writeVerdict(tally: WriteTally): WriteVerdict {
  const { n, w, dw, pw, stored, durable, primariesStored, primariesLost, failed } = tally
  if (countBits(stored) >= w && countBits(durable) >= dw && countBits(primariesStored) >= pw) return 'ok'
  const hopeful = ((1 << n) - 1) & ~failed
  if (pw > 0 && countBits(primariesStored | (hopeful & ~primariesLost)) < pw) return 'lost'
  if (countBits(stored | hopeful) < w || countBits(durable | hopeful) < dw) return 'lost'
  return 'waiting'
}

export interface ReadTally {
  readonly n: number
  readonly r: number
  /** How many primaries must have answered themselves. */
  readonly pr: number
  /** Slots with an answer that lacks nothing. */
  complete: number
  /** Slots with an answer that may lack something. It is merged, but counts only when all n slots have an answer. */
  incomplete: number
  failed: number
  /**
   * Slots whose primary may lack a write that a node outside the read keeps as a hint. They count only when no other slot can
   * answer, or has in time.
   */
  mayLackHints: number
  /** Slots whose primary has answered; and those of them whose answer lacks nothing. */
  primariesAnswered: number
  primariesComplete: number
  /** Slots whose primary will not answer. */
  primariesLost: number
  /** Slots for which a fallback has a hint. */
  hintsFound: number
  /** Of these, one for each fallback: a node with hints for several primaries counts once. */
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
    primariesAnswered: 0,
    primariesComplete: 0,
    primariesLost: 0,
    hintsFound: 0,
    fallbacksCounted: 0,
  }
}

export function noteRead(tally: ReadTally, index: number, complete: boolean, atHome = true): void {
  const bit = 1 << index
  if (complete) tally.complete |= bit
  else tally.incomplete |= bit
  if (!atHome) return
  tally.primariesAnswered |= bit
  if (complete) tally.primariesComplete |= bit
}

export function noteReadFailed(tally: ReadTally, index: number): void {
  tally.failed |= 1 << index
  tally.primariesLost |= 1 << index
}

/** A fallback has a hint for this slot. */
export function noteHintFound(tally: ReadTally, index: number): void {
  tally.hintsFound |= 1 << index
}

/** The primary of this slot will not answer; a fallback may. */
export function noteReadPrimaryLost(tally: ReadTally, index: number): void {
  tally.primariesLost |= 1 << index
}

/**
 * The first row that holds decides. An answer is *sure* when it is complete and its primary can lack no hint. A slot is *open* until it has
 * answered or failed. *pr is met* by pr sure answers of primaries, or by answers of all primaries.
 *
 *     pr is met, and r answers are sure                                         enough
 *     pr is met, all n slots have answered, and a primary or a hint among them  enough
 *     pr cannot be met any more                                                 lost
 *     pr is met, no slot is open, and r have a complete answer or a hint        enough
 *     the open slots can still make it r such answers, or answers of all n      waiting
 *     otherwise                                                                 lost
 */
export function readVerdict(tally: ReadTally): ReadVerdict {
  const { n, r, pr, complete, incomplete, failed, primariesAnswered, primariesLost } = tally
  const all = (1 << n) - 1
  const sure = complete & ~tally.mayLackHints
  const homeSure = tally.primariesComplete & ~tally.mayLackHints
  const isStrictEnough = pr === 0 || countBits(homeSure) >= pr || primariesAnswered === all
  const answered = complete | incomplete
  // With no answer of a primary and no hint, nothing is known about the key.
  const isHeard = primariesAnswered !== 0 || tally.hintsFound !== 0
  if (isStrictEnough && (countBits(sure) >= r || (answered === all && isHeard))) return 'enough'
  if (!isStrictEnough) {
    const openHome = all & ~primariesAnswered & ~primariesLost
    if (countBits(homeSure | openHome) < pr && (primariesAnswered | openHome) !== all) return 'lost'
  }
  const open = all & ~answered & ~failed
  // Hints hold only writes since their primary failed: they count when no slot can give a complete answer any more.
  if (isStrictEnough && open === 0 && countBits(complete | tally.fallbacksCounted) >= r) return 'enough'
  // A primary may still answer although a fallback has.
  if (open !== 0 && (countBits(complete | tally.fallbacksCounted | open) >= r || (answered | open) === all))
    return 'waiting'
  return 'lost'
}

/** For exact buckets: r complete answers, and nothing else is enough. */
export function exactVerdict({ n, r, complete, incomplete, failed }: ReadTally): ReadVerdict {
  if (countBits(complete) >= r) return 'enough'
  const open = ((1 << n) - 1) & ~(complete | incomplete | failed)
  return countBits(complete | open) >= r ? 'waiting' : 'lost'
}

export function countBits(mask: number): number {
  let bits = mask - ((mask >>> 1) & 0x55555555)
  bits = (bits & 0x33333333) + ((bits >>> 2) & 0x33333333)
  return (((bits + (bits >>> 4)) & 0x0f0f0f0f) * 0x01010101) >>> 24
}
