// `ringspun ring` shows which nodes hold which partitions. `ringspun nodes` shows the state of the nodes.

import type { NodeStatus, RingReport } from '../../client/api/reports.js'
import { shownState } from '../../client/operator/shown-state.js'
import { sendCommand, serverOf, serverOptions } from '../connect/send-command.js'
import { type Option, optionLines, readArguments } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'
import { bytes, table } from '../terminal/table.js'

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
  const report = (await sendCommand(serverOf(given), ['RS.RING'])) as RingReport
  if (given['json'] === true) {
    printJson(report)
    return 0
  }
  const { epoch, partitions, copies, hash, nodes, preferences } = report
  const most = Math.max(...nodes.map((node) => node.owned))
  const balance = most === 0 ? 1 : partitions / nodes.length / most
  print([
    `ring epoch ${epoch}  ${partitions} partitions  ${copies} replicas by default  hash ${hash}  balance ${balance.toFixed(3)}`,
    '',
    ...table(
      ['node', 'owns', 'replica of'],
      nodes.map(({ node, owned, replicas }) => [String(node), String(owned), String(replicas)]),
    ),
  ])
  if (given['partitions'] === true) {
    const rows = preferences.map((list, partition) => [String(partition), list.slice(0, copies).join(' ')])
    print(['', ...table(['partition', 'nodes'], rows)])
  }
  return 0
}

async function showNodes(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  const nodes = (await sendCommand(serverOf(given), ['RS.NODES'])) as readonly NodeStatus[]
  if (given['json'] === true) printJson(nodes)
  else print(table(titles, nodes.map(cells)))
  return 0
}

const titles = [
  'node',
  'state',
  'starts',
  'partitions',
  'complete',
  'objects',
  'memory',
  'hints',
  'compared',
  'repaired',
  'reaped',
]

function cells(node: NodeStatus): string[] {
  return [
    String(node.node),
    shownState(node),
    String(node.generation),
    String(node.partitions),
    node.complete ? 'yes' : 'no',
    node.objects.toLocaleString('en'),
    bytes(node.bufferBytes),
    node.hints.toLocaleString('en'),
    node.compared.toLocaleString('en'),
    node.mended.toLocaleString('en'),
    node.reaped.toLocaleString('en'),
  ]
}

export const ring = { run: showRing, help: ringHelp }
export const nodes = { run: showNodes, help: nodesHelp }
