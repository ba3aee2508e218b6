// Cache workloads. The first is a cache in front of a slow origin: on a miss, the value is fetched from the
// origin and put into the cache. The requested keys come from a distribution or from a trace file.

import { limits } from '../../../base/limits.js'
import { seededRandom } from '../../../base/random.js'
import { type Draw, discrete, extremeValueAt, pareto, popularityDraw } from '../draws.js'
import { optionError } from '../option-error.js'
import { formatOf, formatParameters } from '../trace/parameters.js'
import type { TraceRequest } from '../trace/requests.js'
import { loadTrace, type Trace } from '../trace/trace.js'
import type { Moment, Operation, Workload, WorkloadSettings } from '../workload.js'
import { getsAndPuts, keyParameters, readShare, sizeDraw, sizes, typesOf, valueDraw } from './common.js'
import { cachedNames, keyNames } from './key-names.js'
import { decimal, integer, text, type ValuesOf, workloadKind } from './parameters.js'
import { Values } from './values.js'

const parameters = {
  reads: readShare(1, 'share of lookups, if there is no trace; the others are writes'),
  deletes: decimal(0, 0, 1, 'share of those writes that delete their key instead of putting a value'),
  origin: decimal(20, 0, 60_000, 'latency of the origin, in milliseconds'),
  ttl: integer(0, 0, limits.reapAfterMsMax, 'milliseconds after which a value expires; 0: never'),
  size: sizes('1000', 'value size in bytes, unless the trace specifies it'),
  ...keyParameters('scrambled-zipf', 'key distribution, if there is no trace'),
  trace: text('', 'the path of a file', 'a file of requests: one key per line, or a table'),
  ...formatParameters,
  requests: integer(2_000_000, 1, 50_000_000, 'maximum number of requests to read from the file'),
}

type CacheParameters = ValuesOf<typeof parameters>

export const cache = workloadKind(
  'cache',
  'a cache that fetches misses from a slow origin; keys come from a distribution or a trace file',
  parameters,
  (run, values) => {
    if (values.deletes > 0 && (values.reads === 1 || values.trace !== ''))
      throw optionError(
        'deletes',
        'deletes is a share of the generated writes: set reads below 1, and use no trace',
      )
    return values.trace === '' ? formulaCache(run, values) : traceCache(run, values)
  },
)

const bucket = { conflicts: 'last-write-wins', durability: 'memory' } as const

function formulaCache(run: WorkloadSettings, parameters: CacheParameters): Workload {
  const { random, keys } = run
  const { origin: originMs, reads, deletes, ttl, size, exponent } = parameters
  const nextValue = valueDraw(random, size)
  const nameOf = keyNames('page', keys)
  const page = popularityDraw(parameters.keys, random, keys, exponent, run)
  const expiry = ttl === 0 ? undefined : { ttl }
  return {
    marks: true,
    isCache: true,
    bucket,
    operationTypes: typesOf({ fill: reads, put: (1 - reads) * (1 - deletes), delete: (1 - reads) * deletes }),
    draw() {
      if (reads === 1 || random() < reads)
        return { type: 'fill', key: nameOf(page()), value: nextValue(), originMs, ...expiry }
      if (deletes > 0 && random() < deletes) return { type: 'delete', key: nameOf(page()) }
      return { type: 'put', key: nameOf(page()), value: nextValue(), ...expiry }
    },
  }
}

async function traceCache(run: WorkloadSettings, parameters: CacheParameters): Promise<Workload> {
  const { random, client, clients } = run
  const { origin: originMs, trace: file, requests: requestsMax } = parameters
  const trace = await loadTrace(file, {
    ...formatOf(parameters),
    requestsMax,
    client,
    clients,
  })
  const values = new Values(random)
  const drawSize = sizeDraw(random, parameters.size)
  const types = new Set<Operation['type']>()
  for (let at = 0; at < trace.length; at++) types.add(typeOf(trace.at(at)))
  let next = 0
  return {
    marks: true,
    isCache: true,
    bucket,
    length: trace.length,
    requestShare: run.requests === undefined ? undefined : trace.shareOf(run.requests),
    isOrdered: true,
    operationTypes: [...types],
    note: [...trace.notes, ...noteOnSizes(trace)].join('\n'),
    draw(): Operation {
      const request = trace.at(next)
      const { key, size = drawSize(), ttl = parameters.ttl } = request
      const type = typeOf(request)
      const expiry = ttl === 0 ? undefined : { ttl }
      next = next + 1 === trace.length ? 0 : next + 1
      if (type === 'delete' || type === 'get') return { type, key }
      const value = values.next(Math.min(size, limits.valueBytesMaxDefault))
      return type === 'put'
        ? { type: 'put', key, value, ...expiry }
        : { type: 'fill', key, value, originMs, ...expiry }
    },
  }
}

