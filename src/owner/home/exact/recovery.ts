// Pauses decisions and starting hosts while the home may be missing acknowledged writes: after it has lost
// entries, and while a host uploads a bucket that had data before it had a home (seeding.ts). Each host
// announces its own part in its heartbeats, and honors those of the others. Times are on the home's clock.
//
// Invariant: this host's part is in its checkpoint before it matters, so a restart does not end a pause.

import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import { isExactName } from '../../../replication/exact-names.js'
import type { HomedKey, Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import type { HandshakeResult, HomePause } from '../../../replication/session-observer.js'
import { type Announcement, type Evidence, namesIn, noEvidence } from './announcement.js'
import type { BucketKinds } from './bucket-kinds.js'
import { founderEvidence, isComplete, withHeartbeat } from './completeness.js'
import { Seeding } from './seeding.js'

/** The shortest pause after a loss. It lets hosts report back that had joined too recently to be known. */
export const pauseMsMin: Millis = 5_000
/** How long to wait for a host that sends no heartbeats. By then, its leases have ended. */
export const silentMsMax: Millis = limits.homeLeaseMsMax
/** A seeding host has the only copy of its data, so the others wait longer, unless they came first. */
export const seedingSilentMsMax: Millis = 600_000
/** A host that had been silent for this long before a loss has no write that this host did not receive. */
const activeMs: Millis = 10_000
/** The time in which the hosts that have recreated a deleted home announce the loss. */
const newHostMs: Millis = 10_000

const incompleteHome: HomePause = {
  reason: 'lost-entries',
  message:
    'the home is missing data, and no host has finished uploading it: start a host that has the data, or accept the loss by starting one host with `create: true`',
}

interface Loss {
  /** The time and revision of this host's first heartbeat after the loss. */
  readonly at: Millis
  readonly revision: Revision
  /** The hosts that were active before the loss, and have sent no heartbeat since. */
  missing: readonly string[]
  isUploaded: boolean
}

interface Checkpoint {
  readonly loss?: Loss | undefined
  readonly isRefilling?: boolean
  readonly newUntil?: Millis
  readonly evidence?: Evidence | undefined
}

export class Recovery {
  /** The number of losses that this run has seen. Revisions mean nothing across a loss. */
  losses = 0
  readonly seeding: Seeding
  private loss: Loss | undefined
  /** The other hosts whose last heartbeat asks for a pause. */
  private readonly others = new Map<string, Announcement & { readonly at: Millis }>()
  /** False until the watch has delivered the other hosts' announcements. */
  private isInformed = false
  /** The end of a new host's wait for the heartbeat of a host that knows the home's history. */
  private newUntil: Millis
  private isRefilling: boolean
  /** Undefined until this directory has seen a heartbeat or a loss in its current home. */
  private gathered: Evidence | undefined
  /** When the search for unsent keys ended, on the local clock. */
  private listedAt: Millis | undefined

  constructor(
    private readonly parts: AllParts,
    private readonly kinds: BucketKinds,
  ) {
    const { loss, isRefilling = false, newUntil = 0, evidence } = (parts.record?.exact ?? {}) as Checkpoint
    this.seeding = new Seeding(kinds, parts.record?.exact)
    this.isRefilling = isRefilling
    this.newUntil = newUntil
    this.gathered = evidence
    if (loss && Number.isFinite(loss.at)) this.loss = { ...loss, missing: namesIn(loss.missing) }
  }

  private get now(): Millis {
    return this.parts.progress.beatAt
  }

  /** Undefined once this directory has been ready. */
  private get evidence(): Evidence | undefined {
    const { isIncomplete, isFounder } = this.parts.progress
    return isIncomplete ? (this.gathered ?? (isFounder ? founderEvidence : noEvidence)) : undefined
  }

  get checkpoint(): Checkpoint {
    const { loss, isRefilling, newUntil, evidence } = this
    return { loss, isRefilling, newUntil, evidence, ...this.seeding.checkpoint }
  }

  get announcement(): Announcement {
    const { evidence } = this
    return {
      ...(evidence !== undefined && { evidence }),
      ...(this.isRefilling && { isRefilling: true }),
      ...(this.isRestoring && { isRestoring: true }),
      ...(this.loss !== undefined && { areLocksPaused: true }),
      ...((this.now === 0 || this.now < this.newUntil) && { isNew: true }),
      ...this.seeding.announcement,
    }
  }

  private get isRestoring(): boolean {
    const { loss } = this
    return (
      loss !== undefined && (!loss.isUploaded || loss.missing.length > 0 || this.now - loss.at < pauseMsMin)
    )
  }

  handshaken({ revision, at, isRolledBack, hasPredecessor }: HandshakeResult): void {
    const { hosts, host: own, progress } = this.parts
    if (this.now === 0 && !progress.isFounder && !hasPredecessor) this.newUntil = at + newHostMs
    if (isRolledBack || at - this.now > activeMs) this.isInformed = false
    if (!isRolledBack) return
    const active = hosts
      .list(this.now, activeMs)
      .flatMap(({ host, awayMs }) => (awayMs === undefined ? host : []))
    const missing = [...new Set([...active, ...(this.loss?.missing ?? [])])].filter((host) => host !== own)
    this.loss = { at, revision, missing, isUploaded: false }
    this.losses++
    this.gathered = noEvidence
    this.isRefilling = true
    this.listedAt = undefined
  }

  /** Discards the evidence about the previous home. */
  homeChanged(): void {
    this.gathered = undefined
  }

  /** Records what a heartbeat says about the home's data. */
  gather(announcement: Announcement, revision: Revision): void {
    const { evidence } = this
    if (evidence !== undefined) this.gathered = withHeartbeat(evidence, announcement, revision)
  }

  /** True if this directory has never been ready, and no host vouches for the home. */
  private get isHomeIncomplete(): boolean {
    const { evidence } = this
    return evidence !== undefined && !isComplete(evidence)
  }

  received(host: string, announcement: Announcement, revision: Revision, at: Millis): void {
    const { isNew, areLocksPaused, isRefilling, joining = [] } = announcement
    const { loss } = this
    const { progress, session } = this.parts
    if (!isNew) this.newUntil = 0
    const wasIncomplete = this.isInformed && this.isHomeIncomplete
    this.gather(announcement, revision)
    const hasRecovered = isRecovering(this.others.get(host)) && !isRecovering(announcement)
    if (progress.isIncomplete && (hasRecovered || (wasIncomplete && !this.isHomeIncomplete)))
      session.catchUpAgain()
    const unused = joining.filter((bucket) => this.kinds.of(bucket) !== 'exact')
    const seeding = [...new Set([...(announcement.seeding ?? []), ...unused])]
    if (areLocksPaused || isRefilling || seeding.length > 0)
      this.others.set(host, { ...announcement, seeding, at })
    else this.others.delete(host)
    // An earlier heartbeat may come from the backup that the home was restored from.
    if (loss !== undefined && revision > loss.revision)
      loss.missing = loss.missing.filter((each) => each !== host)
  }

  /** Call this together with the start of the reconciliation that uploads the bucket. */
  seed(bucket: string): void {
    this.seeding.buckets.set(bucket, 'unknown')
    this.listedAt = undefined
  }

  /** After a loss, a later version in this host's copy may be a decision that the home no longer has. */
  doesHomeWin(bucket: string): boolean {
    return this.seeding.doesHomeWin(bucket) && this.loss?.isUploaded !== false
  }

  pauses(): HomePause[] {
    const { session, reconciler, create } = this.parts
    const pauses: HomePause[] = []
    const lost = (reason: HomePause['reason'], state: string) =>
      pauses.push({ reason, message: `the home has lost entries, and ${state}` })
    this.isInformed ||= session.phase === 'caught-up'
    if (this.isRestoring) lost('lost-entries', 'the hosts are uploading their copies')
    for (const host of this.loss?.missing ?? []) lost('lost-entries', `host ${host} has not reconnected`)
    if (!this.isInformed || reconciler.renewSince !== undefined || this.now < this.newUntil)
      pauses.push({ reason: 'catching-up', message: 'this host is catching up with the home' })
    for (const [host, other] of this.others) {
      const silentMs = this.now - other.at
      if (isRecovering(other) && silentMs < silentMsMax)
        lost(other.isRestoring ? 'lost-entries' : 'refill', `host ${host} has not finished restoring them`)
      for (const bucket of other.seeding ?? []) {
        if (silentMs >= (other.joining?.includes(bucket) ? activeMs : seedingSilentMsMax)) continue
        const message = `host ${host} has not finished uploading the data that bucket ${bucket} had there`
        pauses.push({ reason: 'seeding', bucket, message })
      }
    }
    // The pauses above end after a timeout, which must not release a host that may not accept a loss.
    const isPaused = pauses.some(({ bucket }) => bucket === undefined)
    if (create === false && !isPaused && this.isHomeIncomplete) pauses.push(incompleteHome)
    return pauses
  }

  /** Whether an owner may still rely on a lease that the home has lost. */
  get areLocksPaused(): boolean {
    const others = [...this.others.values()]
    return (
      this.loss !== undefined ||
      others.some((each) => each.areLocksPaused && this.now - each.at < silentMsMax)
    )
  }

  /** Ends the pauses that are over. Returns the hosts that it has just stopped waiting for. */
  advance(): readonly string[] {
    const { session, progress, unsent } = this.parts
    const { loss, seeding } = this
    if (session.phase !== 'caught-up') return []
    this.isInformed = true
    if (loss === undefined && seeding.buckets.size === 0 && !this.isRefilling) return []
    progress.markDirty()
    const backlog = this.backlog()
    if (backlog === undefined) return []
    if (backlog.length === 0) this.isRefilling = false
    const exactKeys = backlog.filter(isExactName)
    for (const key of exactKeys) unsent.expedite(key, 0)
    if (exactKeys.length > 0) return []
    seeding.buckets.clear()
    if (loss === undefined) return []
    loss.isUploaded = true
    if (this.now - loss.at < silentMsMax) return []
    this.loss = undefined
    return loss.missing
  }

  /**
   * Returns the keys that remain to be uploaded, or undefined during the search for them. Traffic may keep
   * the backlog from ever being empty, so this follows the keys of one moment.
   */
  private backlog(): HomedKey[] | undefined {
    const { session, reconciler, progress, unsent, uploader, clock } = this.parts
    if (!reconciler.isRunning && !progress.isSearching && session.hasMergedAll) this.listedAt ??= clock.now()
    if (this.listedAt === undefined) return undefined
    return [...unsent.olderThan(this.listedAt)].filter((key) => !uploader.tooLarge.has(key))
  }
}

function isRecovering(announcement: Announcement | undefined): boolean {
  return announcement?.isRestoring === true || announcement?.isRefilling === true
}
