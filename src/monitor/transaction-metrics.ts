// The metrics of transactions, which are part of the table in cluster-metrics.ts.

import type { fieldsOf } from '../runtime/shared/counters.js'
import { single } from './metric.js'
import { type Reading, totalOf } from './reading.js'

type Field = (typeof fieldsOf.transaction)[number]

const outcomes = ['committed', 'read', 'replayed', 'refused', 'indeterminate'] as const

function countOf({ counters }: Reading, field: Field): number {
  return totalOf(counters.groups('transaction'), field)
}

function total(name: string, help: string, field: Field, scale = 1) {
  return single(name, help, (reading) => countOf(reading, field) * scale)
}

export const transactionMetrics = [
  {
    type: 'counter',
    name: 'ringspun_transactions_total',
    help: 'Completed transactions by outcome: committed, read (nothing to write), replayed (the id had committed before), refused (including exceptions of the function) or indeterminate.',
    labels: ['outcome'],
    read: (reading: Reading) =>
      outcomes.map((outcome) => ({ labels: { outcome }, value: countOf(reading, outcome) })),
  },
  total(
    'ringspun_transaction_seconds_total',
    'Total duration of completed transactions, including their waits and retries.',
    'ms',
    0.001,
  ),
  total(
    'ringspun_transaction_conflicts_total',
    'Attempts of transactions that were repeated because another writer had changed a key.',
    'conflicts',
  ),
  total(
    'ringspun_transaction_aborts_total',
    'Attempts of transactions that another client aborted, because their owner had died or held its locks for too long.',
    'abortedOthers',
  ),
] as const
