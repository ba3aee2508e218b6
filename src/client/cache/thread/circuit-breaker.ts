// Keeps one thread's caches from waiting for a node that hangs. When a wait is late, the breaker probes all
// nodes, because they usually hang together. It opens for each node that stays silent, and closes at that
// node's next response. A socket client also probes the holder process, which manages its leases.
// Between two holders, the breaker opens for all nodes as soon as one call has waited briefly.
//
// Invariant: time is counted in timer ticks, so a pause of this thread counts as one tick at most.

import type { RingspunError } from '../../../base/errors.js'
import type { Millis, NodeId } from '../../../base/units.js'
import { supervisorThread } from '../../../core/protocol/address.js'
import { setImmediate, setTimeout } from '../../../runtime/threads/clock.js'
import { startTicks, stopTicks } from '../../requests/ticker.js'
import { tickMs } from '../../requests/window/pause-clock.js'

/** The number under which the breaker tracks the holder process. */
export const holder: NodeId = supervisorThread
const lateMs: Millis = 500
/** How long a probe may go unanswered. The breaker opens just as the late read times out. */
const silenceMsMax: Millis = 1_400
/**
 * A socket client's probe and its response wait in the holder's backlog. A node is therefore blamed only
 * after this many round trips to the holder, at most one per tick.
 */
const roundTripsMin = 5
const holderTickMs: Millis = 25
/** Identifies the outage of all nodes between two holders. */
const noHolder = -1

/** A function for each node that sends it a request. */
export type Probes = Map<NodeId, () => Promise<unknown>>

interface Wait {
  readonly node: NodeId
  readonly since: Millis
  readonly onOpen: (() => void) | undefined
}

interface Silence {
  readonly since: Millis
  isOpen: boolean
  /** The round trips to the holder that must end before the breaker opens. */
  roundTrips: number
}

export class CircuitBreaker {
  /** The waits in progress, oldest first. */
  private readonly waits = new Set<Wait>()
  /** The nodes that have not responded since they were probed. */
  private readonly silent = new Map<NodeId, Silence>()
  private time: Millis = 0
  private probedAt: Millis = 0
  private isInRoundTrip = false
  /** Never returns to 'present', because the attachment to the next holder has its own breaker. */
  private holderState: 'present' | 'left' | 'awaited' | 'bypassed' | 'replaced' = 'present'
  private holderWaitMs: Millis = 0

  constructor(
    private readonly probes: () => Probes,
    private readonly log: (level: 'warn' | 'info', text: string) => void,
  ) {}

  isOpen(node: NodeId): boolean {
    return this.outageOf(node) !== undefined
  }

  /** True from the start of a probe until its node responds. */
  get isProbing(): boolean {
    return this.silent.size > 0
  }

  /** Returns a number that identifies the node's current outage, if it has one. */
  outageOf(node: NodeId): number | undefined {
    if (this.holderState === 'bypassed') return noHolder
    const silence = this.silent.get(node)
    return silence?.isOpen ? silence.since : undefined
  }

  /** Called when the holder exits. A call then waits up to `waitMs` for the next one. */
  holderLeft(waitMs: Millis): void {
    if (this.holderState !== 'present') return
    this.holderState = 'left'
    this.holderWaitMs = waitMs
    this.awaitHolder()
  }

  /** Called when the waiting requests move to the next holder, which will answer them. */
  holderReplaced(): void {
    if (this.holderState !== 'present') this.holderState = 'replaced'
  }

  private awaitHolder(): void {
    if (this.holderState !== 'left') return
    const [oldest] = this.waits
    if (oldest === undefined) return
    this.holderState = 'awaited'
    this.countDown(oldest, this.holderWaitMs)
  }