/** A read of size 0 records a miss, so there is no value with which to fill its key. */
function typeOf({ operation, size }: TraceRequest): TraceRequest['operation'] | 'fill' {
  return operation === 'get' && size !== 0 ? 'fill' : operation
}

function noteOnSizes(trace: Trace): string[] {
  let large = 0
  for (let i = 0; i < trace.length; i++) {
    if ((trace.at(i).size ?? 0) > limits.valueBytesMaxDefault) large++
  }
  return large === 0
    ? []
    : [`${large} values are larger than ${limits.valueBytesMaxDefault} bytes, and are truncated to that size`]
}

// Two Facebook caches, modeled on "Workload Analysis of a Large-Scale Key-Value Store" (Atikoglu et al.,
// SIGMETRICS 2012). ETC is general-purpose, and USR has tiny values of a single size. The paper gives no
// formula for key popularity, so a Zipf distribution is used.

interface Cache {
  readonly keySize: (index: number) => number
  readonly valueSize: Draw
}

const etcKeySizes = { location: 30.7984, scale: 8.20449, shape: 0.078688 }
const etcLargeValues = { location: 15, scale: 214.476, shape: 0.348238 }
/** The fraction of values with each size from 0 to 14 bytes. All other values are larger. */
const etcSmallValues = [
  0.00536, 0.00047, 0.1782, 0.09239, 0.00018, 0.0274, 0.00065, 0.00606, 0.00023, 0.00837, 0.00837, 0.08989,
  0.00092, 0.00326, 0.0198,
]
const etcValueBytesMax = 1_000_000

const facebookParameters = {
  reads: decimal(0.968, 0, 1, 'share of reads; the default is 30 per write'),
  hits: decimal(0.814, 0, 1, 'share of the reads whose key exists'),
  ...keyParameters('zipf'),
  size: sizes('', 'value size in bytes, instead of the published sizes'),
}

const usrParameters = {
  ...facebookParameters,
  reads: decimal(0.998, 0, 1, 'share of reads'),
  hits: decimal(0.982, 0, 1, facebookParameters.hits.about),
}

export const facebook = {
  etc: workloadKind(
    'etc',
    'a general-purpose Facebook cache: 30 reads per write, many tiny values',
    facebookParameters,
    (run, values) => make(run, values, etcCache(run)),
  ),
  usr: workloadKind(
    'usr',
    'a Facebook cache with 99.8 % reads and 2-byte values',
    usrParameters,
    (run, values) =>
      make(run, values, { keySize: (index) => (index % 2 === 0 ? 16 : 21), valueSize: () => 2 }),
  ),
}

function etcCache({ random }: WorkloadSettings): Cache {
  const small = discrete(random, [...etcSmallValues, 1 - etcSmallValues.reduce((sum, share) => sum + share)])
  const large = pareto(random, etcLargeValues)
  return {
    // The size is seeded by the index, so that all clients give a key the same size.
    keySize: (index) => Math.round(extremeValueAt(etcKeySizes, seededRandom(index)())),
    valueSize: () => {
      const size = small()
      return size < etcSmallValues.length ? size : Math.min(etcValueBytesMax, Math.floor(large()))
    },
  }
}

