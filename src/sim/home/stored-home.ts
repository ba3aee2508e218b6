// What a simulated home has stored: the last entry of each key and the last beat of each host, under one sequence of revisions. It remembers
// what was replaced, so that it can be set back to any earlier state.

import type { Millis } from '../../base/units.js'
import type { HomeKey, Revision } from '../../home/home.js'

/** Of a key, or of a host. */
export type Subject = `key ${HomeKey}` | `host ${string}`

export interface Stored {
  readonly subject: Subject
  readonly revision: Revision
  readonly bytes: Uint8Array
  readonly at: Millis
  /** What it has replaced. */
  readonly previous: Stored | undefined
  /** The home was at this revision when the entry was replaced or forgotten. */
  goneAt: Revision | undefined
}

export class StoredHome {
  /** The text that describes the home. */
  text: string | undefined
  private latest: Revision = 0
  private textAt: Revision = 0
  /** By revision. */
  private all: Stored[] = []
  private readonly last = new Map<Subject, Stored>()

  get revision(): Revision {
    return this.latest
  }

  join(proposed: string): string {
    if (this.text === undefined) {
      this.text = proposed
      this.textAt = ++this.latest
    }
    return this.text
  }

  lastOf(subject: Subject): Stored | undefined {
    return this.last.get(subject)
  }

  /** The entries of all keys. */
  get entries(): readonly Stored[] {
    return this.all.filter(({ subject, goneAt }) => goneAt === undefined && subject.startsWith('key '))
  }

  store(subject: Subject, bytes: Uint8Array, at: Millis): Revision {
    const previous = this.last.get(subject)
    const revision = ++this.latest
    if (previous !== undefined) previous.goneAt = revision
    const stored: Stored = {
      subject,
      revision,
      bytes: new Uint8Array(bytes),
      at,
      previous,
      goneAt: undefined,
    }
    this.all.push(stored)
    this.last.set(subject, stored)
    return revision
  }

  forget(subject: Subject, revision: Revision): void {
    const last = this.last.get(subject)
    if (last === undefined || last.revision > revision) return
    last.goneAt = this.latest + 1
    this.last.delete(subject)
  }

  /** The first entry or beat after this revision, and how many others there are. */
  after(revision: Revision): { readonly next: Stored; readonly others: number } | undefined {
    let next: Stored | undefined
    let others = 0
    for (let at = this.indexAfter(revision); at < this.all.length; at++) {
      const stored = this.all[at] as Stored
      if (stored.goneAt !== undefined) continue
      if (next === undefined) next = stored
      else others++
    }
    return next && { next, others }
  }

  private indexAfter(revision: Revision): number {
    let low = 0
    let high = this.all.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.all[middle] as Stored).revision <= revision) low = middle + 1
      else high = middle
    }
    return low
  }

  /** As after the loss of all that was stored since. 0: of everything. */
  setBack(revision: Revision): void {
    this.latest = Math.min(this.latest, revision)
    if (this.textAt > revision) this.text = undefined
    this.all = this.all.slice(0, this.indexAfter(revision))
    this.last.clear()
    for (const stored of this.all) {
      if (stored.goneAt !== undefined && stored.goneAt > revision) stored.goneAt = undefined
      if (stored.goneAt === undefined) this.last.set(stored.subject, stored)
    }
  }
}
