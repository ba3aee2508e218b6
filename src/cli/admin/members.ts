// `ringspun plan`, `commit` and `transfers`: add, remove and replace nodes, and change their weights.

import { limits } from '../../base/limits.js'
import type { ChangeReport, Plan } from '../../client/api/reports.js'
import { bytes, duration } from '../../monitor/format-number.js'
import { serverOptions, showReport } from '../connect/send-command.js'
import { integerOption, type Option, optionLines, readArguments, UsageError } from '../terminal/arguments.js'
import { table, tableOf } from '../terminal/table.js'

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

async function showPlan(args: readonly string[]): Promise<number> {
  const [what, second, ...rest] = args
  const wantsNode = what === 'leave' || what === 'replace' || what === 'weight'
  if (what !== 'join' && !wantsNode)
    throw new UsageError('plan needs one of: join, leave NODE, replace NODE, weight NODE')
  if (wantsNode && (second === undefined || second.startsWith('--')))
    throw new UsageError(`plan ${what} needs the number of a node, such as: plan ${what} 2`)
  const given = readArguments(wantsNode ? rest : args.slice(1), planOptions)
  const words = ['RS.PLAN', what.toUpperCase()]
  if (wantsNode) words.push(String(integerOption({ node: second }, 'node', 1, limits.nodesMax)))
  if (what === 'weight' && given['weight'] === undefined)
    throw new UsageError('plan weight NODE needs --weight W')
  for (const [name, word] of [
    ['weight', 'WEIGHT'],
    ['node-host', 'HOST'],
    ['zone', 'ZONE'],
  ] as const) {
    if (given[name] !== undefined) words.push(word, String(given[name]))
  }
  await showReport(given, words, (plan: Plan) =>
    render(plan, 'nothing has changed yet: run ringspun commit to apply the plan'),
  )
  return 0
}

function render(plan: Plan, nextStep: string): string[] {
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
    '',
    nextStep,
  ]
}

async function showCommit(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  await showReport(given, ['RS.COMMIT'], (plan: Plan) =>
    render(plan, 'the change has started: ringspun transfers shows its progress'),
  )
  return 0
}

const linesMax = 20

async function showTransfers(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  await showReport(given, ['RS.TRANSFERS'], renderTransfers)
  return 0
}

function renderTransfers(report: ChangeReport): string[] {
  const { isChanging, partitions, moved, bytesPerSecond, etaMs, transfers } = report
  if (!isChanging) return [`no transfers: all ${partitions} partitions are in place`]
  const left = etaMs === undefined ? 'unknown' : duration(etaMs)
  const waiting = transfers.filter(({ stage }) => stage === 'waiting').length
  const shown = transfers.filter(({ stage }) => stage !== 'done').slice(0, linesMax)
  return [
    `${moved} of ${partitions} partitions are in place; ${bytes(report.bytes)} copied, ${bytes(bytesPerSecond)}/s, time left: ${left}`,
    `${transfers.length} transfers: ${transfers.filter(({ stage }) => stage === 'done').length} done, ${waiting} waiting`,
    '',
    ...tableOf(shown, {
      partition: (each) => String(each.partition),
      place: (each) => each.place,
      from: (each) => each.giver,
      to: (each) => each.receiver,
      stage: (each) => each.stage,
      objects: (each) => each.objects,
      size: (each) => bytes(each.bytes),
      tries: (each) => String(each.tries),
      'waiting for': (each) => each.reason,
    }),
  ]
}

export const plan = { run: showPlan, help: planHelp }
export const commit = { run: showCommit, help: commitHelp }
export const transfers = { run: showTransfers, help: transfersHelp }
