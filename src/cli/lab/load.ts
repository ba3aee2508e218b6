// `ringspun load`: runs a workload against a cluster or a server, shows its progress, and prints a table of
// results. The exit code gives the verdict.

import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { extname } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { version } from '../../base/version.js'
import { withComparisonWarnings } from '../../lab/load/comparison.js'
import type { LoadOptions } from '../../lab/load/options.js'
import type { LoadReport } from '../../lab/load/report.js'
import { warmUpSecondsMax } from '../../lab/load/warm-up.js'
import { type Http, httpOptions, readHttp } from '../serve/http.js'
import {
  type Arguments,
  integerOption,
  listOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../terminal/arguments.js'
import {
  afterOutput,
  canShowProgress,
  clearProgress,
  print,
  printError,
  printJson,
  reserveOutput,
  showProgress,
} from '../terminal/output.js'
import { onStopSignal } from '../terminal/signals.js'
import { conclusionsOf } from './load-conclusion.js'
import { LoadPage } from './load-page.js'
import { LoadProgress } from './load-progress.js'
import { csvOf, exitCodeOf, render, verdictOf } from './load-report.js'
import { checkWritable, describeMachine } from './report-file.js'

const options: readonly Option[] = [
  {
    name: 'target',
    value: 'URL',
    help: 'redis://HOST:PORT, cluster:, cache: or empty:; repeat it to compare targets',
    default: 'cluster:',
    isRepeatable: true,
  },
  {
    name: 'workload',
    value: 'NAME',
    help: 'workload name, YCSB file or module, optionally followed by :PARAMETER=VALUE,...',
    default: 'ycsb-a',
  },
  {
    name: 'command',
    value: 'TEXT',
    help: "a Redis command template with an optional weight, such as '9 GET __key__'; repeatable",
    isRepeatable: true,
  },
  { name: 'list', help: 'list the workloads and their parameters' },
  { name: 'seconds', value: 'S', help: 'how long to measure each target', default: '10' },
  { name: 'requests', value: 'N', help: 'end the run after N operations' },
  { name: 'one-pass', help: 'end the run after one pass through the trace' },
  {
    name: 'warm-up',
    value: 'S',
    help: `seconds of the workload before measuring (default: up to ${warmUpSecondsMax}, on throwaway keys)`,
  },
  { name: 'threads', value: 'T', help: 'client threads', default: '1' },
  { name: 'processes', value: 'P', help: 'client processes, instead of --threads' },
  { name: 'in-flight', value: 'N', help: 'operations in flight per thread', default: '64' },
  { name: 'connections', value: 'N', help: 'connections from each thread to each server', default: '1' },
  { name: 'pipeline', value: 'N', help: 'operations in flight per connection, instead of --in-flight' },
  { name: 'rate', value: 'R', help: 'operations per second, regardless of response times (open loop)' },
  { name: 'keys', value: 'K', help: 'keys that exist before the run', default: '10000' },
  {
    name: 'prefix',
    value: 'TEXT',
    help: 'start all keys with TEXT, followed by ringspun-load:',
    default: 'random',
  },
  { name: 'keep', help: 'leave the keys under --prefix on the target' },
  { name: 'reuse', help: 'use the keys that an earlier run kept under --prefix, and keep them' },
  { name: 'allow-evictions', help: 'run even if the server may evict its existing keys to make room' },
  { name: 'seed', value: 'N', help: 'the same seed gives the same random numbers', default: '1' },
  {
    name: 'event',
    value: 'TEXT',
    help: "a fault or membership change, such as '10s kill node 2'; repeatable",
    isRepeatable: true,
  },
  { name: 'allow-faults', help: 'inject the events even if other programs are using the shared directory' },
  {
    name: 'sla',
    value: 'TEXT',
    help: 'exit with 1 unless this service level is met, such as p99.9=20ms@5000rps; repeatable',
    isRepeatable: true,
  },
  { name: 'search', help: 'find the highest rate that meets every --sla' },
  { name: 'no-verify', help: 'do not check reads, which saves CPU time' },
  { name: 'scale', help: 'estimate the throughput on 4, 16 and 64 cores' },
  ...httpOptions,
  { name: 'csv', value: 'FILE', help: 'write one CSV row per second' },
  { name: 'html', value: 'FILE', help: 'write a self-contained report with charts' },
  {
    name: 'compare',
    value: 'FILE',
    help: 'compare with a run saved from --json, to which an --sla such as p99<=1.2x refers',
  },
  { name: 'hdr-log', value: 'FILE', help: 'write latency histograms in the HdrHistogram log format' },
  { name: 'json', help: 'print JSON, and no progress' },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun load [--target URL] [--workload NAME] [OPTIONS]

Measures throughput and latency, and checks every read against the acknowledged writes. A target is one of:
  cluster:                 a new cluster in this process; cluster:?nodes=4&dir=./load&w=3 sets options of Cluster.open
  cluster:?shared=true     a cluster in a holder process, for --processes; &dir=./data names its directory
  cache:?memory=64mb       a new shared cluster.cache with this budget; also takes nodes and threads
  redis://HOST:PORT        ringspun serve, Redis, Valkey or a Redis Cluster. The run uses its own keys and deletes them
  rediss://default@HOST    a server with TLS (&ca=FILE names the CA), with the password in RINGSPUN_PASSWORD
  unix:///PATH             a server on a Unix socket
  empty:                   responds immediately, to measure the generator itself

A module's own async functions can be the operations. They receive the target's cluster, or without --target, none:
  export const workload = { setup, operations: { visit: { weight: 9, run: async ({ cluster, random }) => {} } }, checks }

Options:
${optionLines(options)}

Rates: 5000 (at random intervals), fixed:5000, 1000..8000 (ramp), 1000,2000,4000 (steps), sine:1000..8000/60s
Events: kill, wipe, stall, isolate, heal, join, leave: '10s kill node 2 for 5s', '10s stall node 2 for 500ms'
Events of a shared cluster: '10s kill holder', '10s stall holder for 2s', '10s replace holder'
Service levels: p99.9=20ms@5000rps, get:p99=5ms, 'errors<=1%', 'hits>=90%', 'throughput>=5000'; for one phase,
  'max=2s during kill holder', 'p99=5ms before' or 'p99=5ms after'; relative to --compare, 'p99<=1.2x'
Placeholders in commands: __key__ (a key of the run), __data__ (a value), __rand_int__ (a number below --keys)
Times: latency counts from when an operation was due, and service time from when it was sent

Is the shared cache faster than your Redis, and by how much? This command warms up both, times single hits, misses
and writes, and ends with the ratios and whether they exceed the noise:
  ringspun load --target cache: --target redis://127.0.0.1:6379 \\
    --workload cache:origin=1,reads=0.95,deletes=0.1 --keys 1000 --in-flight 1 --warm-up 5

What happens to p99.9 if a node dies? This command ends with the latencies before, during and after the fault:
  ringspun load --rate 2000 --seconds 30 --event '10s kill node 2 for 5s'

Other examples:
  ringspun load --target redis://127.0.0.1:6379 --target redis://127.0.0.1:7379
  ringspun load --target 'cluster:?r=1&w=3' --target 'cluster:?r=2&w=2' --rate 500 --event '2s kill node 2 for 5s'
  ringspun load --sla p99.9=20ms@5000rps
  ringspun load --workload ycsb-a:reads=0.9,size=100..4000 --search --sla p99.9=20ms --html report.html

Exit codes: 0 passed; 1 failed; 2 not verified; 64 invalid options; 69 no server.`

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

type CommonOptions = Omit<LoadOptions, 'target'>

/** Omits the options that the user did not give, because their defaults depend on the others. */
function loadOptions(given: Arguments): CommonOptions {
  const sla = listOption(given, 'sla')
  const all: { readonly [Name in keyof CommonOptions]: CommonOptions[Name] | undefined } = {
    workload: given['workload']?.toString(),
    commands: listOption(given, 'command'),
    requests: integerOption(given, 'requests', 1, Number.MAX_SAFE_INTEGER),
    onePass: given['one-pass'] === true,
    seconds: secondsOption(given, 'seconds', 0.1),
    warmUpSeconds: secondsOption(given, 'warm-up', 0),
    seed: integerOption(given, 'seed', 0, 2 ** 32 - 1),
    threads: integerOption(given, 'threads', 1, 64),
    processes: integerOption(given, 'processes', 1, 64),
    inFlight: integerOption(given, 'in-flight', 1, 65_536),
    connections: integerOption(given, 'connections', 1, 256),
    pipeline: integerOption(given, 'pipeline', 1, 65_536),
    prefix: given['prefix']?.toString(),
    keep: given['keep'] === true,
    reuse: given['reuse'] === true,
    allowEvictions: given['allow-evictions'] === true,
    arrivals: given['rate']?.toString() ?? rateOfLevels(sla),
    keys: integerOption(given, 'keys', 1, 100_000_000),
    events: listOption(given, 'event'),
    allowFaults: given['allow-faults'] === true,
    sla,
    verify: given['no-verify'] !== true,
    histogramLog: given['hdr-log']?.toString(),
  }
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined))
}

const conflicts = {
  scale: ['http', 'search', 'html', 'hdr-log', 'one-pass', 'prefix', 'compare'],
  search: ['http'],
}

function checkConflicts(given: Arguments): void {
  for (const [name, others] of Object.entries(conflicts)) {
    const other = others.find((each) => given[name] !== undefined && given[each] !== undefined)
    if (other !== undefined) throw new UsageError(`--${other} cannot be combined with --${name}`)
  }
}

/** Other commands take these settings as options, but here each target has its own. */
function refuseClusterOptions(args: readonly string[]): void {
  const settings = args.flatMap((arg, at) => {
    const [, name, value = args[at + 1] ?? ''] = /^--(n|r|w|dw|nodes)(?:=(.*))?$/.exec(arg) ?? []
    return name === undefined ? [] : [[name, /^\d+$/.test(value) ? value : 'N']]
  })
  if (settings.length === 0) return
  const url = `cluster:?${settings.map((setting) => setting.join('=')).join('&')}`
  throw new UsageError(`there is no option --${settings[0]?.[0]}; set it in the target: --target '${url}'`)
}

async function run(args: readonly string[]): Promise<number> {
  refuseClusterOptions(args)
  const given = readArguments(args, options)
  if (given['list'] === true) return list()
  checkConflicts(given)
  const targets = listOption(given, 'target')
  const common = loadOptions(given)
  const isJson = given['json'] === true
  if (isJson) reserveOutput()
  const http = readHttp(given)
  if (given['scale'] === true) {
    const { showScale } = await import('./load-scale.js')
    const interruption = new AbortController()
    const removeHandler = onStopSignal(() => interruption.abort())
    return showScale(targets, { ...common, signal: interruption.signal }, isJson).finally(removeHandler)
  }
  const [csv, html, compare] = ['csv', 'html', 'compare'].map((name) => given[name]?.toString())
  for (const path of [csv, html]) if (path !== undefined) checkWritable(path)
  const earlier = compare === undefined ? [] : (await import('./load-html.js')).readReports(compare)
  const saved = (targets.length === 0 ? ['cluster:'] : targets).map(
    (name, at) =>
      earlier.find(({ target }) => target === `${name} (from ${compare})`) ?? earlier[at] ?? earlier[0],
  )
  const mode = { isQuiet: isJson, isSearch: given['search'] === true, http, saved }
  const reports = await measure(targets, common, mode)
  const exitCode = exitCodeOf(reports)
  if (isJson)
    printJson({
      holds: exitCode === 0,
      verdict: verdictOf(reports),
      reports,
      conclusions: conclusionsOf(reports),
    })
  else print(render(reports, saved))
  if (csv !== undefined) writeFileSync(csv, csvOf(reports))
  if (html !== undefined) {
    const { renderHtml } = await import('./load-html.js')
    const origin = `Written by ringspun ${version} on ${new Date().toUTCString()}. Generator: ${describeMachine()}.`
    const compared = withComparisonWarnings([...earlier, ...reports]).slice(earlier.length)
    writeFileSync(html, renderHtml([...earlier, ...compared], origin))
  }
  return exitCode
}

/** Gives each target after the first its own file: `run.hlog`, `run-2.hlog` and so on. */
function numbered(path: string, target: number): string {
  const extension = extname(path)
  return target === 0 ? path : `${path.slice(0, path.length - extension.length)}-${target + 1}${extension}`
}

const cancelSeconds = 5

/** On a terminal, the user gets time to cancel the run before it writes. */
async function warn(warning: string, signal: AbortSignal): Promise<void> {
  clearProgress()
  printError([`WARNING: ${warning}`])
  if (!canShowProgress()) return
  showProgress(`starting in ${cancelSeconds} seconds; press Ctrl+C to cancel`)
  await pause(cancelSeconds * 1000, undefined, { signal }).catch(() => {})
}

interface Mode {
  readonly isQuiet: boolean
  readonly isSearch: boolean
  readonly http: Http | undefined
  /** The earlier run with which each target is compared. */
  readonly saved: readonly (LoadReport | undefined)[]
}

/** Runs the load. The first Ctrl+C stops it and still produces a report. The second exits immediately. */
async function measure(
  given: readonly string[],
  common: CommonOptions,
  { isQuiet, isSearch, http, saved }: Mode,
): Promise<LoadReport[]> {
  const { runByTurns, searchRate } = await import('../../lab/load/index.js')
  const { checkLoadOptions } = await import('../../lab/load/options.js')
  const { isCustomSource } = await import('../../lab/load/workload-source.js')
  const { client, workload } = checkLoadOptions({ ...common, sla: [], target: given[0] ?? 'cluster:' })
  // Node.js would otherwise exit with 0, as if the run had passed.
  const stuck = once(process, 'beforeExit').then(() => {
    throw new UsageError(`cannot load the workload ${workload}: it awaits a promise that never settles`)
  })
  const isCustom = await Promise.race([isCustomSource(workload, client.parameters), stuck])
  const targets = given.length > 0 ? given : [isCustom ? 'empty:' : 'cluster:']
  const progress = new LoadProgress(targets, client, isQuiet, isCustom)
  const interruption = new AbortController()
  const removeHandler = onStopSignal(() => {
    const rest = client.keep
      ? 'the written keys'
      : 'and deleting the written keys (press Ctrl+C again to leave them)'
    progress.say(isCustom ? 'stopping early' : `stopping early: verifying ${rest}`)
    interruption.abort()
  })
  const page = new LoadPage(http)
  const runs = targets.map(
    (target, at): LoadOptions => ({
      ...common,
      ...(common.histogramLog && { histogramLog: numbered(common.histogramLog, at) }),
      ...(saved[at] && { compare: saved[at] }),
      target,
      signal: interruption.signal,
      onPhase: (phase) => progress.showPhase(at, phase),
      onWarning: (warning) => warn(warning, interruption.signal),
      onRow: (row) => {
        progress.show(at, row)
        page.show(at, row)
      },
    }),
  )
  try {
    if (!isSearch) return await runByTurns(runs, (opened) => page.open(opened))
    const reports: LoadReport[] = []
    for (const each of runs) reports.push(await searchRate(each))
    return withComparisonWarnings(reports)
  } finally {
    progress.end()
    await page.close()
    removeHandler()
  }
}

async function list(): Promise<number> {
  const { workloads } = await import('../../lab/load/workload-source.js')
  const { commandsWorkload } = await import('../../lab/load/workloads/commands.js')
  const all = { ...workloads, [commandsWorkload.name]: commandsWorkload }
  const lines = Object.entries(all).flatMap(([name, { about, parameters = {} }]) => [
    `${name.padEnd(12)}${about}`,
    ...Object.entries(parameters).map(([parameter, meaning]) => `${' '.repeat(14)}${parameter}: ${meaning}`),
  ])
  print(lines)
  return 0
}

/** A timer or a connection that the workload's module has left open would keep this process alive. */
function exitAfterOutput(): void {
  setTimeout(() => afterOutput(() => process.exit()), 1_000).unref()
}

export const load = { run: (args: readonly string[]) => run(args).finally(exitAfterOutput), help }