  private countDown(oldest: Wait, leftMs: Millis): void {
    if (this.holderState !== 'awaited') return
    if (!this.waits.has(oldest)) {
      this.holderState = 'left'
      this.awaitHolder()
    } else if (leftMs > 0) {
      // The event loop first reads the socket, where the next holder's welcome may be waiting.
      setTimeout(() => setImmediate(() => this.countDown(oldest, leftMs - holderTickMs)), holderTickMs)
    } else {
      this.holderState = 'bypassed'
      for (const wait of this.waits) wait.onOpen?.()
    }
  }

  /** Notes that this thread waits for the node, until the returned function is called. */
  watch(node: NodeId, onOpen?: () => void): () => void {
    const wait = { node, since: this.time, onOpen }
    this.waits.add(wait)
    this.awaitHolder()
    startTicks(this.tick)
    return () => this.waits.delete(wait)
  }

  /** Resolves to the response, or to undefined as soon as the breaker is open. It then sends no request. */
  guard<R>(node: NodeId, request: () => Promise<R>): Promise<R | undefined> {
    return new Promise((resolve, reject) => {
      if (this.isOpen(node)) return resolve(undefined)
      const pending = request()
      const unwatch = this.watch(node, () => resolve(undefined))
      pending.then(unwatch, unwatch)
      pending.then((response) => {
        if (response !== undefined) this.responded(node)
        resolve(response)
      }, reject)
    })
  }

  responded(node: NodeId): void {
    if (this.silent.get(node)?.isOpen) this.log('info', `the caches of this thread use ${nameOf(node)} again`)
    this.silent.delete(node)
    if (node !== holder) this.responded(holder)
  }

  private readonly tick = (): void => {
    // The nodes are not to blame for a change of holder.
    if (this.holderState !== 'present') return stopTicks(this.tick)
    this.time += tickMs
    void this.countRoundTrip()
    const isHolderHung = this.time - (this.silent.get(holder)?.since ?? this.time) >= silenceMsMax
    for (const [node, silence] of this.silent) {
      if (silence.isOpen || this.time - silence.since < silenceMsMax) continue
      if (silence.roundTrips > 0 && !isHolderHung) continue
      silence.isOpen = true
      const text = `${nameOf(node)} is not responding. Until it does, the caches of this thread call their loaders without waiting for it, and do not store the results`
      this.log('warn', text)
      for (const wait of this.waits) if (wait.node === node) wait.onOpen?.()
    }
    const [oldest] = this.waits
    if (oldest === undefined && this.silent.size === 0) stopTicks(this.tick)
    else if (oldest !== undefined && this.time - Math.max(oldest.since, this.probedAt) >= lateMs) {
      this.probedAt = this.time
      const probes = this.probes()
      const roundTrips = probes.has(holder) ? roundTripsMin : 0
      for (const [node, send] of probes)
        if (!this.silent.has(node)) void this.probe(node, send, node === holder ? 0 : roundTrips)
    }
  }

  private async countRoundTrip(): Promise<void> {
    if (this.isInRoundTrip) return
    const silences = [...this.silent.values()].filter(({ roundTrips }) => roundTrips > 0)
    const send = silences.length > 0 ? this.probes().get(holder) : undefined
    if (send === undefined) return
    this.isInRoundTrip = true
    await send().catch(() => {})
    this.isInRoundTrip = false
    for (const silence of silences) silence.roundTrips--
  }

  /** Keeps one request in flight while the node is silent. A node that fails promptly delays no call. */
  private async probe(node: NodeId, send: () => Promise<unknown>, roundTrips: number): Promise<void> {
    const silence = { since: this.time, isOpen: false, roundTrips }
    this.silent.set(node, silence)
    while (this.silent.get(node) === silence) {
      try {
        await send()
        this.responded(node)
      } catch (error) {
        const { code } = error as RingspunError
        if (code !== 'deadline' && code !== 'expired') this.silent.delete(node)
      }
    }
  }
}

function nameOf(node: NodeId): string {
  return node === holder ? 'the holder process' : `node ${node}`
}
