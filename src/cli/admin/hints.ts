// `ringspun hints`: shows hints, and pauses, resumes or drops those for one node.

import { limits } from '../../base/limits.js'
import type { HintReport } from '../../client/api/reports.js'
import { bytes, duration } from '../../monitor/format-number.js'
import { sendCommand, sendExpectingOk, serverOf, serverOptions } from '../connect/send-command.js'
import { integerOption, type Option, optionLines, readArguments, UsageError } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'
import { tableOf } from '../terminal/table.js'

const options: readonly Option[] = [
  { name: 'pause', value: 'NODE', help: 'pause the delivery of hints to this node' },
  { name: 'resume', value: 'NODE', help: 'resume the delivery of hints to this node' },
  { name: 'drop', value: 'NODE', help: 'delete the hints for this node; anti-entropy repairs it later' },
  ...serverOptions,
]

const help = `Usage: ringspun hints [--pause NODE | --resume NODE | --drop NODE] [OPTIONS]

Shows hints, the writes that a node stores for another node while that node is down or slow. Each row has the
number and size of the hints, the age of the oldest one, and whether delivery is paused.

Options:
${optionLines(options)}`

async function showHints(args: readonly string[]): Promise<number> {
  const given = readArguments(args, options)
  const server = serverOf(given)
  const wanted = (['pause', 'resume', 'drop'] as const).filter((name) => given[name] !== undefined)
  if (wanted.length > 1)
    throw new UsageError(`--${wanted.join(' and --')} cannot be combined: use one of them`)
  const [what] = wanted
  if (what !== undefined) {
    const node = integerOption(given, what, 1, limits.nodesMax) as number
    await sendExpectingOk(server, ['RS.HINTS', what.toUpperCase(), String(node)])
  }
  const reports = (await sendCommand(server, ['RS.HINTS'])) as readonly HintReport[]
  if (given['json'] === true) printJson(reports)
  else print(render(reports))
  return 0
}

function render(reports: readonly HintReport[]): string[] {
  if (reports.length === 0) return ['there are no hints']
  return tableOf(reports, {
    'on node': (hints) => hints.keeper,
    'for node': (hints) => hints.owner,
    hints: (hints) => hints.count,
    size: (hints) => bytes(hints.bytes),
    oldest: (hints) => duration(hints.ageMs),
    paused: (hints) => (hints.paused ? 'yes' : 'no'),
  })
}

export const hints = { run: showHints, help }
