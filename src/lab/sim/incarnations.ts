// Presents the incarnations of the simulated nodes through the interface of the shared status table.

import type { NodeId } from '../../base/units.js'
import type { StatusTable } from '../../runtime/shared/status-table.js'
import type { SimNode } from './node.js'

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
