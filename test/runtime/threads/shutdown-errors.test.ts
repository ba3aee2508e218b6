// Tests which store failures make a graceful shutdown fail.

import { expect, test } from 'vitest'
import { createCounters } from '../../../dist/runtime/shared/counters.js'
import { createStatusTable, StatusTable } from '../../../dist/runtime/shared/status-table.js'
import { CorruptionReports } from '../../../dist/runtime/threads/corrupt-store.js'
import { StoreCorruption } from '../../../dist/storage/store.js'

const corrupt = new StoreCorruption('a page is unreadable')

/** The first nodes of three fail with these errors. */
function shutDown(errors: readonly Error[], change: (status: StatusTable) => void = () => {}) {
  const status = new StatusTable(createStatusTable(), createCounters())
  const nodes = [1, 2, 3]
  for (const node of nodes) {
    status.setState(node, 'up')
    status.setComplete(node, true)
  }
  change(status)
  const logged: number[] = []
  const reports = new CorruptionReports(status, (node) => logged.push(node))
  return { thrown: reports.afterShutdown(new Map(errors.map((error, at) => [at + 1, error])), nodes), logged }
}

test('a corrupt store is only logged at a shutdown if the other nodes have its data', () => {
  expect(shutDown([corrupt])).toEqual({ thrown: [], logged: [1] })
})

test('a shutdown fails if data may be lost, or if the error is not corruption', () => {
  expect(shutDown([corrupt, corrupt]).thrown).toHaveLength(2)
  expect(shutDown([corrupt], (status) => status.setCounter(1, 'alone', 1)).thrown).toEqual([corrupt])
  expect(shutDown([corrupt], (status) => status.setComplete(2, false)).thrown).toEqual([corrupt])
  expect(shutDown([new Error('EIO')]).thrown).toHaveLength(1)
})
