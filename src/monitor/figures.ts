// The figures of each cache, bucket and node: the one list behind the tables of the dashboard and of
// `ringspun top` (cluster-tables.ts), and behind their Prometheus metrics (cluster-metrics.ts).
//
// Invariant: a cell is computed only from the figures that its column lists, and all of those are exported.

import type { NodeStatus } from '../client/api/reports.js'
import { sliceReasons } from '../runtime/background/admission.js'
import type { CounterName } from '../runtime/shared/counters.js'
import { bytes, count, duration, percent } from './format-number.js'
import { conflictsOf, fieldOf, type GroupReading, getsOf, type Reading, sliceReason, sum } from './reading.js'
import type { Usage } from './usage.js'

/** One number about a cache, bucket or node. Figures with the same metric differ in their label. */
export interface Figure<Subject> {
  readonly metric: string
  readonly help: string
  readonly label?: readonly [name: string, value: string]
  /** True if the value is the same for all subjects, so that the metric has one sample. */
  readonly isShared?: boolean
  /** Returns undefined if the value is unknown, or does not apply to the subject. */
  readonly of: (subject: Subject, reading: Reading) => number | undefined
}

export interface Column<Subject> {
  /** A column without a title is exported, but not shown. */
  readonly title?: string
  /** The column is shown only if the application uses this feature. */
  readonly needs?: keyof Usage['has']
  readonly figures: readonly Figure<Subject>[]
  /** True if the cell gets each figure's increase per second instead of its value. */
  readonly isRate?: boolean
  readonly cell?: (values: readonly (number | undefined)[]) => string
}

type Values = Parameters<NonNullable<Column<never>['cell']>>[0]
type Field = Parameters<typeof fieldOf>[1]

const totalOf = (values: Values): number => sum(values.map((value) => value ?? 0))
const totalCell = (values: Values): string => (values.includes(undefined) ? '–' : count(totalOf(values)))

/** Shows the share of the first `parts` values in all values. */
function shareCell(parts: number): (values: Values) => string {
  return (values) =>
    totalOf(values) === 0 ? '–' : percent(totalOf(values.slice(0, parts)) / totalOf(values))
}

function total<S>(title: string, ...figures: Figure<S>[]): Column<S> {
  return { title, figures, cell: totalCell }
}

function rate<S>(title: string, ...figures: Figure<S>[]): Column<S> {
  return { title: `${title} per second`, figures, isRate: true, cell: totalCell }
}

function figure<S>(metric: string, help: string, of: Figure<S>['of']): Figure<S> {
  return { metric, help, of }
}

const field = (name: Field) => (group: GroupReading) => fieldOf(group, name)

/** Returns a function that defines the figures of one metric, for each value of its label. */
function family<S>(metric: string, help: string, label: string) {
  return (value: string, of: Figure<S>['of']): Figure<S> => ({ metric, help, label: [label, value], of })
}

function sharedFigure(metric: string, help: string, counter: CounterName): Figure<GroupReading> {
  const of = (_: unknown, { status, counters }: Reading) =>
    sum(status.nodes.map(({ node }) => counters.get(node, counter)))
  return { metric, help, isShared: true, of }
}

const sharedBytes = sharedFigure(
  'ringspun_shared_memory_bytes',
  'Memory used by all buckets and caches without a memory budget, with all replicas.',
  'sharedBytes',
)
const sharedEvictions = sharedFigure(
  'ringspun_shared_evictions_total',
  'Objects evicted from the memory of all buckets and caches without a memory budget.',
  'sharedEvictions',
)

function keysColumn(kind: 'bucket' | 'cache', title: 'keys' | 'entries'): Column<GroupReading> {
  return {
    title,
    figures: [
      figure(
        `ringspun_${kind}_${title}`,
        `Live ${title} of each ${kind}. It is absent while a node is away or behind, or the ring changes.`,
        ({ keys }) => keys?.keys,
      ),
      figure(
        `ringspun_${kind}_${title}_upper_bound`,
        `1 if the number of ${title} may include some that have expired while they were only on disk, otherwise 0.`,
        ({ keys }) => keys && Number(keys.isUpperBound),
      ),
    ],
    cell: ([keys, isUpperBound]) =>
      keys === undefined ? 'unknown' : `${isUpperBound ? 'at most ' : ''}${count(keys)}`,
  }
}

function memoryColumns(kind: 'bucket' | 'cache'): Column<GroupReading>[] {
  const ofBudget = (name: string, help: string, part: 'bytes' | 'most' | 'evictions') =>
    figure<GroupReading>(`ringspun_${kind}_${name}`, help, ({ memory }) => memory?.[part])
  return [
    {
      title: 'memory',
      figures: [
        ofBudget('memory_bytes', `Memory used by each ${kind} that has a memory budget.`, 'bytes'),
        ofBudget('memory_budget_bytes', `The memory budget of each ${kind} that has one.`, 'most'),
        sharedBytes,
      ],
      cell: ([used, most = 0, shared = 0]) =>
        used === undefined ? `${bytes(shared)} (shared)` : `${bytes(used)} of ${bytes(most)}`,
    },
    {
      title: 'evictions',
      figures: [
        ofBudget(
          'evictions_total',
          `Objects evicted from each ${kind} that has a memory budget.`,
          'evictions',
        ),
        sharedEvictions,
      ],
      cell: ([own, shared = 0]) => (own === undefined ? `${count(shared)} (shared)` : count(own)),
    },
  ]
}

