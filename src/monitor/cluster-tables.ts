// The tables on a cluster's dashboard and in `ringspun top`. Tables and columns that do not apply to the
// application are left out.

import { limits } from '../base/limits.js'
import type { NodeStatus } from '../client/api/reports.js'
import { cacheBucket } from '../client/arguments/keys.js'
import { shownState } from '../client/operator/shown-state.js'
import { readKeyCounts } from '../runtime/key-stats/key-counts.js'
import type { KeyCount } from '../runtime/key-stats/key-stats.js'
import type { CounterName } from '../runtime/shared/counters.js'
import { conflictsOf, getsOf } from './cluster-metrics.js'
import { bytes, count, duration, percent } from './format-number.js'
import {
  callsOf,
  fieldOf,
  type GroupReading,
  hitsOf,
  type Reading,
  sliceReason,
  sum,
  totalOf,
} from './reading.js'
import type { Table, TableRow } from './source.js'
import type { Usage } from './usage.js'

/** The counters of the previous sample, from which the rates are computed. */
export interface Before {
  readonly nodes: readonly NodeStatus[]
  readonly buckets: Usage['buckets']
  readonly caches: Reading['caches']
}

interface Sizes {
  keysOf(bucket: string): KeyCount | undefined
  /** The nodes keep one total for all buckets and caches without a memory budget. */
  readonly shared: { readonly bytes: number; readonly evictions: number }
}

const aboutShared = 'A shared figure is the total of all buckets and caches without a memory budget.'

export function tablesOf(reading: Reading, usage: Usage, before: Before, seconds: number): Table[] {
  const nodes = reading.status.nodes.map(({ node }) => node)
  const total = (name: CounterName) => sum(nodes.map((node) => reading.counters.get(node, name)))
  const sizes: Sizes = {
    keysOf: readKeyCounts(reading.counters, nodes),
    shared: { bytes: total('sharedBytes'), evictions: total('sharedEvictions') },
  }
  return [
    ...(usage.has.caches ? [cacheTable(reading.caches, sizes, before.caches, seconds)] : []),
    ...(usage.has.buckets ? [bucketTable(reading, sizes, usage, before.buckets, seconds)] : []),
    nodeTable(reading, usage, before, seconds),
  ]
}

/** A row whose cells are keyed by the titles of their columns. */
type KeyedRow = Omit<TableRow, 'cells'> & { readonly cells: Readonly<Record<string, string>> }

function contentsOf(rows: readonly KeyedRow[]): Pick<Table, 'columns' | 'rows'> {
  const columns = Object.keys(rows[0]?.cells ?? {})
  return { columns, rows: rows.map((row) => ({ ...row, cells: Object.values(row.cells) })) }
}

const reasons = {
  'no-requests': 'unthrottled',
  'requests-late': 'throttled: requests are slow',
  'requests-in-time': 'increasing: requests are fast',
  'no-tasks': 'idle',
} as const

function nodeTable({ status, counters }: Reading, { has }: Usage, before: Before, seconds: number): Table {
  const rows = status.nodes.map((node): KeyedRow => {
    const last = before.nodes.find((each) => each.node === node.node)
    const stored = Math.max(0, node.replications - (last?.replications ?? 0)) / seconds
    return {
      node: node.node,
      isAlarming: shownState(node) !== 'up',
      cells: {
        node: `Node ${node.node}`,
        state: shownState(node),
        'replica writes per second': count(stored),
        'objects in memory': count(node.objects),
        memory: bytes(node.bufferBytes),
        evictions: count(node.evictions),
        ...(has.buckets && { hints: count(node.hints) }),
        restarts: count(Math.max(0, node.generation - 1)),
        ...(has.buckets && { 'background work': reasons[sliceReason(counters, node.node)] }),
      },
    }
  })
  return {
    title: 'Nodes',
    about: 'Each node stores a share of the data. When one fails, the others keep serving requests.',
    isOfNodes: true,
    ...contentsOf(rows),
  }
}

function keysCell(found: KeyCount | undefined): string {
  return found === undefined ? '–' : `${found.isUpperBound ? 'at most ' : ''}${count(found.keys)}`
}

function memoryCells(memory: GroupReading['memory'], { shared }: Sizes): KeyedRow['cells'] {
  return memory === undefined
    ? { memory: `${bytes(shared.bytes)} (shared)`, evictions: `${count(shared.evictions)} (shared)` }
    : { memory: `${bytes(memory.bytes)} of ${bytes(memory.most)}`, evictions: count(memory.evictions) }
}

function bucketTable(
  reading: Reading,
  sizes: Sizes,
  usage: Usage,
  before: Usage['buckets'],
  seconds: number,
): Table {
  const { buckets, replicas, has } = usage
  const named = [...replicas.keys()].slice(0, limits.bucketsNamedMax)
  const hasOthers = replicas.size > named.length || buckets.some(({ name }) => name === '')
  const rows = [...named, ...(hasOthers ? [''] : [])].map((row): KeyedRow => {
    const isInRow = ({ name }: GroupReading) => (row === '' ? !named.includes(name) : name === row)
    const [now, last] = [buckets.filter(isInRow), before.filter(isInRow)]
    const gets = getsOf(now)
    return {
      cells: {
        bucket: row === '' ? 'all others' : row,
        replicas: String(replicas.get(row) ?? '–'),
        'keys found': gets === 0 ? '–' : percent(1 - totalOf(now, 'missing') / gets, 1),
        'gets per second': count(Math.max(0, gets - getsOf(last)) / seconds),
        'writes per second': count(Math.max(0, totalOf(now, 'writes') - totalOf(last, 'writes')) / seconds),
        keys: keysCell(row === '' ? undefined : sizes.keysOf(row)),
        ...memoryCells(row === '' ? undefined : reading.memoryOf(row), sizes),
        ...(has.siblings && { 'gets with siblings': count(conflictsOf(now)) }),
      },
    }
  })
  return {
    title: 'Buckets',
    about: `A bucket is a named set of keys with its own settings. ${aboutShared}`,
    ...contentsOf(rows),
  }
}

function cacheTable(
  caches: Reading['caches'],
  sizes: Sizes,
  before: Reading['caches'],
  seconds: number,
): Table {
  const rows = caches.map((cache): KeyedRow => {
    const last = before.filter(({ name }) => name === cache.name)
    const calls = callsOf(cache)
    const loads = fieldOf(cache, 'loads')
    const stored = cache.name === '' ? undefined : sizes.keysOf(cacheBucket(cache.name))
    return {
      cells: {
        cache: cache.name === '' ? 'all others' : cache.name,
        hits: calls === 0 ? '–' : percent(hitsOf(cache) / calls, 1),
        'calls per second': count(Math.max(0, calls - sum(last.map(callsOf))) / seconds),
        'loads per second': count(Math.max(0, loads - totalOf(last, 'loads')) / seconds),
        'mean load time': loads === 0 ? '–' : duration(fieldOf(cache, 'loadMs') / loads),
        'failed loads': count(fieldOf(cache, 'loadFailures')),
        'timed out': count(fieldOf(cache, 'loadTimeouts')),
        entries: keysCell(stored),
        ...memoryCells(cache.memory, sizes),
      },
    }
  })
  return {
    title: 'Caches',
    about: `All threads use the same cache. On a miss, only one of them calls the loader. ${aboutShared}`,
    ...contentsOf(rows),
  }
}
