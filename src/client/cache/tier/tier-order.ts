// Keeps the order of one thread's calls that change a cache's tier. A call waits for the earlier ones that
// concern the same entries: a `set` or `delete` for those of its key, and a `set` and an invalidation that
// covers it for each other.
//
// The tier may never respond, or may itself be waiting for a later change, as a database hook does. A call
// therefore holds up others only briefly. If one passes it, it is *overtaken*, and tier-writer.ts repairs the
// entry when it ends.
//
// Invariant: a call waits only for earlier ones, and every such wait has a limit.

import { Chain } from '../../../base/chain.js'
import { limits } from '../../../base/limits.js'
import { getOrInsert } from '../../../base/maps.js'
import type { Millis } from '../../../base/units.js'
import { now } from '../../../runtime/threads/clock.js'
import { pauses, referenceTicks, startTicks, stopTicks } from '../../requests/ticker.js'
import { TierCall } from './tier-call.js'

/** These count from the call, or from the tier's last response to a call that was sent before it. */
export const slowAfterMs: Millis = 1_000
export const lostAfterMs: Millis = 5_000

/** Every `set` is also listed under this name, and so is an invalidation of all entries. */
const allTags = undefined

/** Calls by name. Each set is in the order of listing. */
class Index<Call> {
  private readonly byName = new Map<string | undefined, Set<Call>>()

  add(name: string | undefined, call: Call): void {
    getOrInsert(this.byName, name, () => new Set()).add(call)
  }

  delete(name: string | undefined, call: Call): void {
    const calls = this.byName.get(name)
    if (calls?.delete(call) && calls.size === 0) this.byName.delete(name)
  }

  get(name: string | undefined): Iterable<Call> {
    return this.byName.get(name) ?? []
  }
}

export class TierOrder<Write> {
  /** The calls that have not ended: by key, and the sets and the invalidations by tag. */
  private readonly byKey = new Index<TierCall<Write>>()
  private readonly sets = new Index<TierCall<Write>>()
  private readonly invalidations = new Index<TierCall<Write>>()
  /** The calls that are sent or slow, oldest first, and when the oldest one last ended. */
  private readonly inTier = new Chain<TierCall<Write>>()
  private movedAt: Millis = 0
  private readonly lost = new Set<TierCall<Write>>()
  private readonly waitingInvalidations = new Set<TierCall<Write>>()
  private last = 0

  /** Call this when the application makes the change. A repeated call passes its former `number`. */
  enter(key: string | undefined, tags: readonly string[] | undefined, number = ++this.last): TierCall<Write> {
    const call = new TierCall<Write>(number, key, tags)
    this.list(call, 'add')
    if (key === undefined)
      this.visitEarlier(call, (set) => {
        if (!set.isInvalidated) set.wake?.()
        set.isInvalidated = true
      })
    return call
  }

  private list(call: TierCall<Write>, how: 'add' | 'delete'): void {
    const { key, tags } = call
    if (key === undefined) for (const tag of tags ?? [allTags]) this.invalidations[how](tag, call)
    else this.byKey[how](key, call)
    if (call.isSet) for (const tag of [allTags, ...(tags ?? [])]) this.sets[how](tag, call)
  }

  /** Makes a call stand for a later change of its key, or with undefined `tags` for a removal. */
  relist(call: TierCall<Write>, number: number, tags: readonly string[] | undefined): void {
    this.list(call, 'delete')
    call.number = number
    call.tags = tags
    this.list(call, 'add')
  }

  /** Visits the earlier sets that an invalidation covers, or the earlier invalidations that cover a `set`. */
  private visitEarlier(call: TierCall<Write>, visit: (earlier: TierCall<Write>) => void): void {
    const { key, tags, number } = call
    const index = key === undefined ? this.sets : this.invalidations
    const names = key === undefined ? (tags ?? [allTags]) : tags === undefined ? [] : [allTags, ...tags]
    for (const name of names) for (const other of index.get(name)) if (other.number < number) visit(other)
  }

  keysCoveredBy(invalidation: TierCall<Write>): string[] {
    const keys: string[] = []
    this.visitEarlier(invalidation, ({ key }) => keys.push(key as string))
    return keys
  }

  /**
   * Waits for the earlier calls. Until they are sent, the change queue and the write-behind buffer order the
   * calls of one key. A value that only goes to that buffer `passesKey`.
   */
  async waitForTurn(call: TierCall<Write>, passesKey = false): Promise<void> {
    for (let ahead = this.lastAhead(call, passesKey); ahead; ahead = this.lastAhead(call, passesKey)) {
      if (call.key === undefined) this.waitingInvalidations.add(call)
      call.ahead = ahead
      call.since = now()
      startTicks(this.tick)
      await this.untilChange(ahead, call)
      this.waitingInvalidations.delete(call)
      if (call.ahead === undefined) return
    }
  }

