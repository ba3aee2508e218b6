// `ringspun verify` compares all replicas. `ringspun repair` also repairs the replicas that differ.

import type { Comparison, NodeStatus } from '../../client/api/reports.js'
import { bytes, duration } from '../../monitor/format-number.js'
import { sendCommand, serverOf, serverOptions, showReport } from '../connect/send-command.js'
import { type Option, optionLines, readArguments } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'
import { table } from '../terminal/table.js'

interface ComparisonReport extends Omit<Comparison, 'keys'> {
  readonly keys: readonly { readonly bucket: string; readonly key?: string; readonly hex?: string }[]
}

const verifyOptions: readonly Option[] = [
  { name: 'trees', help: 'faster: compare hash trees, and read objects only where they differ' },
  ...serverOptions,
]

const repairOptions: readonly Option[] = [
  { name: 'now', help: 'compare all replicas now; nodes also do this in the background' },
  { name: 'deep', help: 'compare all replicas now, and check every object, not only hash trees' },
  ...serverOptions,
]

const verifyHelp = `Usage: ringspun verify [--trees] [OPTIONS]

Compares all replicas of all objects and reports differences. It reads every object, verifies its checksum, and
changes nothing. The exit code is 0 if all replicas are equal, and 1 if some differ or are unreachable.

Options:
${optionLines(verifyOptions)}`

const repairHelp = `Usage: ringspun repair [--now] [--deep] [OPTIONS]

Shows how many pairs of replicas each node has compared in the background, and how many objects that has repaired.
With --now or --deep, compares all replicas now and repairs those that differ.

Options:
${optionLines(repairOptions)}`

async function showVerify(args: readonly string[]): Promise<number> {
  const given = readArguments(args, verifyOptions)
  const words = given['trees'] === true ? ['RS.VERIFY', 'TREES'] : ['RS.VERIFY']
  const { equal } = await showReport(given, words, (report: ComparisonReport) => render(report, false))
  return equal ? 0 : 1
}

async function showRepair(args: readonly string[]): Promise<number> {
  const given = readArguments(args, repairOptions)
  if (given['now'] !== true && given['deep'] !== true) return showBackgroundRepair(given)
  const words = given['deep'] === true ? ['RS.REPAIR', 'DEEP'] : ['RS.REPAIR']
  await showReport(given, words, (report: ComparisonReport) => render(report, true))
  return 0
}

async function showBackgroundRepair(given: Parameters<typeof serverOf>[0]): Promise<number> {
  const nodes = (await sendCommand(serverOf(given), ['RS.NODES'])) as readonly NodeStatus[]
  if (given['json'] === true)
    printJson(nodes.map(({ node, compared, mended, hintsLost }) => ({ node, compared, mended, hintsLost })))
  else {
    const cells = nodes.map((each) =>
      [each.node, each.compared, each.mended, each.hintsLost].map((count) => count.toLocaleString('en')),
    )
    print(table(['node', 'pairs compared', 'objects repaired', 'hints lost'], cells))
  }
  return 0
}

function render(report: ComparisonReport, isRepair: boolean): string[] {
  const { partitions, missing, listed, differing, damaged, mended, messages, ms, keys } = report
  const lines = [
    report.equal
      ? `all replicas are equal (${partitions} partitions, ${duration(ms)})`
      : `${differing.toLocaleString('en')} keys differ between replicas (${partitions} partitions, ${duration(ms)})`,
    `  ${messages.toLocaleString('en')} messages, ${listed.toLocaleString('en')} keys compared one by one`,
  ]
  if (damaged > 0) lines.push(`  ${damaged.toLocaleString('en')} corrupt replicas`)
  if (report.lost)
    lines.push(`  ${report.lost} partitions in which keys may be lost: see ringspun accept-loss`)
  if (missing > 0) lines.push(`  ${missing} partitions with a replica that could not be reached`)
  if (isRepair)
    lines.push(`  ${mended.toLocaleString('en')} objects copied to repair them, ${bytes(report.bytes)}`)
  for (const { bucket, key, hex } of keys) lines.push(`  ${bucket}  ${key ?? `0x${hex}`}`)
  if (keys.length < differing) lines.push('  ...')
  return lines
}

export const verify = { run: showVerify, help: verifyHelp }
export const repair = { run: showRepair, help: repairHelp }
