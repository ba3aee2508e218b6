// Declares and validates the options of `runLoad`, and fills in the defaults.

import { randomInt } from 'node:crypto'
import type { RecordableHistogram } from 'node:perf_hooks'
import { RingspunError } from '../../base/errors.js'
import type { BucketProperties } from '../../client/api/api.js'
import type { Shape } from '../../client/arguments/option-checks.js'
import {
  callable,
  checkFlag,
  checkOptions,
  integer,
  invalidOption,
  nonEmptyString,
  numberIn,
  oneOf,
  onUse,
  orNull,
  satisfying,
} from '../../client/arguments/option-checks.js'
import { isRedisUrl, parseRedisUrl } from '../../redis-client/address.js'
import { type Arrivals, checkArrivals } from './arrivals.js'
import { withBaseline } from './baseline.js'
import type { ClientSettings } from './client-settings.js'
import { isCustom } from './custom-workload.js'
import { eventTimesOf } from './event-phases.js'
import { type LoadEvent, parseEvent } from './events.js'
import { withTargetSettings } from './explicit-settings.js'
import { optionError } from './option-error.js'
import { plannedFaultsOf } from './outages.js'
import type { LoadReport, Row } from './report.js'
import { parseServiceLevel, type ServiceLevel } from './service-level.js'
import { prefixFor, type TargetInput, type TargetSettings } from './targets/connection.js'
import type { Workload, WorkloadKind } from './workload.js'
import { findYcsbFile, parseWorkload, type WorkloadSource, workloadDefault } from './workload-source.js'
import { commandsWorkload, parseTemplate } from './workloads/commands.js'

/** Receives one second's metrics, and the latencies of its successful operations in nanoseconds. */
export type OnRow = (row: Row, latencies: RecordableHistogram) => void

