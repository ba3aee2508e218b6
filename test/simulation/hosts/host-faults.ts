// Injects the faults of a plan into the hosts and their home, ends each fault, and heals everything at the
// end of the run. It also records the faults that may have destroyed data, because they determine what the
// checks can require.

import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Millis, NodeId } from '../../../dist/base/units.js'
import type { SimWritten } from '../../../dist/lab/sim/oracle.js'
import type { Revision } from '../../../dist/replication/home.js'
import type { SimulatedHome } from '../home/simulated-home.js'
import type { SimHost } from './host.js'
import type { HostFault, HostFaultKind, HostsPlan } from './plan.js'
import type { WaitingTimeline } from './waiting-timeline.js'

const hour: Millis = 3_600_000
const clockJumps: readonly Millis[] = [hour, -hour, 600_000, -600_000, 5_000, -5_000, 0]
/** Restoring a home from a backup makes it unreachable for at least this long. */
const restoreMsMin: Millis = 7_000
const pauseMsMax: Millis = 5_000
/** The maximum age of the home's backup, as a fraction of the time for which tombstones are kept. */
const backupAge = 0.5
const noteMs: Millis = 250

export class HostFaults {
  readonly counts = new Map<HostFaultKind, number>()
  clockIsAccurate = true
  /** True while the home always returns its latest entries and has lost no data. */
  homeIsReliable: boolean
  isOver = false
  /** Called when a host's process has died. */
  hostDied: (host: SimHost) => void = () => {}
  /** The home's revision, sampled at regular intervals. */
  private readonly revisions: Revision[] = []
  private readonly deaths: {
    readonly host: SimHost
    readonly at: Millis
    readonly kind: 'process' | 'power'
  }[] = []

  constructor(
    private readonly plan: HostsPlan,
    private readonly hosts: readonly SimHost[],
    private readonly home: SimulatedHome,
    private readonly timeline: WaitingTimeline,
  ) {
    this.homeIsReliable = plan.homeFaults.twice === 0 && plan.homeFaults.late === 0
    for (const fault of plan.faults) timeline.schedule(fault.at, () => this.begin(fault))
    if (plan.faults.some(({ kind }) => kind === 'home-set-back')) this.noteRevision()
  }

  private noteRevision(): void {
    this.revisions.push(this.home.stored.revision)
    this.timeline.schedule(noteMs, () => this.isOver || this.noteRevision())
  }

  /** True until a single node dies or pauses. After that, reads on its host may miss writes for a while. */
  get nodesAreUp(): boolean {
    return !this.counts.has('node-dies') && !this.counts.has('node-pauses')
  }

  /** Whether an acknowledged write must still be on this host's disks. */
  isKept(host: SimHost, { at, dw, level }: SimWritten): boolean {
    const deaths = this.deaths.filter((death) => death.host === host && death.at >= at)
    if (deaths.length === 0) return true
    return dw > 0 && (level === 'disk' || deaths.every(({ kind }) => kind === 'process'))
  }

  private begin(fault: HostFault): void {
    if (this.isOver) return
    const { kind, ms, amount } = fault
    const host = this.hosts[fault.host] as SimHost
    this.counts.set(kind, (this.counts.get(kind) ?? 0) + 1)
    host.world.note(`fault ${fault.index}: ${kind}, ${ms.toFixed(0)} ms`)
    const { home, timeline } = this
    const { world, name } = host
    const node = 1 + randomBelow(seededRandom(this.plan.seed, 40_000 + fault.index), world.nodes.size)
    switch (kind) {
      case 'node-dies':
        if (world.nodes.get(node)?.alive) world.kill(node)
        return
      case 'node-pauses':
        return world.pause(node as NodeId, Math.min(ms, pauseMsMax))
      case 'process-dies':
        return this.kill(host, 'process', fault)
      case 'power-fails':
        return this.kill(host, 'power', fault)
      case 'clock-set':
        this.clockIsAccurate = false
        world.wallOffset = clockJumps[Math.floor(amount * clockJumps.length)] as Millis
        return
      case 'clock-drifts':
        this.clockIsAccurate = false
        return world.setDrift((amount - 0.5) * 0.02)
      case 'cut-off':
        home.cutOff(name)
        return timeline.schedule(ms, () => home.reconnect(name))
      case 'home-silent':
        return home.silence(ms)
      case 'watches-silent':
        return home.silence(ms, true)
      case 'home-confused':
        this.homeIsReliable = false
        return home.confuse(ms)
      case 'home-set-back': {
        this.homeIsReliable = false
        // An older backup would resurrect values whose tombstones all hosts have purged.
        const ageMs = amount * backupAge * this.plan.forgetAfterMs
        const noted = this.revisions.at(-1 - Math.ceil(ageMs / noteMs)) ?? 0
        return home.rollBack(amount < 0.2 ? 0 : noted, restoreMsMin + ms / 5)
      }
    }
  }

  private kill(host: SimHost, kind: 'process' | 'power', { ms, amount }: HostFault): void {
    this.deaths.push({ host, at: this.timeline.now, kind })
    host.die(kind, amount, ms)
    this.hostDied(host)
  }

  /** Heals the home and corrects all clocks. Nodes that are down restart by themselves. */
  heal(): void {
    this.isOver = true
    this.home.heal()
    for (const { world } of this.hosts) {
      world.wallDrift = 0
      world.wallOffset = 0
    }
  }
}
