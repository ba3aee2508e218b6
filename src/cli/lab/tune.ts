// `ringspun tune`: recommends n, r, w and dw for an application's targets, based on measurements on this
// machine. It measures its own cluster in a temporary directory, and touches no other data.

import { existsSync } from 'node:fs'
import { mkdtemp, stat, statfs } from 'node:fs/promises'
import { loadavg, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { nodesMin } from '../../client/arguments/default-sizes.js'
import type { Targets } from '../../lab/tune/choose.js'
import { brokenIn, tune as measure } from '../../lab/tune/tune.js'
import {
  type Arguments,
  choiceOption,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../terminal/arguments.js'
import { clearProgress, print, printJson, showProgress } from '../terminal/output.js'
import { onStopSignal } from '../terminal/signals.js'
import { exitInterrupted, removeScratch } from './scratch-directory.js'
import { nameOf, renderReport } from './tune-report.js'
import { joinValues, staleOption, timeOption } from './tune-targets.js'

const secondsDefault = 20
const extraSecondsMax = 60

const options: readonly Option[] = [
  { name: 'p99.9', value: 'TIME', help: 'target p99.9 latency of reads and of writes, such as 5ms' },
  {
    name: 'stale',
    value: 'SHARE@TIME',
    help: 'largest share of reads that may miss a write acknowledged TIME earlier, such as 0.1%@10ms',
  },
  {
    name: 'survive',
    value: 'F',
    help: 'reads and writes must stay available while F nodes are down',
    default: '1',
  },
  { name: 'nodes', value: 'K', help: 'nodes of the measured cluster', default: 'cores, 3 to 16' },
  {
    name: 'conflicts',
    value: 'MODE',
    help: 'conflict resolution: siblings or last-write-wins',
    default: 'last-write-wins',
  },
  {
    name: 'dir',
    value: 'DIR',
    help: 'measure the disk of this directory',
    default: 'the temporary directory',
  },
  {
    name: 'seconds',
    value: 'S',
    help: 'how long to measure after the warm-up, 1 to 600',
    default: `${secondsDefault}, and up to ${extraSecondsMax} more while undecided`,
  },
  { name: 'json', help: 'print JSON, with every setting' },
]

const help = `Usage: ringspun tune [--p99.9 TIME] [--stale SHARE@TIME] [--survive F] [OPTIONS]

Recommends n, r, w and dw. It measures a temporary cluster on this machine, predicts latency, staleness and
availability of every setting, and then measures stale reads for a few settings, with a warning where its forecast
missed. If too few requests were measured to tell whether a setting meets the targets, the result is marked as
undecided. The command creates a temporary directory in DIR and touches no other data.

Options:
${optionLines(options)}

Example:
  ringspun tune --p99.9 50ms --stale 0.1%@10ms --survive 1

Exit codes: 0 a setting meets the targets; 1 none does, or a read missed a write although r + w > n; 64 invalid options.`

function targetsOf(given: Arguments, nodes: number): Targets {
  const survive = integerOption(given, 'survive', 0, 63) ?? Math.min(1, nodes - 1)
  if (survive >= nodes)
    throw new UsageError(`--survive ${survive} needs more than ${survive} nodes, got --nodes ${nodes}`)
  return {
    p999Ms: given['p99.9'] === undefined ? undefined : timeOption('p99.9', String(given['p99.9'])),
    stale: given['stale'] === undefined ? undefined : staleOption(String(given['stale'])),
    survive,
  }
}

async function run(args: readonly string[]): Promise<number> {
  const given = readArguments(joinValues(args, ['p99.9', 'stale']), options)
  const nodes = integerOption(given, 'nodes', 1, 16) ?? nodesMin
  const targets = targetsOf(given, nodes)
  const conflicts = choiceOption(given, 'conflicts', ['siblings', 'last-write-wins'])
  const seconds = integerOption(given, 'seconds', 1, 600) ?? secondsDefault
  const parent = resolve(String(given['dir'] ?? tmpdir()))
  const dir = await makeDirectory(parent)
  const removeHandler = onStopSignal(() => exitInterrupted(dir))
  const [load] = loadavg()
  try {
    const settings = { dir: join(dir, 'data'), nodes, conflicts, wishes: targets, durationMs: seconds * 1000 }
    const report = await measure({
      ...settings,
      warmUpMsMax: settings.durationMs,
      extraMsMax: given['seconds'] === undefined ? extraSecondsMax * 1000 : 0,
      progress: (done) => showMeasuring(done, seconds),
      onUndecided: (setting, msLeft) =>
        showProgress(`measuring ${nameOf(setting)} for longer, at most ${Math.ceil(msLeft / 1000)} s left`),
    })
    clearProgress()
    const isInMemory = await isOnMemoryFileSystem(dir)
    if (given['json'] === true) printJson({ wishes: targets, isInMemory, ...report })
    else print(renderReport(report, targets, { dir: parent, isInMemory, load }))
    return report.choice.row === undefined || brokenIn(report.checks).length > 0 ? 1 : 0
  } finally {
    removeHandler()
    removeScratch(dir)
  }
}

/** Creates a temporary directory in `parent`, which must not be a cluster's data directory. */
async function makeDirectory(parent: string): Promise<string> {
  const found = await stat(parent).catch(() => undefined)
  if (found?.isDirectory() !== true)
    throw new UsageError(`--dir must be a directory that exists, got ${parent}`)
  if (existsSync(join(parent, 'ringspun.json')) || existsSync(join(parent, 'owner.json')))
    throw new UsageError(`${parent} holds the data of a cluster: pass its parent directory as --dir`)
  try {
    return await mkdtemp(join(parent, 'ringspun-tune-'))
  } catch (error) {
    throw new UsageError(`--dir must be a directory that can be written: ${(error as Error).message}`)
  }
}

/** The file system types of tmpfs and ramfs on Linux. */
const memoryFileSystems: readonly number[] = [0x01021994, 0x858458f6]

async function isOnMemoryFileSystem(dir: string): Promise<boolean> {
  const { type } = await statfs(dir)
  return process.platform === 'linux' && memoryFileSystems.includes(type)
}

/** A progress bar, which is shown only on a terminal. */
function showMeasuring(done: number, seconds: number): void {
  const bar = '#'.repeat(Math.round(30 * done)).padEnd(30, '.')
  showProgress(
    `[${bar}] ${done === 0 ? 'warming up' : `measuring, ${Math.ceil(seconds * (1 - done))} s left`}`,
  )
}

export const tune = { run, help }