/** Options for `runLoad`. */
export interface LoadOptions {
  /**
   * What to put under load: an open cluster, the options for a temporary cluster, or a URL. `'cluster:'`
   * opens a cluster with default options, `'cluster:?shared=true'` one in a holder process,
   * `'cache:?memory=64mb'` opens a shared cache, and `'empty:'` responds immediately, which measures the
   * generator's own overhead. Only a custom workload that uses no cluster can do without a target.
   */
  readonly target?: TargetInput
  /**
   * The name of a built-in workload (see `ringspun load --list`), or the path of a YCSB workload file or of a
   * module that exports `workload`, optionally with parameters: `'cart:robots=0.1'`. A workload object runs
   * in the calling thread, because functions cannot be sent to other threads.
   * @defaultValue 'ycsb-a'
   */
  readonly workload?: WorkloadSource
  /** The workload's parameters, as listed by `ringspun load --list`. */
  readonly parameters?: Readonly<Record<string, string | number>>
  /**
   * Redis command templates to send instead of a workload, each with an optional weight, such as
   * `['9 HGET __key__ name', 'HSET __key__ name __data__']`. Their replies are not verified.
   */
  readonly commands?: readonly string[]
  /**
   * Ends the run after this many measured operations, summed over all threads. The run fails earlier if an
   * outage of the target lasts 30 seconds.
   */
  readonly requests?: number
  /** Ends the run after one pass through the workload's trace. */
  readonly onePass?: boolean
  /**
   * How long to measure, in seconds: more than 0, and up to 86,400.
   * @defaultValue 10, or 86400 with `requests` or `onePass`
   */
  readonly seconds?: number
  /**
   * How long to run the workload itself before measuring, in seconds. This also fills a cache and advances a
   * trace, which the default warm-up does not, because it uses throwaway keys.
   * @defaultValue until the throughput is steady (at most 30) for ringspun and any target compared with it, 1
   * for other targets, and 0 with `requests` or `onePass`
   */
  readonly warmUpSeconds?: number
  /**
   * The random seed. The same seed produces the same operations in each thread, unless the workload depends
   * on responses (`cart`, `ycsb-d`) or on time.
   * @defaultValue 1
   */
  readonly seed?: number
  /**
   * The number of client threads, from 1 to 64, and at most 16 for a cluster.
   * @defaultValue 1
   */
  readonly threads?: number
  /**
   * Runs the clients in this many processes instead of in threads, from 1 to 64. It does not work with a
   * cluster in this process, and its verification needs Linux.
   */
  readonly processes?: number
  /**
   * The operations that each thread keeps in flight, from 1 to 65,536. With `arrivals`, this is an upper
   * limit: further operations are queued, and their latency includes the wait.
   * @defaultValue 64, or 4096 with `arrivals`
   */
  readonly inFlight?: number
  /**
   * The connections from each thread to each Redis server, from 1 to 256.
   * @defaultValue the URL's `connections`, or 1
   */
  readonly connections?: number
  /** The operations in flight per connection. It replaces `inFlight` with `connections` times this depth. */
  readonly pipeline?: number
  /**
   * The request schedule for an open loop: a rate per second at random intervals, or a string in the format
   * of `ringspun load --rate`. By default, each operation starts when another one completes.
   */
  readonly arrivals?: number | string | Arrivals
  /**
   * With `arrivals`, whether latency is measured from when an operation was due (`'due'`), or from when the
   * pacing thread released it (`'release'`). That thread never waits for responses, but wakes late on a busy
   * machine, so use `'release'` to compare targets there.
   * @defaultValue 'due'
   */
  readonly latenciesFrom?: 'due' | 'release'
  /**
   * The number of keys written before the run, from 1 to 100,000,000.
   * @defaultValue 10000
   */
  readonly keys?: number
  /** Names the keys with this prefix followed by `ringspun-load:`, instead of with a random prefix. */
  readonly prefix?: string
  /** Leaves the keys on the target after the run. It requires `prefix`. */
  readonly keep?: boolean
  /** Uses the keys that an earlier run kept under `prefix` instead of writing them, and keeps them again. */
  readonly reuse?: boolean
  /** Runs even if a server may evict its existing keys to make room. Such a run is refused otherwise. */
  readonly allowEvictions?: boolean
  /** Faults and membership changes during the run, such as `['10s kill node 2']` or `['10s kill holder']`. */
  readonly events?: readonly string[]
  /** Kills, stalls or replaces the holder even if other programs are using its directory. */
  readonly allowFaults?: boolean
  /**
   * Service levels, such as `['p99.9=20ms@5000rps', 'errors<=1%', 'hits>=90%', 'max=2s during kill holder']`.
   * Those that are missed appear in the report's `problems`.
   */
  readonly sla?: readonly string[]
  /** The report of an earlier run, to which a service level such as `'p99<=1.2x'` refers. */
  readonly compare?: LoadReport
  /** Bucket properties for a cluster target. They override those of the workload. */
  readonly bucket?: Partial<BucketProperties>
  /**
   * Whether to check reads. Without verification, the generator needs less CPU time, and no run passes.
   * @defaultValue true
   */
  readonly verify?: boolean
  /** The path of a file for each second's latency histograms, in the HdrHistogram log format. */
  readonly histogramLog?: string
  /** Called when the run starts writing the initial keys, measuring, and verifying. */
  readonly onPhase?: (phase: Phase) => void
  /** Called once per second with that second's metrics. */
  readonly onRow?: OnRow
  /**
   * Called before any write if the run may fail or is allowed to evict, or if the keys of an earlier run were
   * deleted or are missing. The run waits for a returned promise.
   */
  readonly onWarning?: (warning: string) => unknown
  /** Stops the run early. The report is still returned. */
  readonly signal?: AbortSignal
}

export type Phase = 'write' | 'measure' | 'read-back'

const secondsMax = 86_400
const inFlightMax = 65_536

