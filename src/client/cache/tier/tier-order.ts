// Keeps the order of one thread's calls that change a cache's tier. A key has one call in the tier at a time,
// and a `set` and an invalidation that covers it wait for each other.
//
// Invariant: a call that has been sent keeps its place until the tier has settled it, however late that is.

import { Chain, type Link } from '../../../base/chain.js'
import type { Millis } from '../../../base/units.js'
import { TierWaits } from '../changes/tier-waits.js'

export class TierCall {
  state: 'new' | 'buffered' | 'sent' | 'ended' = 'new'
  /** Aborts the request that has been sent. */
  controller: AbortController | undefined
  /** Whether the key counts as absent from the tier while this call is in it. */
  hidesKey = false
  /** The number of lanes in which an earlier call holds up this one. */
  blockers = 0
  onFree: (() => void) | undefined
  readonly leaveTags: (() => void)[] = []
  leaveKey: (() => void) | undefined

  constructor(
    readonly number: number,
    readonly calledAt: Millis,
  ) {}

  unblock(): void {
    if (--this.blockers === 0) this.onFree?.()
  }
}

interface Slot extends Link<Slot> {
  readonly call: TierCall
}

/** The open calls with one tag. Every `set` is also in the lane `undefined`, as is a `clear`. */
class Lane {
  readonly sets = new Chain<Slot>()
  readonly invalidations = new Chain<Slot>()
  private readonly blockedSets = new Set<TierCall>()
  /** This invalidation and all later ones wait for a `set`. */
  private firstBlocked: Slot | undefined

  enter(slot: Slot, isSet: boolean): void {
    ;(isSet ? this.sets : this.invalidations).push(slot)
    if ((isSet ? this.invalidations : this.sets).size === 0) return
    slot.call.blockers++
    if (isSet) return void this.blockedSets.add(slot.call)
    this.firstBlocked ??= slot
    // These sets will be invalidated anyway, so alternating calls do not form a queue.
    this.unblockSets()
  }

  leave(slot: Slot, isSet: boolean): void {
    if (this.firstBlocked === slot) this.firstBlocked = slot.next
    ;(isSet ? this.sets : this.invalidations).remove(slot)
    this.blockedSets.delete(slot.call)
    if (this.invalidations.size === 0) this.unblockSets()
    const oldest = this.sets.first?.call.number ?? Number.POSITIVE_INFINITY
    for (
      ;
      this.firstBlocked && this.firstBlocked.call.number < oldest;
      this.firstBlocked = this.firstBlocked.next
    )
      this.firstBlocked.call.unblock()
  }

  private unblockSets(): void {
    for (const call of this.blockedSets) call.unblock()
    if (this.blockedSets.size > 0) this.blockedSets.clear()
  }
}

export class TierOrder {
  private readonly lanes = new Map<string | undefined, Lane>()
  private readonly keys = new Map<string, Chain<Slot>>()
  readonly waits = new TierWaits()

  /** Call this when the application makes the change. A `delete` concerns no tags. */
  enter(kind: 'set' | 'delete' | 'invalidate', tags?: readonly string[]): TierCall {
    const call = new TierCall(++this.waits.last, this.waits.clock)
    const isSet = kind === 'set'
    const names = isSet ? [undefined, ...(tags ?? [])] : kind === 'delete' ? [] : (tags ?? [undefined])
    for (const name of new Set(names)) {
      const lane = this.lanes.getOrInsertComputed(name, () => new Lane())
      const slot = { call, previous: undefined, next: undefined }
      lane.enter(slot, isSet)
      call.leaveTags.push(() => {
        lane.leave(slot, isSet)
        if (lane.sets.size + lane.invalidations.size === 0) this.lanes.delete(name)
      })
    }
    return call
  }

  /** Returns the call that has the key's turn. */
  callOf(key: string): TierCall | undefined {
    return this.keys.get(key)?.first?.call
  }

  /** Resolves when no earlier call of this thread holds up this one, or when it has ended. */
  async turnOf(call: TierCall, key?: string): Promise<void> {
    if (call.blockers > 0) await whenFree(call)
    if (key !== undefined && call.state !== 'ended' && !this.joinKey(call, key)) await whenFree(call)
  }

  /** Returns true if the call has the key's turn at once. */
  joinKey(call: TierCall, key: string): boolean {
    const calls = this.keys.getOrInsertComputed(key, () => new Chain<Slot>())
    const slot: Slot = { call, previous: undefined, next: undefined }
    calls.push(slot)
    call.leaveKey = () => {
      if (calls.first === slot) slot.next?.call.unblock()
      calls.remove(slot)
      if (calls.size === 0) this.keys.delete(key)
    }
    if (calls.size > 1) call.blockers++
    return calls.size === 1
  }

  /** Calls the tier. The call keeps its key until `end`. */
  async send(call: TierCall, request: (signal: AbortSignal) => unknown): Promise<void> {
    call.state = 'sent'
    call.controller = new AbortController()
    this.waits.busy.add(call)
    try {
      await request(call.controller.signal)
    } finally {
      this.waits.busy.delete(call)
      this.waits.noteMove(call.number)
      for (const leave of call.leaveTags.splice(0)) leave()
    }
  }

  end(call: TierCall): void {
    if (call.state === 'ended') return
    call.state = 'ended'
    for (const leave of call.leaveTags.splice(0)) leave()
    call.leaveKey?.()
    call.onFree?.()
  }
}

function whenFree(call: TierCall): Promise<void> {
  return new Promise((resolve) => {
    call.onFree = resolve
    if (call.state === 'ended') resolve()
  })
}
