// Decides whether a graceful shutdown includes the cleanup (runtime/shutdown/cleanup.ts), and runs its steps
// over the nodes' control channels.
//
// Invariant: the cleanup is optional, so no failure of a step fails the shutdown.

import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { Generations } from '../shared/generations.js'
import type { StatusTable } from '../shared/status-table.js'
import { type CleanupStep, cleanUp, type StepRunner } from '../shutdown/cleanup.js'
import { CleanupState } from './cleanup-state.js'
import { clearInterval, now, setInterval } from './clock.js'
import { hasFullDisk } from './full-disk.js'
import type { MachineOptions, NodeIncarnation } from './machine-options.js'
import type { SharedState } from './shared-state.js'
import { SilenceMeter } from './silence-meter.js'

/** The nodes keep their own time limit. This one is for a node whose disk hangs. */
const stepMsMax = 2 * limits.cleanupMsMax
/** A node without a heartbeat for this long is hung. Shorter pauses are common on a busy machine. */
const silentMsMax: Millis = 2_000
const checkEveryMs: Millis = 100

export class MachineCleanup {
  readonly state = new CleanupState()
  /** Once true, all nodes have flushed. None may restart, because a new incarnation would not be sealed. */
  hasSealedAll = false
  private readonly generations: Generations
  private readonly clearsAtOpen: number

  constructor(
    shared: SharedState,
    private readonly options: MachineOptions,
    private readonly status: StatusTable,
    private readonly incarnations: ReadonlyMap<NodeId, NodeIncarnation>,
  ) {
    this.generations = new Generations(shared.generations)
    this.clearsAtOpen = this.generations.changes
  }

  /** Call it when nodes are no longer restarted. `isIntact` is false during a repair, or if a node hangs. */
  async run(isIntact: boolean): Promise<void> {
    const { state, incarnations } = this
    const isWanted = !state.isCommand || this.generations.changes !== this.clearsAtOpen
    if (!isWanted || !isIntact || !this.isHealthy()) state.cancel()
    if (state.isCancelled) return
    const nodes = [...incarnations].map(
      ([node, incarnation]): StepRunner =>
        (step, done) => {
          if (step === 'reap') this.hasSealedAll = true
          void this.runStep(node, incarnation, step).then(done)
        },
    )
    await new Promise<void>((resolve) => cleanUp(nodes, resolve))
  }

  /** A node that fails or hangs cancels the cleanup, which would delay the final flush of the others. */
  private async runStep(node: NodeId, incarnation: NodeIncarnation, step: CleanupStep): Promise<boolean> {
    if (this.state.isCancelled) return false
    let timer: NodeJS.Timeout | undefined
    const result = await new Promise<boolean | 'failed'>((resolve) => {
      const fail = () => resolve('failed')
      incarnation.control.call((control) => control.cleanUp(step), stepMsMax).then(resolve, fail)
      if (!incarnation.isInOwningThread) timer = this.watchHeartbeat(node, fail)
    })
    clearInterval(timer)
    if (result === 'failed') this.state.cancel()
    return result === true
  }

  /** The machine's `NodeWatch` has stopped by now, because its reports restart nodes. */
  private watchHeartbeat(node: NodeId, onHung: () => void): NodeJS.Timeout {
    const meter = new SilenceMeter()
    return setInterval(() => {
      meter.startCheck(now(), checkEveryMs)
      if (meter.measure(node, this.status.lastBeat(node)) > silentMsMax) onHung()
    }, checkEveryMs)
  }

  private isHealthy(): boolean {
    const { options, status, incarnations } = this
    const { nodes, change } = options.ring()
    if (options.nodeDirectory === undefined || change !== undefined) return false
    const isUp = (node: NodeId) =>
      status.state(node) === 'up' && !hasFullDisk(status, node) && status.counter(node, 'damagesMet') === 0
    return incarnations.size === nodes.length && nodes.every(isUp)
  }
}
