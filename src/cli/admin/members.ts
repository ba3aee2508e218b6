// `ringspun plan`, `commit` and `transfers`: add, remove and replace nodes, and change their weights.

import type { ChangeReport, Plan } from '../../client/api/reports.js'
import { sendCommand, serverOf, serverOptions } from '../connect/send-command.js'
import { integerOption, type Option, optionLines, readArguments, UsageError } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'
import { bytes, duration, table } from '../terminal/table.js'

const planOptions: readonly Option[] = [
  {
    name: 'weight',
    value: 'W',
    help: 'share of the partitions, relative to other nodes',
    default: '1',
  },
  { name: 'node-host', value: 'NAME', help: 'host of the new node: replicas are spread over hosts' },
  { name: 'zone', value: 'NAME', help: 'rack or room of the new node: replicas are spread over zones' },
  ...serverOptions,
]

const planHelp = `Usage: ringspun plan join [--weight W] [--node-host NAME] [--zone NAME] [OPTIONS]
       ringspun plan leave NODE [OPTIONS]
       ringspun plan replace NODE [--weight W] [--node-host NAME] [--zone NAME] [OPTIONS]
       ringspun plan weight NODE --weight W [OPTIONS]

Plans a membership change and shows its effect: how many partitions and bytes move, how even the ring is,
and how many partitions have two replicas on one node, host or zone. Nothing happens until \`ringspun commit\`;
a later plan replaces an earlier one. \`replace\` also works for a dead node.

Options:
${optionLines(planOptions)}`

const commitHelp = `Usage: ringspun commit [OPTIONS]

Applies the latest plan. The cluster keeps serving requests; \`ringspun transfers\` shows the progress.

Options:
${optionLines(serverOptions)}`

const transfersHelp = `Usage: ringspun transfers [OPTIONS]

Shows the replicas that are moving between nodes: bytes copied, transfer rate, and why a transfer is waiting.

Options:
${optionLines(serverOptions)}`

const nodesMax = 64

async function showPlan(args: readonly string[]): Promise<number> {
  const [what, second, ...rest] = args
  const wantsNode = what === 'leave' || what === 'replace' || what === 'weight'
  if (what !== 'join' && !wantsNode)
    throw new UsageError('plan needs one of: join, leave NODE, replace NODE, weight NODE')
  if (wantsNode && (second === undefined || second.startsWith('--'))) nodeMissing(what)
  const given = readArguments(wantsNode ? rest : args.slice(1), planOptions)
  const words = ['RS.PLAN', what.toUpperCase()]
  if (wantsNode) words.push(String(integerOption({ node: second }, 'node', 1, nodesMax)))
  if (what === 'weight' && given['weight'] === undefined)
    throw new UsageError('plan weight NODE needs --weight W')
  for (const [name, word] of [
    ['weight', 'WEIGHT'],
    ['node-host', 'HOST'],
    ['zone', 'ZONE'],
  ] as const) {
    if (given[name] !== undefined) words.push(word, String(given[name]))
  }
  const plan = (await sendCommand(serverOf(given), words)) as Plan
  if (given['json'] === true) printJson(plan)
  else print([...render(plan), '', 'nothing has changed yet: run ringspun commit to apply the plan'])
  return 0
}

function nodeMissing(what: string): never {
  throw new UsageError(`plan ${what} needs the number of a node, such as: plan ${what} 2`)
}

function render(plan: Plan): string[] {
  const { moved, replicaMoves, balanceBefore, balanceAfter, violationsBefore, violationsAfter } = plan
  const violations = (kinds: Plan['violationsBefore']) =>
    `${kinds.nodes} nodes, ${kinds.hosts} hosts, ${kinds.zones} zones`
  return [
    `${moved} partitions change owner, ${replicaMoves} replicas move, about ${bytes(plan.bytes)}`,
    `balance     ${balanceBefore.toFixed(3)} before, ${balanceAfter.toFixed(3)} after`,
    `repeats     ${violations(violationsBefore)} before; ${violations(violationsAfter)} after`,
    '            (among n adjacent partitions; the replicas of a key are still on different nodes)',
    '',
    ...table(
      ['node', 'owns', 'will own', 'gains', 'loses'],
      plan.nodes.map(({ node, before, after, gained, lost }) =>
        [node, before, after, gained, lost].map(String),
      ),
    ),
  ]
}

async function showCommit(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  const plan = (await sendCommand(serverOf(given), ['RS.COMMIT'])) as Plan
  if (given['json'] === true) printJson(plan)
  else print([...render(plan), '', 'the change has started: ringspun transfers shows its progress'])
  return 0
}

const linesMax = 20

async function showTransfers(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  const report = (await sendCommand(serverOf(given), ['RS.TRANSFERS'])) as ChangeReport
  if (given['json'] === true) {
    printJson(report)
    return 0
  }
  const { isChanging, partitions, moved, bytesPerSecond, etaMs, transfers } = report
  if (!isChanging) print([`no transfers: all ${partitions} partitions are in place`])
  else {
    const left = etaMs === undefined ? 'unknown' : duration(etaMs)
    const waiting = transfers.filter(({ stage }) => stage === 'waiting').length
    const shown = transfers.filter(({ stage }) => stage !== 'done').slice(0, linesMax)
    print([
      `${moved} of ${partitions} partitions are in place; ${bytes(report.bytes)} copied, ${bytes(bytesPerSecond)}/s, time left: ${left}`,
      `${transfers.length} transfers: ${transfers.filter(({ stage }) => stage === 'done').length} done, ${waiting} waiting`,
      '',
      ...table(
        ['partition', 'place', 'from', 'to', 'stage', 'objects', 'size', 'tries', 'waiting for'],
        shown.map((each) => [
          String(each.partition),
          String(each.place),
          String(each.giver),
          String(each.receiver),
          each.stage,
          each.objects.toLocaleString('en'),
          bytes(each.bytes),
          String(each.tries),
          each.reason,
        ]),
      ),
    ])
  }
  return 0
}

export const plan = { run: showPlan, help: planHelp }
export const commit = { run: showCommit, help: commitHelp }
export const transfers = { run: showTransfers, help: transfersHelp }