export const loadShape: Shape<LoadOptions> = {
  target: satisfying(
    'a cluster, its options, or a URL',
    (target) => typeof target === 'string' || (typeof target === 'object' && target !== null),
  ),
  workload: onUse,
  parameters: onUse,
  commands: satisfying(
    'an array of strings',
    (all) => Array.isArray(all) && all.every((each) => typeof each === 'string'),
  ),
  requests: integer(1, Number.MAX_SAFE_INTEGER),
  onePass: checkFlag,
  seconds: numberIn(0.01, secondsMax),
  warmUpSeconds: numberIn(0, 3600),
  seed: integer(0, 2 ** 32 - 1),
  threads: integer(1, 64),
  processes: integer(1, 64),
  inFlight: orNull(integer(1, inFlightMax)),
  connections: integer(1, 256),
  pipeline: integer(1, inFlightMax),
  arrivals: onUse,
  latenciesFrom: orNull(oneOf('due', 'release')),
  keys: integer(1, 100_000_000),
  events: onUse,
  sla: onUse,
  compare: satisfying('the report of a run', (report) => typeof Object(report).perSecond === 'number'),
  prefix: satisfying(
    'a string of 1 to 200 characters',
    (text) => typeof text === 'string' && /^\P{Cs}{1,200}$/u.test(text),
  ),
  keep: checkFlag,
  reuse: checkFlag,
  allowEvictions: checkFlag,
  allowFaults: checkFlag,
  bucket: onUse,
  verify: checkFlag,
  histogramLog: nonEmptyString('the path of a file'),
  onPhase: onUse,
  onRow: onUse,
  onWarning: callable(),
  signal: onUse,
}

/** Maps the option names that `ringspun load` and other load generators use to the names in `LoadOptions`. */
const otherNames: Readonly<Record<string, string>> = { rate: 'arrivals', duration: 'seconds' }

function checkOptionNames(options: object | undefined): void {
  for (const [other, name] of Object.entries(otherNames)) {
    if (!Object.hasOwn(options ?? {}, other)) continue
    const reason = `runLoad has no option "${other}": use ${name}`
    throw new RingspunError('option-unknown', reason, { option: other })
  }
  checkOptions(options as object, loadShape, 'runLoad')
}

function checkWorkload(
  workload: unknown,
  parameters: LoadOptions['parameters'] = {},
): Pick<RunSettings, 'workload'> & Pick<ClientSettings, 'parameters'> {
  if (typeof workload === 'string') {
    const parsed = parseWorkload(workload)
    return { workload: parsed.workload, parameters: { ...parsed.parameters, ...parameters } }
  }
  const { draw, make } = (workload ?? {}) as Partial<Workload & WorkloadKind>
  if (typeof draw === 'function' || typeof make === 'function' || isCustom(workload))
    return { workload: workload as Workload, parameters }
  throw invalidOption(
    'workload',
    'a name, the path of a module, or an object with operations, or with a draw or make function',
    workload,
  )
}

export interface RunSettings extends Required<Pick<LoadOptions, 'onPhase' | 'onRow' | 'onWarning'>> {
  readonly client: ClientSettings
  readonly target: TargetSettings
  readonly workload: WorkloadSource
  /** Set by the run once it has loaded a custom workload, whose checks replace the verification. */
  readonly custom?: { readonly runsChecks: boolean }
  /** Whether the run warms up on throwaway keys, instead of running its workload for `warmUpMs`. */
  readonly hasDefaultWarmUp: boolean
  readonly allowEvictions: boolean
  readonly events: readonly LoadEvent[]
  readonly sla: readonly ServiceLevel[]
}

/** Fills in the options that a YCSB workload file sets and the caller does not. */
function withFileDefaults(
  options: LoadOptions,
  path: string,
  parameters: ClientSettings['parameters'],
): LoadOptions {
  const file = findYcsbFile(path, parameters)
  if (file === undefined) return options
  const { recordcount, operationcount, maxexecutiontime, threadcount, target } = file.settings
  const hasEnd = options.seconds !== undefined || options.requests !== undefined
  const given = Object.entries(options).filter(([, value]) => value !== undefined)
  return {
    ...(recordcount > 0 && { keys: recordcount }),
    ...(operationcount > 0 && !hasEnd && { requests: operationcount }),
    ...(maxexecutiontime > 0 && !hasEnd && { seconds: maxexecutiontime }),
    ...(threadcount > 0 && {
      inFlight: Math.ceil(threadcount / (options.processes ?? options.threads ?? 1)),
    }),
    ...(target > 0 && { arrivals: `fixed:${target}` }),
    ...Object.fromEntries(given),
  }
}

function targetSettingsOf({ target, prefix, connections, pipeline, inFlight }: LoadOptions): TargetSettings {
  if (pipeline !== undefined && typeof inFlight === 'number')
    throw optionError(
      'pipeline',
      'the pipeline depth determines the operations in flight: set only one of them',
    )
  const server = typeof target === 'string' && isRedisUrl(target) ? parseRedisUrl(target) : undefined
  return { prefix: prefixFor(prefix), connections: server && (connections ?? server.connections), pipeline }
}

