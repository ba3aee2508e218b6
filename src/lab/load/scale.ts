// Estimates the throughput on more cores from the CPU time per operation. The estimate is an upper bound,
// because it ignores memory, the disk and contention.

import { limits } from '../../base/limits.js'

export interface Costs {
  /** The CPU time per operation in microseconds, in the client threads and in the nodes. */
  readonly client: number
  readonly nodes: number
  /** The work of the busiest node relative to the mean. 1 means perfectly balanced. */
  readonly imbalance: number
}

export interface Division {
  readonly clients: number
  readonly nodes: number
}

export interface Prediction extends Division {
  readonly perSecond: number
  /** The bottleneck that limits the throughput. */
  readonly limit: 'cores' | 'client threads' | 'the busiest node'
}

/** Divides the cores between client threads and nodes, in proportion to their CPU time. */
export function divide(cores: number, { client, nodes }: Costs): Division {
  const share = Math.round((cores * client) / (client + nodes))
  const clients = Math.min(limits.clientsMax, Math.max(1, Math.min(cores - 1, share)))
  return { clients, nodes: Math.min(limits.nodesMax, Math.max(3, cores - clients)) }
}

export function predict(cores: number, costs: Costs): Prediction {
  const division = divide(cores, costs)
  const micros = 1e6
  const bounds = [
    { limit: 'cores', perSecond: (cores * micros) / (costs.client + costs.nodes) },
    { limit: 'client threads', perSecond: (division.clients * micros) / costs.client },
    { limit: 'the busiest node', perSecond: (division.nodes * micros) / (costs.nodes * costs.imbalance) },
  ] as const
  const least = bounds.reduce((low, each) => (each.perSecond < low.perSecond ? each : low))
  return { ...division, ...least }
}
