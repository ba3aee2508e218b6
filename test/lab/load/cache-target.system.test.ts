// Runs the load generator against a real shared cache, from several processes.

import { existsSync } from 'node:fs'
import { expect, test } from 'vitest'
import { runByTurns, runLoad } from '../../../dist/lab/load/index.js'

test.runIf(process.platform === 'linux')(
  'client processes share one cache and one record of its values',
  async () => {
    const run = {
      target: 'cache:?memory=2mb&nodes=1&threads=0',
      workload: 'cache:keys=uniform,origin=1',
      keys: 10,
    }
    let dir = ''
    const [report] = await runByTurns(
      [{ ...run, processes: 2, requests: 200, inFlight: 2 }],
      async ([{ address }]) => {
        dir = address.dir
      },
    )
    expect(report).toMatchObject({
      verdict: 'passed',
      operations: 200,
      originLoads: 10,
      cache: { memory: 2 ** 21 },
    })
    expect(report.hitRatio).toBeGreaterThan(0.5)
    expect(report.processor.server).toBeGreaterThanOrEqual(0)
    expect(existsSync(dir)).toBe(false)
  },
)

test('a shared cache takes events, and the phases account for every operation', async () => {
  const [target, workload] = ['cache:?memory=2mb&nodes=2&threads=0', 'cache:origin=0,reads=0.8']
  const run = { target, workload, keys: 50, inFlight: 2, seconds: 2, warmUpSeconds: 0 }
  const { verdict, events, phases, operations } = await runLoad({ ...run, events: ['0s kill node 2'] })
  expect([verdict, events]).toMatchObject(['passed', [{ lastedMs: expect.any(Number), error: undefined }]])
  expect(phases[0]).toMatchObject({ type: 'event', events: ['0s kill node 2'] })
  expect(phases.reduce((sum, phase) => sum + phase.operations, 0)).toBe(operations)
})

test.each([
  [{ target: 'cache:?nodes=1&threads=0', events: ['1s kill node 2'] }, 'the cluster has the nodes 1'],
  [{ target: 'cache:?nodes=many', events: ['1s kill node 2'] }, 'nodes must be'],
  [{ target: 'cache:?n=3' }, 'but not "n"'],
  [{ target: 'cache:?memory=64' }, 'at least 1mb'],
  [{ target: 'cache:?nodes=many' }, 'nodes must be'],
  [{ target: 'cache:', processes: 2, threads: 2 }, 'either processes or threads'],
  [{ target: 'cluster:?nodes=1&threads=0', processes: 2 }, 'use --threads'],
])('a run with %j is refused', async (options, reason) => {
  await expect(runLoad(options)).rejects.toThrow(reason)
})
