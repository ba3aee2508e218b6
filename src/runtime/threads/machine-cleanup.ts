// Decides whether a graceful shutdown includes the cleanup (runtime/shutdown/cleanup.ts), and runs its steps
// over the nodes' control channels.
//
// Invariant: the cleanup is optional, so no failure of a step fails the shutdown. All steps and the
// last compactions share one deadline.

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

/** The share of the time that is reserved for the compactions, without which deletions free no space. */
const compactionShare = 1 / 3
/** The nodes keep the deadline themselves. A node that misses it by this much is hung, or its disk is. */
const lateMsMax: Millis = 200
const sealMsMax: Millis = 10_000
/** A node without a heartbeat for this long is hung. Shorter pauses are common on a busy machine. */
const silentMsMax: Millis = 2_000
const checkEveryMs: Millis = 100

export class MachineCleanup {
  readonly state = new CleanupState()
  /** Once true, all nodes have flushed. None may restart, because a new incarnation would not be sealed. */
  hasSealedAll = false
  /** When the last compactions must end. It is 0 if the shutdown includes no cleanup. */
  deadline: Millis = 0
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
  async run(isIntact: boolean, deadline: Millis): Promise<void> {
    const { state, incarnations } = this
    const isWanted = !state.isCommand || this.generations.changes !== this.clearsAtOpen
    if (!isWanted || !isIntact || !this.isHealthy() || now() >= deadline) state.cancel()
    if (state.isCancelled) return
    this.deadline = deadline
    const reservedMs = (deadline - now()) * compactionShare
    const nodes = [...incarnations].map(
      ([node, incarnation]): StepRunner =>
        (step, done) => {
          if (step === 'reap') this.hasSealedAll = true
          const startedAt = now()
          void this.runStep(node, incarnation, step, this.deadline - reservedMs).then((result) => {
            // Every shutdown needs this flush, so it does not count against the time limit.
            if (step === 'seal') this.deadline = deadline + now() - startedAt
            done(result)
          })
        },
    )
    await new Promise<void>((resolve) => cleanUp(nodes, resolve))
  }

  /** A node that fails or hangs cancels the cleanup, which would delay the final flush of the others. */
  private async runStep(
    node: NodeId,
    incarnation: NodeIncarnation,
    step: CleanupStep,
    until: Millis,
  ): Promise<boolean> {
    if (this.state.isCancelled) return false
    const msMax = step === 'seal' ? sealMsMax : Math.max(0, until - now()) + lateMsMax
    let timer: NodeJS.Timeout | undefined
    const result = await new Promise<boolean | 'failed'>((resolve) => {
      const fail = () => resolve('failed')
      incarnation.control.call((control) => control.cleanUp(step, until), msMax).then(resolve, fail)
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
