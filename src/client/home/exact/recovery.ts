// Pauses decisions while the home may be missing acknowledged writes: after it has lost entries, and while a
// host uploads a bucket that had data before it had a home (seeding). Each host announces its own part in its
// heartbeats, and honors the announcements of the others. All times are on the home's clock.
//
// Invariant: this host's part is in its checkpoint before it matters, so a restart does not end a pause.

import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import { isExactName } from '../../../replication/exact-names.js'
import type { HomedKey, Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import { type Announcement, namesIn } from './announcement.js'

/** The shortest pause after a loss. It lets hosts report back that had joined too recently to be known. */
export const pauseMsMin: Millis = 5_000
/** How long to wait for a host that sends no heartbeats. By then, its leases have ended. */
export const silentMsMax: Millis = limits.homeLeaseMsMax
/** A seeding host has the only copy of its data, so the others wait longer for it. */
export const seedingSilentMsMax: Millis = 600_000
/** A host that had been silent for this long before a loss has no write that this host did not receive. */
const activeMs: Millis = 10_000
/** The time in which the hosts that have recreated a deleted home announce the loss. */
const newHostMs: Millis = 3_000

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
  readonly seeding?: readonly string[]
}

export class Recovery {
  /** The number of losses that this run has seen. Revisions mean nothing across a loss. */
  losses = 0
  readonly seeding: Set<string>
  private loss: Loss | undefined
  /** The other hosts whose last heartbeat asks for a pause. */
  private readonly others = new Map<string, Announcement & { readonly at: Millis }>()
  /** False until the watch has delivered the other hosts' announcements. */
  private isInformed = false
  private newUntil: Millis = 0
  /** The keys that were still unsent when the reconciliation ended. */
  private uploading: Set<HomedKey> | undefined

  constructor(private readonly parts: AllParts) {
    const { loss, seeding } = (parts.record?.exact ?? {}) as Checkpoint
    this.seeding = new Set(namesIn(seeding))
    if (loss && Number.isFinite(loss.at)) this.loss = { ...loss, missing: namesIn(loss.missing) }
  }

  private get now(): Millis {
    return this.parts.progress.beatAt
  }

  get checkpoint(): Checkpoint | undefined {
    const { loss, seeding } = this
    return loss === undefined && seeding.size === 0 ? undefined : { loss, seeding: [...seeding] }
  }

  get announcement(): Announcement {
    return {
      ...(this.isRestoring && { isRestoring: true }),
      ...(this.loss !== undefined && { areLocksPaused: true }),
      ...((this.now === 0 || this.now < this.newUntil) && { isNew: true }),
      ...(this.seeding.size > 0 && { seeding: [...this.seeding] }),
    }
  }

  private get isRestoring(): boolean {
    const { loss } = this
    return (
      loss !== undefined && (!loss.isUploaded || loss.missing.length > 0 || this.now - loss.at < pauseMsMin)
    )
  }

  handshaken(revision: Revision, at: Millis, isRolledBack: boolean): void {
    const { hosts, host: own, progress } = this.parts
    if (this.now === 0 && !progress.isFounder) this.newUntil = at + newHostMs
    if (isRolledBack || at - this.now > activeMs) this.isInformed = false
    if (!isRolledBack) return
    const active = hosts
      .list(this.now, activeMs)
      .flatMap(({ host, awayMs }) => (awayMs === undefined ? host : []))
    const missing = [...new Set([...active, ...(this.loss?.missing ?? [])])].filter((host) => host !== own)
    this.loss = { at, revision, missing, isUploaded: false }
    this.losses++
    this.uploading = undefined
  }

  /** Called for an entry. If the home had lost entries, the heartbeat of its writer would say so. */
  receivedEntry(): void {
    this.newUntil = 0
  }

  received(host: string, announcement: Announcement, revision: Revision, at: Millis): void {
    const { isNew, areLocksPaused, seeding = [] } = announcement
    const { loss } = this
    if (!isNew) this.newUntil = 0
    if (areLocksPaused || seeding.length > 0) this.others.set(host, { ...announcement, at })
    else this.others.delete(host)
    // An earlier heartbeat may come from the backup that the home was restored from.
    if (loss !== undefined && revision > loss.revision)
      loss.missing = loss.missing.filter((each) => each !== host)
  }

  /** Call this together with the start of the reconciliation that uploads the bucket. */
  seed(bucket: string): void {
    this.seeding.add(bucket)
    this.uploading = undefined
  }

  /** Returns the reason why the bucket's requests must wait, if there is one. */
  obstacle(bucket: string): string | undefined {
    const { session, sync } = this.parts
    this.isInformed ||= session.phase === 'caught-up'
    if (this.isRestoring) return 'the home has lost entries, and the hosts are uploading their copies'
    if (!this.isInformed || sync.renewSince !== undefined || this.now < this.newUntil)
      return 'this host is catching up with the home'
    for (const [host, { isRestoring, seeding, at }] of this.others) {
      if (isRestoring && this.now - at < silentMsMax)
        return `the home has lost entries, and host ${host} has not finished restoring them`
      if (seeding?.includes(bucket) && this.now - at < seedingSilentMsMax)
        return `host ${host} has not finished uploading the data that the bucket had there`
    }
    return undefined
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
    const { session, progress } = this.parts
    const { loss, seeding } = this
    if (session.phase !== 'caught-up') return []
    this.isInformed = true
    if (loss === undefined && seeding.size === 0) return []
    progress.markDirty()
    if (!this.isUploaded()) return []
    seeding.clear()
    if (loss === undefined) return []
    loss.isUploaded = true
    if (this.now - loss.at < silentMsMax) return []
    this.loss = undefined
    return loss.missing
  }

  /** Traffic may keep the backlog from ever being empty, so this follows the keys of one moment. */
  private isUploaded(): boolean {
    const { session, receiver, scans, unsent, uploader, clock } = this.parts
    if (this.uploading === undefined) {
      if (receiver.reconciliation !== undefined || Number.isFinite(scans.since) || !session.hasMergedAll)
        return false
      const keys = new Set([...unsent.olderThan(clock.now())].filter(isExactName))
      this.uploading = keys
      for (const key of keys) {
        const waiter = { resolve: () => keys.delete(key), reject: () => {} }
        unsent.markUnsent(key, clock.now(), { stamp: Number.POSITIVE_INFINITY, due: 0, waiter })
      }
    }
    for (const key of this.uploading) if (!uploader.tooLarge.has(key)) return false
    return true
  }
}
