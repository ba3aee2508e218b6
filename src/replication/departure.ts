// Prepares a host for the loss of its disk. The host uploads its backlog and then signs off, so that the
// other hosts do not retain tombstones for it for all of `hostAwayMs`.
//
//     backlog is empty --> a heartbeat returns --> checkpoint with `awayMs` --> heartbeats with `awayMs`
//
// Invariants: a directory knows of its sign-off before any other host does, so it resynchronizes if it
// returns late. The checkpoint says `isDrained` only with a heartbeat that follows all uploads, so a home
// that loses one of them is recognized as rolled back.

import type { Millis } from '../base/units.js'
import type { WriteSubscription } from './home.js'
import { shortAwayMs } from './hosts.js'
import type { Session, SessionParts } from './session.js'

const pollMs: Millis = 10
/** While the home is unreachable, a departing host tries to connect this often. */
const reconnectEveryMs: Millis = 100
const never = Number.POSITIVE_INFINITY

export class Departure {
  /** The number of calls to `signOn`, each of which cancels the sign-offs in progress. */
  private signOns = 0

  constructor(
    private readonly parts: SessionParts,
    private readonly session: Session,
  ) {}

  /** Counts the keys that became unsent by `at`. The result is 0 only if the home has all those writes. */
  owedKeys(at: Millis = never): number {
    const { unsent, progress } = this.parts
    const known = at === never ? unsent.size : [...unsent.olderThan(at)].length
    return Math.max(known, progress.isSearching ? 1 : 0)
  }

  /**
   * Uploads the writes that were acknowledged before the call, for up to `msMax`, and returns how many keys
   * remain. With `signsOff`, the caller promises that nothing more is written before `signOn`.
   */
  async drain(writes: WriteSubscription, msMax: Millis, signsOff: boolean): Promise<number> {
    const { clock, log } = this.parts
    const { signOns } = this
    const until = clock.now() + msMax
    const remaining = await this.upload(writes, until)
    const isWanted = () => signOns === this.signOns
    if (signsOff && (remaining > 0 || !(await this.signOff(until, isWanted))) && isWanted())
      log('info', 'this host has not signed off, so the home retains tombstones for it for hostAwayMs')
    return remaining
  }

  /** Ends a sign-off. Returns true if the checkpoint must be saved before the next write. */
  signOn(): boolean {
    const { progress } = this.parts
    const { isSignedOff } = progress
    this.signOns++
    progress.signOn()
    return isSignedOff
  }

  private async upload(writes: WriteSubscription, until: Millis): Promise<number> {
    const { clock, unsent, uploader, progress } = this.parts
    let isReported = false
    void writes.flush().then(() => {
      isReported = true
    })
    // Merges count as unsent for a moment too. While other hosts write, the list is therefore never empty,
    // and only the keys that were on it at this time are awaited.
    let listedAt = never
    const isUploaded = () => {
      if (!isReported || progress.isSearching) {
        listedAt = never
        return false
      }
      if (listedAt === never) {
        listedAt = clock.now()
        for (const key of unsent.olderThan(listedAt)) unsent.expedite(key, listedAt)
      }
      for (const key of unsent.olderThan(listedAt)) if (!uploader.tooLarge.has(key)) return false
      return true
    }
    // Even without any time for uploads, the result should say whether something remains.
    await this.poll(() => isReported, clock.now() + reconnectEveryMs)
    await this.poll(isUploaded, until)
    return Math.max(this.owedKeys(listedAt), isReported ? 0 : 1)
  }

  private async signOff(until: Millis, isWanted: () => boolean): Promise<boolean> {
    const { progress } = this.parts
    const { session } = this
    if (progress.isSignedOff) return true
    await this.poll(() => session.hasMergedAll || session.phase === 'closed', until)
    if (!(await this.roundTrip(until)) || !isWanted() || progress.isSearching) return false
    progress.signOff(shortAwayMs(this.parts))
    await progress.save()
    return progress.saved.awayMs !== undefined && this.roundTrip(until)
  }

  /** Sends a heartbeat now, and resolves to whether it has returned. */
  private async roundTrip(until: Millis): Promise<boolean> {
    const { session } = this
    const sentAt = this.parts.clock.now()
    session.wake()
    await this.poll(() => !session.hasMergedAll || session.receivedUntil >= sentAt, until)
    return session.hasMergedAll && session.receivedUntil >= sentAt
  }

  private async poll(isDone: () => boolean, until: Millis): Promise<void> {
    const { clock, pauses } = this.parts
    while (!isDone() && clock.now() < until && !pauses.isOver) {
      const isUnreachable = this.session.phase === 'closed'
      if (isUnreachable) this.session.wake()
      await pauses.for(isUnreachable ? reconnectEveryMs : pollMs)
    }
  }
}
