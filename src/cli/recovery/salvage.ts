// `ringspun check` and `ringspun salvage`: report the corruption in a closed data directory, and save all
// that is readable in it as a backup.
//
// Invariant: neither command changes the directory.

import { existsSync, realpathSync } from 'node:fs'
import { dirname, join, resolve, sep } from 'node:path'
import { isBackedUp } from '../../client/catalog/internal-buckets.js'
import { percent } from '../../monitor/format-number.js'
import type { BucketLoss, KeyRange } from '../../owner/operator/salvage/closed-buckets.js'
import {
  type DirectoryReport,
  type SalvageListener,
  salvageDirectory,
} from '../../owner/operator/salvage/salvage.js'
import { writeAtomically } from '../../storage/atomic-file.js'
import {
  type Arguments,
  type Option,
  optionLines,
  readArguments,
  readWithPositional,
  UsageError,
} from '../terminal/arguments.js'
import { clearProgress, print, printJson, showProgress } from '../terminal/output.js'
import { plural } from '../terminal/table.js'
import { describeKeys } from './backup-file.js'
import { BackupSpool } from './backup-spool.js'

const options: readonly Option[] = [
  { name: 'dir', value: 'DIR', help: 'the data directory, which no process may have open' },
  { name: 'json', help: 'print the report as JSON, with every affected range' },
  { name: 'help', help: 'show this help' },
]

const checkHelp = `Usage: ringspun check --dir DIR [OPTIONS]

Verifies every store and log in a closed data directory, without changing it. It reports the faults
of each node, and whether every key still has an intact copy. For a running cluster, use verify.

The exit code is 0 if the directory is intact, 1 if it has faults but every key has an intact copy,
and 2 if keys may be lost or the directory does not open.

Options:
${optionLines(options)}

Examples:
  ringspun check --dir ./data
  ringspun check --dir ./data --json | jq .losses`

const salvageHelp = `Usage: ringspun salvage FILE --dir DIR [OPTIONS]

Merges all that is readable in the stores, logs and set-aside folders of a closed data directory
into the backup FILE, without changing the directory. It reports the ranges in which keys may be
missing or outdated, and deleted keys may be back. It needs free space for twice the size of FILE.

The exit code is 0 if the backup is complete, and 2 if it was written but keys may be lost.

Options:
${optionLines(options)}

Examples:
  ringspun salvage rescued.rsb --dir ./data
  ringspun restore rescued.rsb --dir ./new`

const exitCodes = { intact: 0, repairable: 1, lost: 2 } as const
const rangesShownMax = 5

async function runCheck(args: readonly string[]): Promise<number> {
  const given = readArguments(args, options)
  const { report } = await readWithProgress(directoryOf(given, 'check'), {})
  const keys = describeKeys(report)
  const conclusions = {
    intact: `The directory is intact: ${keys}`,
    repairable: `Every key has an intact copy: ${keys}. A running node repairs its store when it meets a fault`,
    lost: `${report.losses.length > 0 ? 'Keys may be lost. ' : ''}Restore a backup, or save the readable ${keys} with ringspun salvage`,
  }
  printReport(given, report, conclusions[report.verdict])
  return exitCodes[report.verdict]
}

async function runSalvage(args: readonly string[]): Promise<number> {
  const { given, word: file } = readWithPositional(args, options)
  if (file === undefined || file === '-')
    throw new UsageError('missing backup file, as in: salvage rescued.rsb --dir ./data')
  const dir = directoryOf(given, 'salvage rescued.rsb')
  if (folderPrefix(dirname(file)).startsWith(folderPrefix(dir)))
    throw new UsageError('the backup file must be outside the data directory, preferably on another disk')
  const spool = new BackupSpool(file)
  try {
    const { report, head, buckets } = await readWithProgress(dir, { onObject: spool.add.bind(spool) })
    await writeAtomically(file, spool.frames(head, buckets))
    const isLost = report.verdict === 'lost'
    const caveat = report.losses.length > 0 ? 'Keys may be lost in the ranges above' : 'No key is lost'
    printReport(given, report, `Saved ${describeKeys(report)} to ${file}. ${caveat}`)
    return isLost ? exitCodes.lost : 0
  } finally {
    spool.close()
  }
}

function directoryOf({ dir }: Arguments, example: string): string {
  if (typeof dir === 'string' && dir !== '') return dir
  throw new UsageError(`missing --dir, as in: ${example} --dir ./data`)
}

function folderPrefix(path: string): string {
  return join(existsSync(path) ? realpathSync(path) : resolve(path), sep)
}

function readWithProgress(dir: string, listener: SalvageListener) {
  let shown = ''
  const onProgress = (stage: string, share: number) => {
    const line = `${stage}: ${percent(share, 0)}`
    if (line !== shown) showProgress(line)
    shown = line
  }
  return salvageDirectory(dir, { ...listener, onProgress }).finally(clearProgress)
}

function printReport(given: Arguments, report: DirectoryReport, conclusion: string): void {
  if (given['json'] === true) return printJson(report)
  const nodes = report.nodes.flatMap(({ node, objects, faults }) => [
    `node ${node}: ${faults.length === 0 ? 'intact' : 'corrupt'}, ${plural(objects, 'readable object')}`,
    ...faults.map(({ file, reason }) => `  ${file}: ${reason}`),
  ])
  const { losses, refusal } = report
  const saved = losses.filter(({ bucket }) => isBackedUp(bucket))
  print([
    ...nodes,
    ...saved.flatMap(describeLoss),
    ...(saved.length < losses.length ? ['locks and unfinished transactions may be lost'] : []),
    ...(refusal ? [`The directory does not open: ${refusal.message}`, `Remedy: ${refusal.remedy}`] : []),
    conclusion,
  ])
}

function describeLoss({ bucket, isTotal, ranges }: BucketLoss): string[] {
  if (isTotal) return [`bucket ${bucket}: any key may be missing or outdated, and deleted keys may be back`]
  const more = ranges.length - rangesShownMax
  return [
    `bucket ${bucket}: in ${plural(ranges.length, 'range')}, keys may be missing or outdated, and deleted keys may be back`,
    ...ranges
      .slice(0, rangesShownMax)
      .map((range) => `  partition ${range.partition}: ${describeRange(range)}`),
    ...(more > 0 ? [`  and ${more} more; --json lists them all`] : []),
  ]
}

function describeRange({ from, to }: KeyRange): string {
  if (from === null) return to === null ? 'all keys' : `up to ${JSON.stringify(to)}`
  return `from ${JSON.stringify(from)} ${to === null ? 'on' : `to ${JSON.stringify(to)}`}`
}

export const check = { run: runCheck, help: checkHelp }
export const salvage = { run: runSalvage, help: salvageHelp }
