// `cluster.faults`: deliberately kills and blocks threads, wipes directories and drops messages.

import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Faults } from '../../client/api/operator.js'
import { checkInteger, checkNode } from '../../client/arguments/option-checks.js'
import { paceMethods } from '../../client/requests/pace.js'
import { supervisorThread } from '../../core/protocol/address.js'
import type { Links } from '../../runtime/threads/links.js'
import type { Machine } from '../../runtime/threads/machine.js'

export class LocalFaults implements Faults {
  constructor(
    private readonly machine: Machine,
    private readonly links: Links,
    private readonly nodes: () => readonly NodeId[],
  ) {}

  /**
   * With `ms`, the node stays down for that long, or until the cluster closes. Another call with `ms`
   * replaces the remaining time. `Faults` omits it, because only the load generator and RS.FAULT use it.
   */
  kill(node: NodeId, ms?: Millis): void {
    this.check('node', node)
    if (ms !== undefined) this.machine.downtimes.start(node, checkInteger('ms', ms, 1, limits.stallMsMax))
    this.machine.kill(node, new Error('it was killed by fault injection'))
  }

  async stall(node: NodeId, ms: Millis): Promise<void> {
    const wanted = checkInteger('ms', ms, 1, limits.stallMsMax)
    const control = this.machine.control(this.check('node', node))
    await control?.call((remote) => remote.stall(wanted), wanted + 10_000)
  }

  async wipe(node: NodeId): Promise<void> {
    await this.machine.wipe(this.check('node', node))
  }

  isolate(node: NodeId, from?: NodeId): void {
    this.check('node', node)
    if (from !== undefined) return this.links.cut(node, this.check('from', from))
    for (const other of [supervisorThread, ...this.nodes()]) if (other !== node) this.links.cut(node, other)
  }

  heal(): void {
    this.links.heal()
  }

  private check(name: string, node: NodeId): NodeId {
    return checkNode(name, node, this.nodes())
  }
}

paceMethods(LocalFaults.prototype, ['stall', 'wipe'])
