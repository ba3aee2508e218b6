// Injects the faults of a plan, and records for how long each one disturbs the cluster.

import type { Millis } from '../../../dist/base/units.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import type { Clients } from './clients.js'
import type { Client, Disturbance, History } from './history.js'
import type { Fault, Plan } from './plan.js'
import type { System } from './system/system.js'
import type { Process, Thread } from './system/thread.js'

/** With the default timeout, no call may fail because of a pause of up to this length. */
const mildPauseMsMax: Millis = 1_000
/** For this long before a holder exits, it may already have stopped serving. */
const shutdownMs: Millis = 500
const pollMs: Millis = 100

type Holder = Process & { readonly cluster: LocalCluster }

export class Nemesis {
  /** How often each kind of fault has happened. */
  readonly counts = new Map<string, number>()
  private pending = 0

  constructor(
    private readonly system: System,
    private readonly plan: Plan,
    private readonly history: History,
    private readonly clients: Clients,
  ) {}

  /** When the last fault has ended. Infinity while one is still to come, or has no known end. */
  get endsAt(): Millis {
    if (this.pending > 0) return Number.POSITIVE_INFINITY
    return this.history.disturbances.reduce((last, { until }) => Math.max(last, until), 0)
  }

  start(): void {
    this.pending = this.plan.faults.length
    for (const fault of this.plan.faults) {
      this.system.timeline.schedule(fault.at, () => {
        this.pending--
        if (fault.kind.endsWith('-client')) this.disturbClient(fault)
        else if (this.holder !== undefined) this.disturbHolder(fault, this.holder)
      })
    }
  }

  /** With two releases, the holder also changes by itself. */
  watchUpgrades(last = this.holder, lastSeenAt = this.system.now): void {
    const { holder, system } = this
    if (holder !== undefined && holder.program !== last?.program)
      this.history.disturbances.push({
        kind: 'upgrade',
        from: lastSeenAt - shutdownMs,
        until: system.now,
        isMild: false,
      })
    const seenAt = holder === undefined ? lastSeenAt : system.now
    system.timeline.schedule(pollMs, () => this.watchUpgrades(holder ?? last, seenAt))
  }

  private get holder(): Holder | undefined {
    const isOpen = (each: Process): each is Holder => each.cluster !== undefined && !each.threads[0]?.isDead
    return this.system.processes.findLast(isOpen)
  }

  private begin({ kind, ms }: Fault, subject: string, forMs: Millis, client?: Client): Disturbance {
    const { now } = this.system
    const isShort = kind.startsWith('pause-') ? ms <= mildPauseMsMax : !kind.startsWith('kill-')
    const isMild = isShort && (this.plan.options.timeout === undefined || kind === 'close-client')
    const disturbance = { kind, from: now, until: now + forMs, isMild, client }
    this.history.disturbances.push(disturbance)
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    this.system.note(`FAULT ${kind} of ${subject}${/^(pause|busy)/.test(kind) ? ` for ${ms} ms` : ''}`)
    return disturbance
  }

  /** Records a fault that lasts until `hasEnded` returns true. */
  private beginUntil(fault: Fault, subject: string, hasEnded: () => boolean, client?: Client): void {
    const disturbance = this.begin(fault, subject, Number.POSITIVE_INFINITY, client)
    const poll = () => {
      if (hasEnded()) disturbance.until = this.system.now
      else this.system.timeline.schedule(pollMs, poll)
    }
    this.system.timeline.schedule(pollMs, poll)
  }

  private disturbClient(fault: Fault): void {
    const { clients } = this
    const slot = Math.floor(fault.target * this.plan.clients.length)
    const client = clients.slots[slot]
    if (client === undefined) return
    const { thread } = client
    if (fault.kind === 'busy-client') return this.keepBusy(fault, client)
    if (fault.kind === 'pause-client') {
      this.begin(fault, thread.name, fault.ms, client)
      return thread.pause(fault.ms)
    }
    this.beginUntil(fault, thread.name, () => clients.slots[slot] !== undefined, client)
    if (fault.kind === 'kill-client') clients.kill(slot)
    else clients.close(slot)
  }

  /** The thread computes for `ms` at a time, and lets its event loop run for a millisecond in between. */
  private keepBusy(fault: Fault, client: Client): void {
    const { thread } = client
    const pauses = this.plan.faults.filter(({ kind }) => kind.startsWith('pause-'))
    const forMs = Math.max(this.plan.stormMs, ...pauses.map(({ at, ms }) => at + ms)) - fault.at
    const { until } = this.begin(fault, thread.name, forMs, client)
    thread.post(0, async () => {
      while (this.system.now + fault.ms < until) {
        thread.pause(fault.ms)
        await thread.sleep(0)
        await thread.sleep(1)
      }
    })
  }

  private disturbHolder(fault: Fault, holder: Holder): void {
    const { kind, ms, target } = fault
    const { cluster, name } = holder
    const main = holder.threads[0] as Thread
    const { nodes } = cluster.ring
    const node = nodes[Math.floor(target * nodes.length)] as number
    const threadOf = (each: number) => holder.nodes.get(each) ?? main
    const isReplaced = () => main.isDead && this.holder !== undefined
    const pause = (subject: string, threads: readonly Thread[]) => {
      this.begin(fault, subject, ms)
      for (const thread of threads) thread.pause(ms)
    }
    switch (kind) {
      case 'pause-node':
        return pause(`node ${node}`, [threadOf(node)])
      case 'pause-nodes':
        return pause('all nodes', nodes.map(threadOf))
      case 'pause-holder':
        return pause(name, holder.threads)
      case 'kill-node':
        this.begin(fault, `node ${node}`, 0)
        if (threadOf(node) !== main) return threadOf(node).kill()
        return void main.post(0, () => cluster.ring.nodes.includes(node) && cluster.faults.kill(node))
      case 'kill-holder':
        if (!this.plan.isShared) return this.killOwner(fault, name)
        this.beginUntil(fault, name, isReplaced)
        return main.kill()
      case 'hand-over':
        this.beginUntil(fault, name, isReplaced)
        return void main.post(0, () => main.events.emit('SIGINT'))
      default:
        return this.changeRing(fault, holder, node)
    }
  }

  private killOwner(fault: Fault, name: string): void {
    const { clients } = this
    if (clients.slots[0] === undefined) return
    this.beginUntil(fault, name, () => clients.areAllOpen)
    clients.killOwner()
  }

  private changeRing(fault: Fault, { cluster, threads }: Holder, node: number): void {
    const main = threads[0] as Thread
    const isLeaving = cluster.ring.nodes.length > 3
    let isCommitting = true
    const hasEnded = () => (main.isDead || !isCommitting) && this.holder?.cluster.ring.change === undefined
    this.beginUntil(fault, isLeaving ? `node ${node}, which leaves` : 'a node that joins', hasEnded)
    main.post(0, async () => {
      try {
        cluster.admin.plan(isLeaving ? { leave: [node] } : { join: 1 })
        await cluster.admin.commit()
      } catch (error) {
        if ((error as { code?: string }).code === undefined) throw error
        this.system.note(`the ring does not change: ${(error as Error).message}`)
      }
      isCommitting = false
    })
  }
}
