// The tables on a cluster's dashboard and in `ringspun top`, with the columns of figures.ts. Tables and
// columns that do not apply to the application are left out.

import type { NodeStatus } from '../client/api/reports.js'
import { shownState } from '../client/operator/shown-state.js'
import { bucketColumns, type Column, cacheColumns, nodeColumns } from './figures.js'
import type { GroupReading, Reading } from './reading.js'
import type { Table, TableRow } from './source.js'
import type { Usage } from './usage.js'

/** One sample of a cluster. The rates of a table cover the time between two of them. */
export interface Moment {
  readonly at: number
  readonly reading: Reading
  readonly usage: Usage
}

interface TableKind<Subject> extends Omit<Table, 'columns' | 'rows'> {
  /** The title of the first column, which has the names. */
  readonly subject: string
  readonly columns: readonly Column<Subject>[]
  readonly subjectsOf: (moment: Moment) => readonly Subject[]
  readonly nameOf: (subject: Subject) => string
  readonly marksOf?: (subject: Subject) => Omit<TableRow, 'cells'>
  readonly isPartial?: (subject: Subject) => boolean
}

const aboutSizes =
  'A shared figure is the total of all buckets and caches without a memory budget. Keys are not counted while a node is away or behind.'

const groups = {
  nameOf: ({ name }: GroupReading) => name || 'all others',
  isPartial: ({ isPartial }: GroupReading) => isPartial === true,
}

const caches: TableKind<GroupReading> = {
  ...groups,
  title: 'Caches',
  about: `All threads use the same cache. On a miss, only one of them calls the loader. ${aboutSizes}`,
  subject: 'cache',
  columns: cacheColumns,
  subjectsOf: ({ reading }) => reading.caches,
}

const buckets: TableKind<GroupReading> = {
  ...groups,
  title: 'Buckets',
  about: `A bucket is a named set of keys with its own settings. ${aboutSizes}`,
  subject: 'bucket',
  columns: bucketColumns,
  subjectsOf: ({ reading, usage }) => {
    const named = reading.buckets.filter(({ replicas }) => replicas !== undefined)
    const others = usage.buckets.find(({ name }) => name === '')
    if (others === undefined && usage.existing.length === named.length) return named
    return [...named, others ?? { kind: 'bucket', name: '', values: [] }]
  },
}

const nodes: TableKind<NodeStatus> = {
  title: 'Nodes',
  about: 'Each node stores a share of the data. When one fails, the others keep serving requests.',
  isOfNodes: true,
  subject: 'node',
  columns: nodeColumns,
  subjectsOf: ({ reading }) => reading.status.nodes,
  nameOf: ({ node }) => `Node ${node}`,
  marksOf: (node) => ({ node: node.node, isAlarming: shownState(node) !== 'up' }),
}

export function tablesOf(now: Moment, before: Moment): Table[] {
  const { has } = now.usage
  return [
    ...(has.caches ? [tableOf(caches, now, before)] : []),
    ...(has.buckets ? [tableOf(buckets, now, before)] : []),
    tableOf(nodes, now, before),
  ]
}

export function secondsBetween(now: Moment, before: Moment): number {
  return Math.max(0.001, (now.at - before.at) / 1000)
}

function tableOf<Subject>(kind: TableKind<Subject>, now: Moment, before: Moment): Table {
  const { subject: firstTitle, columns, subjectsOf, nameOf, marksOf, isPartial, ...heading } = kind
  const shown = columns.filter(({ title, needs }) => title !== undefined && (!needs || now.usage.has[needs]))
  const earlier = new Map(subjectsOf(before).map((subject) => [nameOf(subject), subject]))
  const cellOf = ({ figures, isRate, cell }: Column<Subject>, subject: Subject): string => {
    const last = earlier.get(nameOf(subject))
    const values = figures.map(({ of }) => {
      const value = of(subject, now.reading)
      if (!isRate || value === undefined) return value
      // A restarted node's counters start again at 0.
      const increase = Math.max(0, value - ((last && of(last, before.reading)) ?? 0))
      return increase / secondsBetween(now, before)
    })
    return `${isRate && isPartial?.(subject) ? 'at least ' : ''}${cell?.(values)}`
  }
  return {
    ...heading,
    columns: [firstTitle, ...shown.map(({ title }) => title as string)],
    rows: subjectsOf(now).map((subject) => ({
      ...marksOf?.(subject),
      cells: [nameOf(subject), ...shown.map((column) => cellOf(column, subject))],
    })),
  }
}
