// `ringspun load`: runs a workload against a cluster or a server, shows its progress, and prints a table of
// results. The exit code is 0 only if no acknowledged write is missing and all service levels are met.

import { writeFileSync } from 'node:fs'
import type { LoadOptions } from '../lab/load/options.js'
import type { LoadReport } from '../lab/load/report.js'
import {
  type Arguments,
  integerOption,
  listOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from './arguments.js'
import { type Http, httpOptions, readHttp } from './http.js'
import { LoadPage } from './load-page.js'
import { csvOf, LoadProgress, render } from './load-report.js'
import { print, printJson } from './output.js'

const options: readonly Option[] = [
  {
    name: 'target',
    value: 'URL',
    help: 'redis://HOST:PORT, cluster: or empty:; repeat it to alternate between targets',
    default: 'cluster:',
    isRepeatable: true,
  },
  {
    name: 'workload',
    value: 'NAME',
    help: 'workload name or module, optionally followed by :PARAMETER=VALUE,...',
    default: 'ycsb-a',
  },
  { name: 'list', help: 'list the workloads and their parameters' },
  { name: 'seconds', value: 'S', help: 'how long to measure each target', default: '10' },
  { name: 'warm-up', value: 'S', help: 'warm-up time before measuring starts', default: '1' },
  { name: 'threads', value: 'T', help: 'client threads', default: '1' },
  { name: 'in-flight', value: 'N', help: 'operations in flight per thread', default: '64' },
  { name: 'rate', value: 'R', help: 'operations per second, regardless of response times (open loop)' },
  { name: 'keys', value: 'K', help: 'keys that exist before the run', default: '10000' },
  { name: 'seed', value: 'N', help: 'the same seed gives the same random numbers', default: '1' },
  {
    name: 'event',
    value: 'TEXT',
    help: "a fault or membership change, such as '10s kill node 2'; repeatable",
    isRepeatable: true,
  },
  {
    name: 'sla',
    value: 'TEXT',
    help: 'exit with 1 unless this service level is met, such as p99.9=20ms@5000rps; repeatable',
    isRepeatable: true,
  },
  { name: 'scale', help: 'estimate the throughput on 4, 16 and 64 cores' },
  ...httpOptions,
  { name: 'csv', value: 'FILE', help: 'write one CSV row per second' },
  { name: 'json', help: 'print JSON, and no progress' },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun load [--target URL] [--workload NAME] [OPTIONS]

Measures throughput and latency, then checks that no acknowledged write is missing. A target is one of:
  cluster:                 a new cluster in this process; cluster:?nodes=4&dir=./data&w=3 sets options of Cluster.open
  redis://HOST:PORT        a server: ringspun serve, Redis, Valkey. The run uses only its own keys and deletes them afterwards
  rediss://default@HOST    a server with TLS (&ca=FILE names the CA), with the password in RINGSPUN_PASSWORD
  empty:                   responds immediately, to measure the generator itself

Options:
${optionLines(options)}

Rates: 5000 (at random intervals), fixed:5000, 1000..8000 (ramp), 1000,2000,4000 (steps), sine:1000..8000/60s
Events: kill, wipe, stall, isolate, heal, join, leave: '10s stall node 2 for 500ms'

Examples:
  ringspun load --seconds 30 --event '10s kill node 2'
  ringspun load --target redis://127.0.0.1:6379 --target redis://127.0.0.1:7379
  ringspun load --sla p99.9=20ms@5000rps

Exit codes: 0 when no acknowledged write is missing and every --sla is met; 1 otherwise; 64 invalid options; 69 no server.`

function secondsOption(given: Arguments, name: string, min: number): number | undefined {
  const text = given[name]
  if (text === undefined) return undefined
  const value = Number(text)
  if (typeof text === 'string' && /^\d+(\.\d+)?$/.test(text) && value >= min && value <= 86_400) return value
  throw new UsageError(`--${name} must be a number from ${min} to 86400, got ${String(text)}`)
}

/**
 * Returns the highest rate that any service level specifies, which is the default for --rate. Service levels
 * for a single operation type are ignored, because their rate is only a part of the total.
 */
function rateOfLevels(levels: readonly string[]): string | undefined {
  const rates = levels.map((level) => Number(/^[^:]*@([\d.]+)/.exec(level)?.[1] ?? 0))
  const most = Math.max(0, ...rates)
  return most === 0 ? undefined : String(most)
}

function loadOptions(given: Arguments): Omit<LoadOptions, 'target'> {
  const inFlight = integerOption(given, 'in-flight', 1, 65_536)
  const sla = listOption(given, 'sla')
  const arrivals = given['rate'] === undefined ? rateOfLevels(sla) : String(given['rate'])
  return {
    ...(given['workload'] !== undefined && { workload: String(given['workload']) }),
    seconds: secondsOption(given, 'seconds', 0.1) ?? 10,
    warmUpSeconds: secondsOption(given, 'warm-up', 0) ?? 1,
    seed: integerOption(given, 'seed', 0, 2 ** 32 - 1) ?? 1,
    threads: integerOption(given, 'threads', 1, 64) ?? 1,
    keys: integerOption(given, 'keys', 1, 100_000_000) ?? 10_000,
    events: listOption(given, 'event'),
    sla,
    ...(inFlight !== undefined && { inFlight }),
    ...(arrivals !== undefined && { arrivals }),
  }
}

async function run(args: readonly string[]): Promise<number> {
  const given = readArguments(args, options)
  if (given['list'] === true) return list()
  const targets = listOption(given, 'target')
  const common = loadOptions(given)
  const isJson = given['json'] === true
  const http = readHttp(given)
  if (given['scale'] === true) {
    if (http !== undefined) throw new UsageError('--http cannot be combined with --scale')
    const { showScale } = await import('./load-scale.js')
    return showScale(targets, common, isJson)
  }
  const csv = given['csv'] === undefined ? undefined : String(given['csv'])
  if (csv !== undefined) writeFileSync(csv, '')
  const reports = await measure(targets.length === 0 ? ['cluster:'] : targets, common, isJson, http)
  if (csv !== undefined) writeFileSync(csv, csvOf(reports))
  const holds = reports.every(({ problems }) => problems.length === 0)
  if (isJson) printJson({ holds, reports })
  else print(render(reports))
  return holds ? 0 : 1
}

/**
 * Runs the load. The first Ctrl+C stops the run and still produces a report. The second exits immediately.
 */
async function measure(
  targets: readonly string[],
  common: Omit<LoadOptions, 'target'>,
  isQuiet: boolean,
  http: Http | undefined,
): Promise<LoadReport[]> {
  const { runByTurns } = await import('../lab/load/load.js')
  const progress = new LoadProgress(targets, common.seconds ?? 0, isQuiet)
  const interruption = new AbortController()
  const interrupt = () => {
    if (interruption.signal.aborted) process.exit(130)
    progress.say('stopping early: verifying and deleting the written keys (press Ctrl+C again to leave them)')
    interruption.abort()
  }
  process.on('SIGINT', interrupt)
  process.on('SIGTERM', interrupt)
  const page = new LoadPage(http)
  try {
    return await runByTurns(
      targets.map((target, at) => ({
        ...common,
        target,
        signal: interruption.signal,
        onPhase: (phase) => progress.showPhase(at, phase, common.keys ?? 0),
        onRow: (row) => {
          progress.show(at, row)
          page.show(at, row)
        },
      })),
      (opened) => page.open(opened),
    )
  } finally {
    progress.end()
    await page.close()
    process.off('SIGINT', interrupt)
    process.off('SIGTERM', interrupt)
  }
}

async function list(): Promise<number> {
  const { workloads } = await import('../lab/load/workload-source.js')
  const lines = Object.entries(workloads).flatMap(([name, { about, parameters = {} }]) => [
    `${name.padEnd(12)}${about}`,
    ...Object.entries(parameters).map(([parameter, meaning]) => `${' '.repeat(14)}${parameter}: ${meaning}`),
  ])
  print(lines)
  return 0
}

export const load = { run, help }
