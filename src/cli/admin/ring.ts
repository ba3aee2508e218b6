// `ringspun ring` shows which nodes hold which partitions. `ringspun nodes` shows the state of the nodes.

import type { NodeStatus, RingReport } from '../../client/api/reports.js'
import { shownState } from '../../client/operator/shown-state.js'
import { bytes } from '../../monitor/format-number.js'
import { serverOptions, showReport } from '../connect/send-command.js'
import { type Option, optionLines, readArguments } from '../terminal/arguments.js'
import { type Columns, table, tableOf } from '../terminal/table.js'

const ringOptions: readonly Option[] = [
  { name: 'partitions', help: 'list the nodes of every partition' },
  ...serverOptions,
]

const ringHelp = `Usage: ringspun ring [--partitions] [OPTIONS]

Shows the ring: its epoch, how many partitions each node owns and holds a replica of, and its balance (1 is even).

Options:
${optionLines(ringOptions)}`

const nodesHelp = `Usage: ringspun nodes [OPTIONS]

Shows the nodes: state, number of starts, partitions, whether their data is complete, objects and bytes in
memory, hints for other nodes, anti-entropy comparisons, objects repaired, and tombstones removed.

Options:
${optionLines(serverOptions)}`

async function showRing(args: readonly string[]): Promise<number> {
  const given = readArguments(args, ringOptions)
  await showReport(given, ['RS.RING'], (report: RingReport) =>
    renderRing(report, given['partitions'] === true),
  )
  return 0
}

function renderRing(report: RingReport, listsPartitions: boolean): string[] {
  const { epoch, partitions, copies, hash, nodes, preferences } = report
  const most = Math.max(...nodes.map((node) => node.owned))
  const balance = most === 0 ? 1 : partitions / nodes.length / most
  const rows = preferences.map((list, partition) => [String(partition), list.slice(0, copies).join(' ')])
  return [
    `ring epoch ${epoch}  ${partitions} partitions  ${copies} replicas by default  hash ${hash}  balance ${balance.toFixed(3)}`,
    '',
    ...table(
      ['node', 'owns', 'replica of'],
      nodes.map(({ node, owned, replicas }) => [String(node), String(owned), String(replicas)]),
    ),
    ...(listsPartitions ? ['', ...table(['partition', 'nodes'], rows)] : []),
  ]
}

async function showNodes(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  await showReport(given, ['RS.NODES'], (nodes: readonly NodeStatus[]) => tableOf(nodes, columns))
  return 0
}

/** The first columns of both `ringspun nodes` and `ringspun status`. */
export const nodeColumns: Columns<NodeStatus> = {
  node: (node) => node.node,
  state: shownState,
  starts: (node) => String(node.generation),
  partitions: (node) => String(node.partitions),
  complete: (node) => (node.complete ? 'yes' : 'no'),
  objects: (node) => node.objects,
  memory: (node) => bytes(node.bufferBytes),
}

const columns: Columns<NodeStatus> = {
  ...nodeColumns,
  hints: (node) => node.hints,
  compared: (node) => node.compared,
  repaired: (node) => node.mended,
  reaped: (node) => node.reaped,
}

export const ring = { run: showRing, help: ringHelp }
export const nodes = { run: showNodes, help: nodesHelp }
