// Makes the session store read and write through the home of a replicated bucket. A request that follows a
// login or a logout often reaches another host sooner than replication does.
//
// Invariant: the home makes no call fail. Once it has missed `responseMsMax`, calls use this host's copy
// without waiting, until a probe in the background gets its response in time.

import type { Millis } from '../base/units.js'
import { keyText } from '../client/arguments/keys.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { within } from '../runtime/threads/within.js'
import type { AdapterBucket } from './awaited-bucket.js'

export const responseMsMax: Millis = 1_000

export class SessionHome {
  private state: 'responsive' | 'late' | 'probing' = 'responsive'
  /** The last write of each session that has one in progress. These promises never reject. */
  private readonly writes = new Map<string, Promise<unknown>>()

  /** The methods may be called only once the bucket is open. */
  constructor(private readonly bucket: AdapterBucket<string>) {}

  /** An exact bucket consults the home by itself, and an application's wrapper gives no access to it. */
  private get isReplicated(): boolean {
    const { properties, types } = this.bucket.opened as Partial<ClusterBucket<string>>
    return types !== undefined && properties?.home === 'all' && properties.exact !== true
  }

  read<R>(id: string, read: () => Promise<R>): Promise<R> {
    return this.isReplicated ? this.ask('refresh', id).then(read) : read()
  }

  /**
   * Runs a write that depends on the stored session. `isCurrent` is false if this host's copy may be stale.
   */
  change<R>(id: string, change: (isCurrent: boolean) => Promise<R>): Promise<R> {
    return this.isReplicated ? this.write(id, () => this.ask('refresh', id).then(change)) : change(true)
  }

  /** Runs the writes of a session in call order, and waits for the upload of each. */
  write<R>(id: string, write: () => Promise<R>): Promise<R> {
    if (!this.isReplicated) return write()
    const written = this.writes.get(id)?.then(write) ?? write()
    const forget = () => this.writes.get(id) === last && this.writes.delete(id)
    const last: Promise<unknown> = written.then(forget, forget)
    this.writes.set(id, last)
    return written.then((result) => this.ask('whenUploaded', id).then(() => result))
  }

  /** Resolves to whether the home has responded. */
  private async ask(what: 'refresh' | 'whenUploaded', id: string): Promise<boolean> {
    const { name, types } = this.bucket.opened as ClusterBucket<string>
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