function make(
  run: WorkloadSettings,
  { reads, hits, keys: popularity, exponent, size }: ValuesOf<typeof facebookParameters>,
  { keySize, valueSize }: Cache,
): Workload {
  const { random, keys } = run
  const nextValue = valueDraw(random, size || valueSize)
  const popular = popularityDraw(popularity, random, keys, exponent, run)
  const nameOf = cachedNames(keys, (index) => `${index}:`.padEnd(keySize(index), 'k'))
  const missingNameOf = cachedNames(keys, (index) => `${index}-`.padEnd(keySize(index), 'k'))
  return {
    marks: true,
    isCache: true,
    bucket: { conflicts: 'last-write-wins', durability: 'memory' },
    operationTypes: typesOf({ get: reads, put: 1 - reads }),
    initial: (index) => ({ key: nameOf(index), value: nextValue() }),
    draw() {
      const index = popular()
      if (random() >= reads) return { type: 'put', key: nameOf(index), value: nextValue() }
      return { type: 'get', key: random() < hits ? nameOf(index) : missingNameOf(index) }
    },
  }
}

// One day in the life of a service, as in figure 6 of the Dynamo paper. The run's rate is the peak rate. At
// low load, few keys are popular, so some nodes get more work than others. At high load, more keys are
// popular and the nodes are balanced.
//
// A Zipf distribution over a fixed set of keys would not show this effect, because its most popular key gets
// the same share at any load.

const diurnalParameters = {
  trough: decimal(0.125, 0.001, 1, 'the lowest load, as a fraction of the peak'),
  requests: integer(8, 1, 1_000_000, 'requests per popular key in each simulated half hour'),
  ...keyParameters('uniform', 'distribution over the popular keys'),
  reads: readShare(0.95),
  writes: decimal(0.05, 0, 1, 'share of writes'),
  size: sizes('1000'),
}

/** The number of half hours in a day. */
const windows = 48

/** The load is a sine wave, with its trough at the start and end of the run and its peak in the middle. */
function loadAt({ elapsedMs, durationMs }: Moment, trough: number): number {
  const height = (1 - Math.cos((2 * Math.PI * elapsedMs) / durationMs)) / 2
  return trough + (1 - trough) * height
}

export const diurnal = workloadKind(
  'diurnal',
  'one day with a peak at noon (needs --rate): the number of popular keys grows with the load',
  diurnalParameters,
  (run, { trough, requests, keys: popularity, exponent, ...mix }) => {
    const { random, keys, clients } = run
    let window = -1
    let drawn = 0
    let drawPopular = popularityDraw(popularity, random, 1, exponent)
    let first = 0

    /** Starts a window with a new set of popular keys, sized in proportion to the previous window's load. */
    function beginWindow(next: number): void {
      window = next
      const popular = Math.min(keys, Math.max(1, Math.round((drawn * clients) / requests)))
      drawPopular = popularityDraw(popularity, random, popular, exponent)
      first = (next * 7919) % keys
      drawn = 0
    }

    const workload = getsAndPuts(run, 'key', mix, ({ elapsedMs, durationMs }) => {
      const now = Math.floor((elapsedMs * windows) / durationMs)
      if (now !== window) beginWindow(now)
      drawn++
      return (first + drawPopular()) % keys
    })
    return { ...workload, load: (moment) => loadAt(moment, trough) }
  },
)

// A storm on one hot key: for a while, a large share of all requests goes to that key.

const hotKeyParameters = {
  share: decimal(0.8, 0, 1, 'share of the requests for the hot key during the storm'),
  begin: decimal(0.33, 0, 1, 'start of the storm, as a fraction of the run'),
  end: decimal(0.67, 0, 1, 'end of the storm, as a fraction of the run'),
  ...keyParameters('uniform', 'distribution of the other requests'),
  reads: readShare(0.95),
  writes: decimal(0.05, 0, 1, 'share of writes'),
  size: sizes('1000'),
}

export const hotKey = workloadKind(
  'hot-key',
  'a storm on one key in the middle of the run; otherwise, keys are uniformly distributed',
  hotKeyParameters,
  (run, { share, begin, end, keys: popularity, exponent, ...mix }) => {
    const { random, keys } = run
    const any = popularityDraw(popularity, random, keys, exponent, run)
    return getsAndPuts(run, 'key', mix, ({ elapsedMs, durationMs }) => {
      const isStorm = elapsedMs >= begin * durationMs && elapsedMs < end * durationMs
      return isStorm && random() < share ? 0 : any()
    })
  },
)