  private lastAhead(call: TierCall<Write>, passesKey: boolean): TierCall<Write> | undefined {
    if (call.state === 'ended') return undefined
    let last: TierCall<Write> | undefined
    if (call.key !== undefined && !passesKey)
      for (const other of this.byKey.get(call.key)) if (other.state === 'sent') last = other
    // A set that will be invalidated anyway need not wait, so alternating calls do not form a queue.
    if (!call.isInvalidated)
      this.visitEarlier(call, (other) => {
        if (other.holdsUp && other.number >= (last?.number ?? 0)) last = other
      })
    return last
  }

  /** Resolves when a later change of the call's key may start. */
  async passable(call: TierCall<Write>): Promise<void> {
    while (call.holdsUp) await this.untilChange(call, undefined)
  }

  private async untilChange(ahead: TierCall<Write>, waiting: TierCall<Write> | undefined): Promise<void> {
    const release = referenceTicks()
    await new Promise<void>((resolve) => {
      ahead.onChange(resolve)
      if (waiting !== undefined) waiting.wake = resolve
    })
    release()
  }

  markSent(call: TierCall<Write>): void {
    if (call.key === undefined) this.visitEarlier(call, (set) => Object.assign(set, { overtakenBy: call }))
    // A repair overtakes nothing, or two of them would keep repairing each other.
    else if (call.isUnsent)
      for (const other of [...this.byKey.get(call.key)]) {
        if (other === call || !other.isInTier) continue
        other.overtakenBy = call
        other.write = call.write
        this.relist(other, call.number, call.isSet ? call.tags : other.tags)
      }
    this.markInTier(call, 'sent')
  }

  /** Unlike `markSent`, this overtakes nothing. A call that is `slow` also holds up no change of its key. */
  markInTier(call: TierCall<Write>, state: 'sent' | 'slow'): void {
    call.ahead = call.wake = undefined
    call.isInDoubt = false
    call.since = now()
    startTicks(this.tick)
    this.inTier.push(call)
    call.setState(state)
  }

  /** Call this whenever the tier responds. */
  noteResponse(call: TierCall<Write>): void {
    if (this.inTier.first === call) this.movedAt = now()
    if (call.state === 'lost') this.lost.delete(call)
    else this.inTier.remove(call)
  }

  end(call: TierCall<Write>): void {
    this.list(call, 'delete')
    call.setState('ended')
  }

  /** Ends a call whose change has failed, or has been replaced, before it reached the tier. */
  withdraw(call: TierCall<Write>): void {
    if (call.state === 'waiting') this.end(call)
  }

  private readonly tick = (hasResumed: boolean): void => {
    if (this.inTier.size + this.lost.size + this.waitingInvalidations.size === 0) return stopTicks(this.tick)
    if (hasResumed) return
    const at = now()
    const elapsedSince = (from: Millis) => at - from - pauses.excusedMs(from, at)
    for (const call of this.waitingInvalidations) {
      // A set that is stuck outside the tier, as behind a hung node, must not hold up the other hosts.
      if ([...this.byKey.get(call.ahead?.key)].some(({ state }) => state === 'sent')) call.since = at
      else if (elapsedSince(call.since) >= slowAfterMs) Object.assign(call, { ahead: undefined }).wake?.()
    }
    for (let call = this.inTier.first, next = call; call !== undefined; call = next) {
      next = call.next
      const silentMs = elapsedSince(Math.max(call.since, this.movedAt))
      if (silentMs >= lostAfterMs) {
        this.inTier.remove(call)
        this.lost.add(call)
        call.setState('lost')
      } else if (silentMs >= slowAfterMs && call.state === 'sent') call.setState('slow')
    }
    // A tier that never responds must not fill the memory. A call that ends even later repairs nothing.
    for (const call of this.lost) {
      if (at - call.since < limits.burstMsMax) break
      this.lost.delete(call)
      this.list(call, 'delete')
      call.overtakenBy = undefined
    }
  }

  /** Whether the tier may be holding a value of the key that this thread has since replaced or removed. */
  mayHoldOldValue(key: string): boolean {
    for (const { overtakenBy: later, isSet, isRepair, state } of this.byKey.get(key)) {
      const isOld = isRepair || (isSet && later !== undefined && !(later.isSet && later.isInTier))
      if (isOld && state !== 'lost') return true
    }
    return false
  }
}
