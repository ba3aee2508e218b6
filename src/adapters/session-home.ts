// Makes the session store read and write through the home of a replicated bucket. A request that follows a
// login or a logout often reaches another host sooner than replication does.
//
// Invariant: the home makes no call fail. Once it has missed `responseMsMax`, calls use this host's copy
// without waiting, until a probe in the background gets its response in time.

import type { Millis } from '../base/units.js'
import { keyText } from '../client/arguments/keys.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { within } from '../runtime/threads/within.js'
import type { AdapterBucket } from './adapter-bucket.js'
import { continueAfter } from './pending-writes.js'

export const responseMsMax: Millis = 1_000

export class SessionHome {
  private state: 'responsive' | 'late' | 'probing' = 'responsive'
  /** For each session with a waiting write, a promise that resolves when the next write may start. */
  private readonly turns = new Map<string, Promise<unknown>>()

  /** The methods may be called only once the bucket is open. */
  constructor(private readonly bucket: AdapterBucket<string>) {}

  private get opened(): ClusterBucket<string> {
    return this.bucket.opened as ClusterBucket<string>
  }

  /** An exact bucket consults the home by itself, and an application's wrapper gives no access to it. */
  private get usesHome(): boolean {
    const { properties, types } = this.opened as Partial<ClusterBucket<string>>
    if (types === undefined || properties?.home !== 'all' || properties.exact === true) return false
    // After `close`, calls go directly to the bucket, which refuses them.
    return !types.core.current.requests.refuses(undefined)
  }

  read<R>(id: string, read: () => Promise<R>): Promise<R> {
    return this.usesHome ? continueAfter(this.opened, this.ask('refresh', id), read) : read()
  }

  /**
   * Runs a write that depends on the stored session. `isCurrent` is false if this host's copy may be stale.
   */
  change<R>(id: string, change: (isCurrent: boolean) => Promise<R>): Promise<R> {
    return this.usesHome ? this.writeInTurn(id, this.ask('refresh', id), change) : change(true)
  }

  write<R>(id: string, write: () => Promise<R>): Promise<R> {
    if (!this.usesHome) return write()
    return this.turns.has(id) ? this.writeInTurn(id, true, write) : this.untilUploaded(id, write())
  }

  /** Starts the writes of a session in call order. The bucket keeps that order, and batches updates. */
  private writeInTurn<R>(
    id: string,
    refreshed: boolean | Promise<boolean>,
    write: (isCurrent: boolean) => Promise<R>,
  ): Promise<R> {
    const due = Promise.all([refreshed, this.turns.get(id)]).then(([isCurrent]) => isCurrent)
    const written = continueAfter(this.opened, due, write)
    const forget = () => this.turns.get(id) === turn && this.turns.delete(id)
    // A change of a stale copy may read before it writes, so the next write waits for its end.
    const turn: Promise<unknown> = due.then<unknown>((isCurrent) => isCurrent || written).then(forget, forget)
    this.turns.set(id, turn)
    return this.untilUploaded(id, written)
  }

  private untilUploaded<R>(id: string, written: Promise<R>): Promise<R> {
    return written.then((result) => this.ask('whenUploaded', id).then(() => result))
  }

  /** Resolves to whether the home has responded. */
  private async ask(what: 'refresh' | 'whenUploaded', id: string): Promise<boolean> {
    const { name, types } = this.opened
    const { home, requests } = types.core.current
    const key = `${name}\0${keyText(id)}`
    if (!home?.status().connected || this.state === 'probing' || requests.refuses(undefined)) return false
    const isProbe = this.state === 'late'
    if (isProbe) this.state = 'probing'
    // A probe also waits for the upload, because a home with a full disk still serves reads.
    const call = isProbe ? Promise.all([home.refresh(key), home.whenUploaded(key)]) : home[what](key)
    const response = call.then(
      () => true,
      () => false,
    )
    const outcome = within(response, { ms: responseMsMax }).then((hasResponded) => {
      // A call that fails at once delays no request.
      if (hasResponded === undefined) this.state = 'late'
      else if (isProbe) this.state = 'responsive'
      return hasResponded === true
    })
    return !isProbe && outcome
  }
}
