// Renews a socket client's leases, and polls the leases for which it waits, with one request for all of them.
// The request has the slot and the turn of each lease, and the response has the state of each polled one.
//
// Invariant: at most `unansweredMax` requests wait for the holder. Later checks wait here, once per lease.

import type { Millis } from '../../base/units.js'
import { queueMicrotask } from '../threads/clock.js'
import type { Lease, Leases } from '../threads/leases.js'
import type { CheckLeases, Reply } from './messages.js'

/** A lease is `stalled` if its thread has stopped while storing. Any other stalled lease is revoked. */
const leaseStates = { other: 0, storing: 1, stalled: 2 } as const

/** With only one, a client that is slow to read its responses would miss renewals. */
const unansweredMax = 4

/** The client's side. */
export class LeaseChecks {
  /** The polled leases whose loads have begun to store their values. */
  readonly storing = new WeakSet<Lease>()
  private readonly renewals = new Map<Lease, Millis>()
  private polls = new Map<Lease, () => void>()
  private unanswered = 0

  constructor(private readonly ask: (ask: CheckLeases) => Promise<Reply>) {}

  renew(lease: Lease, stallMs: Millis): void {
    this.sendSoon()
    this.renewals.set(lease, stallMs)
  }

  /** Drops a renewal that has not been sent, because a later request replaces it. */
  cancelRenewal(lease: Lease): void {
    this.renewals.delete(lease)
  }

  /** Calls `onStalled` if `Leases.revokeIfStalled` returns true in the holder. */
  poll(lease: Lease, onStalled: () => void): void {
    this.sendSoon()
    this.polls.set(lease, onStalled)
  }

  private get isEmpty(): boolean {
    return this.renewals.size + this.polls.size === 0
  }

  private sendSoon(): void {
    if (this.isEmpty) queueMicrotask(() => void this.send())
  }

  private async send(): Promise<void> {
    if (this.isEmpty || this.unanswered >= unansweredMax) return
    const { renewals, polls } = this
    const replied = this.ask({
      type: 'check-leases',
      renewals: encode(renewals),
      stallsMs: Float64Array.from(renewals.values()),
      polls: encode(polls),
    })
    renewals.clear()
    this.polls = new Map()
    this.unanswered++
    const states = (await replied) as Uint8Array | undefined
    this.unanswered--
    let index = 0
    for (const [lease, onStalled] of polls) {
      const state = states?.[index++]
      if (state === leaseStates.stalled) onStalled()
      else if (state === leaseStates.storing) this.storing.add(lease)
    }
    void this.send()
  }
}

/** The holder's side. */
export function checkLeases(leases: Leases, { renewals, stallsMs, polls }: CheckLeases): Uint8Array {
  for (const [index, stallMs] of stallsMs.entries()) leases.renew(leaseAt(renewals, index, true), stallMs)
  return new Uint8Array(polls.length / 2).map((_, index) => {
    const lease = leaseAt(polls, index, false)
    if (leases.revokeIfStalled(lease)) return leaseStates.stalled
    return leases.isStoring(lease) ? leaseStates.storing : leaseStates.other
  })
}

function encode(leases: ReadonlyMap<Lease, unknown>): Uint32Array {
  const words = new Uint32Array(2 * leases.size)
  let index = 0
  for (const { at, turn } of leases.keys()) {
    words[index++] = at
    words[index++] = turn
  }
  return words
}

function leaseAt(words: Uint32Array, index: number, isOwn: boolean): Lease {
  return { at: words[2 * index] as number, turn: words[2 * index + 1] as number, isOwn }
}
