// Remembers this host's puts until the watch delivers their entries. The host already has those entries, so
// it need not decode and merge them.
//
// Invariants: every put gets a response, or fails after about `responseMsMax`. An entry matches a put only if
// the bytes are identical, because the home may have given the same revision to another entry.

import type { Millis } from '../base/units.js'
import type { Home, HomedKey, HomeEntry, HomeKey, Revision } from './home.js'
import { type ReplicatorClock, responseMsMax } from './timing.js'

interface OwnPut {
  readonly key: HomedKey
  readonly bytes: Uint8Array
  /** When the object's last value is deleted or expires. */
  readonly diesAt: Millis
  readonly isDeleted?: boolean | undefined
}

interface Sent extends OwnPut {
  readonly name: HomeKey
  readonly at: Millis
  isOver: boolean
  /** 0 if the put has not been stored, as far as this host knows. */
  revision: Revision
  resolve(response: Revision | 'changed'): void
  reject(error: unknown): void
}

/** How often to check for timeouts. One timer serves all puts. */
const checkEveryMs: Millis = 500
/** Limits on the count and size of acknowledged puts kept. The rest are decoded like other hosts' entries. */
const keptMax = 2_048
const keptBytesMax = 4_096

export class OwnPuts {
  /** The total size of the puts that are awaiting a response. */
  bytesInFlight = 0
  /** The remembered puts, oldest first. */
  private readonly sent = new Map<HomeKey, Sent>()
  private isCheckScheduled = false

  constructor(
    private readonly home: Pick<Home, 'put'>,
    private readonly clock: ReplicatorClock,
  ) {}

  /** Calls `Home.put`. Its response may be lost, so delivery by the watch also confirms the put. */
  put(
    name: HomeKey,
    { key, bytes, diesAt, isDeleted }: OwnPut,
    expected: Revision,
    lastExpiry?: Millis,
  ): Promise<Revision | 'changed'> {
    return new Promise((resolve, reject) => {
      const at = this.clock.now()
      const sent: Sent = {
        name,
        key,
        bytes,
        diesAt,
        isDeleted,
        at,
        isOver: false,
        revision: 0,
        resolve,
        reject,
      }
      this.sent.delete(name)
      this.sent.set(name, sent)
      this.bytesInFlight += bytes.length
      this.scheduleCheck()
      this.home.put(name, bytes, expected, lastExpiry).then(
        (response) => this.acknowledged(sent, response),
        (error: unknown) => this.failed(sent, error),
      )
    })
  }

  private acknowledged(sent: Sent, response: Revision | 'changed'): void {
    if (sent.isOver) return
    this.end(sent)
    if (response !== 'changed') sent.revision = response
    const isKept = sent.revision > 0 && this.sent.size <= keptMax && sent.bytes.length <= keptBytesMax
    if (!isKept) this.drop(sent)
    sent.resolve(response)
  }

  private failed(sent: Sent, error: unknown): void {
    if (sent.isOver) return
    this.end(sent)
    this.drop(sent)
    sent.reject(error)
  }

  private end(sent: Sent): void {
    sent.isOver = true
    this.bytesInFlight -= sent.bytes.length
  }

  /** Removes the put, unless a later put of the same key has replaced it. */
  private drop(sent: Sent): void {
    if (this.sent.get(sent.name) === sent) this.sent.delete(sent.name)
  }

  private scheduleCheck(): void {
    if (this.isCheckScheduled) return
    this.isCheckScheduled = true
    this.clock.after(checkEveryMs, () => {
      this.isCheckScheduled = false
      const lateAt = this.clock.now() - responseMsMax
      for (const sent of this.sent.values()) {
        if (sent.at > lateAt) break
        this.failed(sent, new Error(`the home did not respond to a put within ${responseMsMax} ms`))
      }
      if (this.bytesInFlight > 0) this.scheduleCheck()
    })
  }

  /**
   * Returns the put that produced an entry from the watch. Returns undefined for other hosts' entries, and
   * for entries that were delivered before.
   */
  match(name: HomeKey, { revision, bytes }: HomeEntry): OwnPut | undefined {
    const sent = this.sent.get(name)
    if (sent === undefined) return undefined
    const isStored = sent.revision > 0
    const isOwn = (!isStored || sent.revision === revision) && Buffer.compare(sent.bytes, bytes) === 0
    if (isOwn) this.acknowledged(sent, revision)
    // The watch delivers only the latest entry of a key, so a replaced entry will never arrive.
    if (isOwn || (isStored && revision > sent.revision)) this.sent.delete(name)
    return isOwn ? sent : undefined
  }

  /** Discards the finished puts after a rollback, in which the home may have lost undelivered entries. */
  clear(): void {
    for (const sent of this.sent.values()) if (sent.isOver) this.sent.delete(sent.name)
  }
}
