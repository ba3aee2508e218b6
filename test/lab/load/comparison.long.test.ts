// Tests the order in which compared runs are measured, and that each suffers its events in full.

import { expect, test } from 'vitest'
import { runByTurns } from '../../../dist/lab/load/index.js'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'

const small = { keys: 50, warmUpSeconds: 0, arrivals: 100 }

test('runs without events take turns, and each round starts with another run', async () => {
  const order: string[] = []
  await runByTurns(
    ['a', 'b'].map((name) => ({ ...small, target: 'empty:', seconds: 2, onRow: () => order.push(name) })),
  )
  expect(order).toEqual(['a', 'b', 'b', 'a'])
})

test('runs with events follow one another, each on a cluster that has recovered', async () => {
  const target = await openCluster({ nodes: 3, threads: 0, partitions: 8 })
  const log: string[] = []
  const reports = await runByTurns(
    [3, 2].map((w) => ({
      ...{ ...small, target, seconds: 2, bucket: { w } },
      events: ['0s kill node 2 for 10m', ...(w === 3 ? ['1s isolate node 2 for 100ms'] : [])],
      onPhase: (phase) => log.push(`${w} ${phase} ${target.status().nodes[1]?.state}`),
      onRow: () => log.push(`${w} second ${target.status().nodes[1]?.state}`),
    })),
  )
  expect(log.filter((line) => !line.includes('read-back'))).toEqual(
    [3, 2].flatMap((w) =>
      ['write up', 'measure up', 'second down', 'second down'].map((step) => `${w} ${step}`),
    ),
  )
  for (const { events } of reports) expect(events[0]?.lastedMs).toBeGreaterThan(1_000)
  expect(reports.map(({ check }) => check?.lost)).toEqual([0, 0])
  expect(reports[0]?.latenciesWithFailures?.put?.p50).toBe(Number.POSITIVE_INFINITY)
  expect(reports[1]?.latencies.put?.count).toBeGreaterThan(0)
})

test('a run warns if an earlier run has changed the membership of its cluster', async () => {
  const target = await openCluster({ nodes: 3, threads: 0, partitions: 8 })
  const run = { ...small, target, seconds: 0.2 }
  const reports = await runByTurns([{ ...run, events: ['0s join'] }, run])
  expect(reports.map(({ warnings }) => /had changed this cluster/.test(warnings.join()))).toEqual([
    false,
    true,
  ])
})
