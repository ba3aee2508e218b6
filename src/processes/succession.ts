// Decides when a holder passes the nodes to another release. After an upgrade or a rollback, it does so once
// the last process of its own release has left. It also yields to a newer process that has stayed a while.
// The holder only invites a process, which then replaces it (reach-holder.ts).
//
// Invariant: each connection is invited at most once, and a process whose holder has failed to start does not
// volunteer again. A broken release therefore cannot cause an endless series of handovers.

import type { Millis } from '../base/units.js'
import { clearTimeout, now, setTimeout } from '../runtime/threads/clock.js'
import { compareReleases, type Greeting, ownRelease } from './greeting.js'

/** A rolling restart is taken to be over when no process has come or gone for this long. */
const settledMs: Millis = 2_000
/** How long a newer process waits beside older ones. A script or a release that crashes is gone by then. */
const provenMs: Millis = 10_000

interface Candidate {
  readonly greeting: Greeting
  readonly attachedAt: Millis
  invite: (() => void) | undefined
}

export class Succession {
  private readonly candidates = new Set<Candidate>()
  private timer: NodeJS.Timeout | undefined
  private isStarted = false

  /** Call this once the nodes are up. */
  start(): void {
    this.isStarted = true
    this.review()
  }

  /** Returns the function to call when the process has left. */
  add(greeting: Greeting, invite: () => void): () => void {
    const candidate = { greeting, attachedAt: now(), invite: greeting.mayHold ? invite : undefined }
    this.candidates.add(candidate)
    this.review()
    return () => {
      this.candidates.delete(candidate)
      this.review()
    }
  }

  private review(): void {
    clearTimeout(this.timer)
    const all = [...this.candidates]
    const [best] = all.filter(({ invite }) => invite).sort((a, b) => compareReleases(b.greeting, a.greeting))
    if (best === undefined || !this.isStarted) return
    const isNeeded = all.some(({ greeting }) => compareReleases(greeting, ownRelease) === 0)
    if (isNeeded && compareReleases(best.greeting, ownRelease) <= 0) return
    const provenInMs = Math.max(0, best.attachedAt + provenMs - now())
    const invite = () => {
      best.invite?.()
      best.invite = undefined
    }
    this.timer = setTimeout(invite, isNeeded ? provenInMs : settledMs).unref()
  }
}
