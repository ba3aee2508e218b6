// Decides whether a graceful shutdown includes the cleanup (runtime/shutdown/cleanup.ts), and runs its steps
// over the nodes' control channels.
//
// Invariant: the cleanup is optional, so no failure of a step fails the shutdown.

import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import { Generations } from '../shared/generations.js'
import type { StatusTable } from '../shared/status-table.js'
import { cleanUp, type StepRunner } from '../shutdown/cleanup.js'
import { CleanupState } from './cleanup-state.js'
import { hasFullDisk } from './full-disk.js'
import type { MachineOptions, NodeIncarnation } from './machine-options.js'
import type { SharedState } from './shared-state.js'

/** The nodes keep their own time limit. This one is for a node that hangs. */
const stepMsMax = 2 * limits.cleanupMsMax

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

  /** Call it when nodes are no longer restarted. `isIntact` is false during a repair. */
  async run(isIntact: boolean): Promise<void> {
    const { state, incarnations } = this
    const isWanted = !state.isCommand || this.generations.changes !== this.clearsAtOpen
    if (!isWanted || !isIntact || !this.isHealthy()) state.cancel()
    if (state.isCancelled) return
    const nodes = [...incarnations.values()].map(
      ({ control }): StepRunner =>
        (step, done) => {
          if (step === 'reap') this.hasSealedAll = true
          control.call((node) => node.cleanUp(step), stepMsMax).then(done, () => done(false))
        },
    )
    await new Promise<void>((resolve) => cleanUp(nodes, resolve))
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