const call = family<GroupReading>(
  'ringspun_cache_calls_total',
  'Cache calls by result: hit (a fresh value), stale (an expired value), miss, or joined (waited for a load that another call had started).',
  'answer',
)
const calls = [
  call('hit', field('hits')),
  call('stale', field('staleHits')),
  call('miss', field('misses')),
  call('joined', field('joined')),
]
const load = family<GroupReading>(
  'ringspun_cache_loads_total',
  'Completed loader calls, per cache.',
  'outcome',
)
const failedLoads = load('failed', field('loadFailures'))
const loads = [load('ok', (cache) => fieldOf(cache, 'loads') - fieldOf(cache, 'loadFailures')), failedLoads]

export const cacheColumns: readonly Column<GroupReading>[] = [
  { title: 'hits', figures: calls, cell: shareCell(2) },
  keysColumn('cache', 'entries'),
  rate('calls', ...calls),
  rate('loads', ...loads),
  {
    title: 'mean load time',
    figures: [
      figure(
        'ringspun_cache_load_seconds_total',
        'Total time spent in loaders, per cache.',
        (cache) => fieldOf(cache, 'loadMs') / 1000,
      ),
      ...loads,
    ],
    cell: ([seconds = 0, ...counts]) =>
      totalOf(counts) === 0 ? '–' : duration((1000 * seconds) / totalOf(counts)),
  },
  total('failed loads', failedLoads),
  total(
    'timed out',
    figure('ringspun_cache_load_timeouts_total', 'Loads that timed out, per cache.', field('loadTimeouts')),
  ),
  ...memoryColumns('cache'),
  {
    figures: [
      figure(
        'ringspun_cache_skipped_requests_total',
        'Cache reads and writes that were skipped because their node was not responding.',
        field('skippedRequests'),
      ),
    ],
  },
]

const operation = family<GroupReading>(
  'ringspun_bucket_operations_total',
  "Each bucket's successful gets and writes, the writes whose condition was unmet, and the calls that list or count its keys.",
  'operation',
)
const gets = operation('get', (bucket) => getsOf([bucket]))
const misses = figure(
  'ringspun_bucket_misses_total',
  'Gets that found no value, per bucket.',
  field('missing'),
)

export const bucketColumns: readonly Column<GroupReading>[] = [
  total(
    'replicas',
    figure('ringspun_bucket_replicas', 'The n of each bucket.', ({ replicas }) => replicas),
  ),
  keysColumn('bucket', 'keys'),
  {
    title: 'keys found',
    figures: [gets, misses],
    cell: ([all = 0, missing = 0]) => shareCell(1)([all - missing, missing]),
  },
  rate('gets', gets),
  rate('writes', operation('write', field('writes'))),
  rate('other requests', operation('unmet', field('unmet')), operation('list', field('listings'))),
  ...memoryColumns('bucket'),
  {
    ...total<GroupReading>(
      'gets with siblings',
      figure('ringspun_bucket_conflicts_total', 'Gets that found siblings, per bucket.', (bucket) =>
        conflictsOf([bucket]),
      ),
    ),
    needs: 'siblings',
  },
]

function nodeField(metric: string, help: string, name: keyof NodeStatus): Figure<NodeStatus> {
  return figure(metric, help, (node) => Number(node[name]))
}

const states: readonly NodeStatus['state'][] = [
  'up',
  'slow',
  'full',
  'starting',
  'down',
  'failed',
  'draining',
]
const state = family<NodeStatus>(
  'ringspun_node_state',
  'The state of each node: 1 for the current state, 0 for the others.',
  'state',
)
const reason = family<NodeStatus>(
  'ringspun_background_reason',
  'The reason for the background limit: 1 for the current reason, 0 for the others.',
  'reason',
)
const reasonTexts = {
  'no-requests': 'unthrottled',
  'requests-late': 'throttled: requests are slow',
  'requests-in-time': 'increasing: requests are fast',
  'no-tasks': 'idle',
} as const

export const nodeColumns: readonly Column<NodeStatus>[] = [
  {
    title: 'state',
    figures: [
      ...states.map((each) => state(each, (node) => Number(node.state === each))),
      nodeField(
        'ringspun_node_isolated',
        '1 while fault injection isolates the node, otherwise 0.',
        'isolated',
      ),
    ],
    cell: (values) =>
      values[0] === 1 && values.at(-1) === 1 ? 'isolated' : (states[values.indexOf(1)] ?? '–'),
  },
  rate(
    'replica writes',
    nodeField(
      'ringspun_node_copies_stored_total',
      'Replica writes that the node has stored.',
      'replications',
    ),
  ),
  total(
    'objects in memory',
    nodeField('ringspun_node_objects', 'Objects in the memory of the node.', 'objects'),
  ),
  {
    title: 'memory',
    figures: [nodeField('ringspun_node_memory_bytes', 'Bytes of objects in memory.', 'bufferBytes')],
    cell: (values) => bytes(totalOf(values)),
  },
  total(
    'evictions',
    nodeField('ringspun_node_evictions_total', 'Objects evicted from memory to make room.', 'evictions'),
  ),
  {
    ...total(
      'hints',
      nodeField('ringspun_hints', 'Hints that the node currently stores for unreachable nodes.', 'hints'),
    ),
    needs: 'buckets',
  },
  total(
    'restarts',
    figure('ringspun_node_restarts_total', 'Restarts of the node.', ({ generation }) =>
      Math.max(0, generation - 1),
    ),
  ),
  {
    title: 'background work',
    needs: 'buckets',
    figures: sliceReasons.map((each) =>
      reason(each, ({ node }, { counters }) => Number(sliceReason(counters, node) === each)),
    ),
    cell: (values) => reasonTexts[sliceReasons[values.indexOf(1)] ?? 'no-requests'],
  },
]
