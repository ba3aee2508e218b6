// Decides when a holder passes the nodes to another deployment: a different release, patch or Node.js, or
// another folder if its own is gone. It does so once the last process of its own deployment has left, and
// also yields to a newer release that has stayed a while. The holder only invites a process, which then
// replaces it (reach-holder.ts). A handover that could empty the memory waits longer, because the remaining
// process may be a job that runs while the application restarts.
//
// Invariant: each connection is invited at most once, and a process whose holder has failed to start does not
// volunteer again. A broken release therefore cannot cause an endless series of handovers.

import type { Clock } from '../base/retry.js'
import type { Millis } from '../base/units.js'
import { compareReleases, type Greeting, ownRelease } from './greeting.js'

/** A rolling restart is taken to be over when no process has come or gone for this long. */
export const settledMs: Millis = 2_000
/** How long a newer process waits beside older ones. A script or a release that crashes is gone by then. */
export const provenMs: Millis = 10_000
/** How long an invited process has to act, before the next one is invited. */
const invitedMs: Millis = 10_000
/** How often a holder checks its files while only processes from other folders need it. */
const checkFilesEveryMs: Millis = 2_000

interface OwnInstallation {
  readonly deployment: () => string
  readonly installedAt: string | undefined
  readonly hasFiles: () => boolean
}

interface Candidate {
  readonly greeting: Greeting
  readonly attachedAt: Millis
  readonly mapsMemory: boolean
  invite: (() => void) | undefined
}

/** The newest release comes first. A worker comes last, because a pool may block it between tasks. */
function byPreference({ greeting: a }: Candidate, { greeting: b }: Candidate): number {
  return compareReleases(b, a) || Number(a.isWorker === true) - Number(b.isWorker === true)
}

export class Succession {
  private readonly candidates = new Set<Candidate>()
  private cancel: unknown
  private isStarted = false
  private nextInvitationAt: Millis = 0
  /** The `lingerMs` of the last application process of the holder's own deployment that has left. */
  private departedLingerMs: Millis | undefined

  constructor(
    private readonly own: OwnInstallation,
    private readonly clock: Clock,
  ) {}

  /** Call this once the nodes are up. */
  start(): void {
    this.isStarted = true
    this.review()
  }

  /** Returns the function to call when the process has left. */
  add(greeting: Greeting, invite: () => void, mapsMemory: boolean): () => void {
    const candidate = {
      greeting,
      attachedAt: this.clock.now(),
      mapsMemory,
      invite: greeting.mayHold ? invite : undefined,
    }
    this.candidates.add(candidate)
    this.review()
    return () => {
      this.candidates.delete(candidate)
      if (greeting.mayHold && greeting.deployment === this.own.deployment())
        this.departedLingerMs = greeting.lingerMs ?? 0
      this.review()
    }
  }

  private review(): void {
    if (typeof this.cancel === 'function') this.cancel()
    const { own, clock } = this
    // Among equal releases, the process that came last has the latest deployment.
    const all = [...this.candidates].reverse()
    const [best] = all.filter(({ invite }) => invite).sort(byPreference)
    if (best === undefined || !this.isStarted) return
    const deployment = own.deployment()
    const alike = all.filter(({ greeting }) => greeting.deployment === deployment)
    // Files that are missing from a folder in use are being installed again, and a handover would not help.
    const isFolderUsed = alike.some(({ greeting }) => greeting.installedAt === own.installedAt)
    const isNeeded = isFolderUsed || (alike.length > 0 && own.hasFiles())
    if (!isNeeded)
      this.cancel = clock.after(settledMs, () => this.inviteAt(this.awaitsReturnUntil(best), best))
    else if (compareReleases(best.greeting, ownRelease) > 0) this.inviteAt(best.attachedAt + provenMs, best)
    else if (!isFolderUsed) this.cancel = clock.after(checkFilesEveryMs, () => this.review())
  }

  /** Returns until when the holder waits for its own application, instead of yielding to the candidate. */
  private awaitsReturnUntil({ greeting, attachedAt, mapsMemory }: Candidate): Millis {
    if (this.departedLingerMs === undefined || !this.own.hasFiles()) return 0
    // The candidate's holder would exit after the candidate's own `lingerMs`.
    const keepsMemory = mapsMemory && (greeting.lingerMs ?? 0) >= this.departedLingerMs
    return keepsMemory ? 0 : attachedAt + provenMs
  }

  private inviteAt(at: Millis, candidate: Candidate): void {
    const { clock } = this
    const invite = () => {
      candidate.invite?.()
      candidate.invite = undefined
      this.nextInvitationAt = clock.now() + invitedMs
      this.review()
    }
    const waitMs = Math.max(at, this.nextInvitationAt) - clock.now()
    if (waitMs > 0) this.cancel = clock.after(waitMs, invite)
    else invite()
  }
}
