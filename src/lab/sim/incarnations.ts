// Presents the incarnations of the simulated nodes through the interface of the shared status table.

import type { GatewayTurn } from '../../actors/actor.js'
import type { NodeId } from '../../base/units.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { NodePorts } from '../../runtime/ports.js'
import type { StatusTable } from '../../runtime/shared/status-table.js'
import type { SimNode } from './node.js'

/** A simulated node has no code to compile, so it has recovered as soon as it has caught up. */
export function logShiftsOf(nodes: ReadonlyMap<NodeId, SimNode>): GatewayTurn['logShifts'] {
  return {
    shiftOrigin: Number.POSITIVE_INFINITY,
    isRecovering: (node) => nodes.get(node)?.dispatcher?.catchingUp === true,
  }
}

export function createStampPorts(): Pick<NodePorts, 'latestStamp' | 'publishStamp'> {
  let latest: Timestamp = 0
  return {
    latestStamp: () => latest,
    publishStamp(stamp) {
      latest = Math.max(latest, stamp)
    },
  }
}

export function statusTableOf(
  nodes: ReadonlyMap<NodeId, Pick<SimNode, 'startCount' | 'alive'>>,
): Pick<StatusTable, 'isFenced' | 'fences'> {
  return {
    isFenced: (node, startCount) => {
      const simNode = nodes.get(node)
      return simNode === undefined || !simNode.alive || simNode.startCount !== startCount
    },
    // The value changes whenever a node dies or restarts.
    fences: () => {
      let moves = 0
      for (const { startCount, alive } of nodes.values()) moves += 2 * startCount + (alive ? 0 : 1)
      return moves
    },
  }
}