/** `connections` also counts for a target that has none, so that compared targets get the same load. */
function inFlightOf(options: LoadOptions, target: TargetSettings): number {
  const { pipeline, inFlight, arrivals, connections = target.connections ?? 1 } = options
  return pipeline === undefined ? (inFlight ?? (arrivals === undefined ? 64 : 4096)) : connections * pipeline
}

function checkCombination(client: ClientSettings, workload: RunSettings['workload']): void {
  if (client.keep && !client.hasOwnPrefix)
    throw optionError('prefix', 'keep and reuse need a prefix, by which a later run finds the keys')
  if (client.inFlight > inFlightMax)
    throw optionError('pipeline', `connections times pipeline must be at most ${inFlightMax}`)
  if (client.templates.length > 0 && workload !== commandsWorkload.name)
    throw optionError(
      'commands',
      'commands replace the workload: omit it, or set parameters as in commands:size=64',
    )
  if (client.templates.length === 0 && workload === commandsWorkload.name)
    throw optionError('commands', "the workload commands needs templates, such as --command 'GET __key__'")
  if (client.isOnePass && client.warmUpMs > 0)
    throw optionError(
      'warmUpSeconds',
      'one pass through a trace has no warm-up, which would use up part of the trace',
    )
  if (!client.hasDuration && typeof client.arrivals?.rate === 'object')
    throw optionError('seconds', 'a rate that changes during the run needs a duration: set seconds')
}

export function checkLoadOptions(given: LoadOptions): RunSettings {
  checkOptionNames(given)
  if (given.processes !== undefined && given.threads !== undefined)
    throw optionError('processes', 'each client process has one thread: set either processes or threads')
  const templates = (given.commands ?? []).map(parseTemplate)
  const preset = templates.length > 0 ? commandsWorkload.name : workloadDefault
  const { workload, parameters } = checkWorkload(given.workload ?? preset, given.parameters)
  const options = typeof workload === 'string' ? withFileDefaults(given, workload, parameters) : given
  const { seed = 1, threads = 1, keys = 10_000, arrivals, requests, onePass = false } = options
  const isCounted = requests !== undefined || onePass
  const { seconds = isCounted ? secondsMax : 10, warmUpSeconds = 0 } = options
  const target = targetSettingsOf(given)
  const events = (options.events ?? []).map(parseEvent)
  const client: ClientSettings = {
    hasOwnPrefix: options.prefix !== undefined,
    keep: options.keep === true || options.reuse === true,
    reuse: options.reuse === true,
    firstMark: options.prefix === undefined ? 0 : randomInt(2 ** 31),
    templates,
    requests,
    isOnePass: onePass,
    hasDuration: !isCounted || options.seconds !== undefined,
    isVerified: options.verify !== false && templates.length === 0,
    logsHistograms: options.histogramLog !== undefined,
    durationMs: seconds * 1000,
    warmUpMs: warmUpSeconds * 1000,
    seed,
    clients: options.processes ?? threads,
    usesProcesses: options.processes !== undefined,
    inFlight: inFlightOf(options, target),
    arrivals: arrivals === undefined ? undefined : checkArrivals(arrivals),
    latenciesFrom: options.latenciesFrom ?? 'due',
    keys,
    ...withTargetSettings(given.target ?? 'empty:', workload, { parameters, bucket: options.bucket ?? {} }),
    plannedFaults: plannedFaultsOf(events),
    eventTimes: eventTimesOf(events),
  }
  checkCombination(client, workload)
  const { sla = [], onPhase = () => {}, onRow = () => {}, onWarning = () => {} } = options
  const late = events.find(({ atMs }) => atMs >= client.durationMs)
  if (late !== undefined) {
    throw optionError('events', `event ${JSON.stringify(late.text)}: the run ends after ${seconds} seconds`)
  }
  const levels = sla.map((text) => withBaseline(parseServiceLevel(text, events), options.compare))
  const hasDefaultWarmUp = !isCounted && options.warmUpSeconds === undefined
  const rules = { hasDefaultWarmUp, allowEvictions: options.allowEvictions === true, events, sla: levels }
  return { client, target, workload, ...rules, onPhase, onRow, onWarning }
}
