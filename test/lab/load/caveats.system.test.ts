// Tests that a report states the circumstances that explain its result.

import { expect, test } from 'vitest'
import { blockThread } from '../../../dist/base/system/block-thread.js'
import { render } from '../../../dist/cli/lab/load-report.js'
import { persistenceOf, withComparisonWarnings } from '../../../dist/lab/load/comparison.js'
import { runByTurns, runLoad } from '../../../dist/lab/load/index.js'
import { startMock } from './mock-server.js'

const put = { type: 'put', key: 'a', value: Buffer.from('x') }
const config = (logs: string, fsync: string) => ({ CONFIG: () => ['appendonly', logs, 'appendfsync', fsync] })

test('a comparison says which servers wait for an fsync, and passes if one denies CONFIG', async () => {
  const ringspun = {
    HELLO: () => ['server', 'ringspun'],
    'RS.BUCKET': () => 'conflicts last-write-wins n 3 r 2 w 2 dw 1 durability disk'.split(' '),
  }
  const denies = { CONFIG: () => new Error('NOPERM') }
  const all = [ringspun, config('yes', 'always'), config('yes', 'everysec'), config('no', 'always'), denies]
  const servers = await Promise.all(all.map((behavior) => startMock(behavior)))
  const reports = await runByTurns(
    servers.map(({ target }) => ({ target, workload: { draw: () => put }, requests: 1 })),
  )
  expect(
    reports.map(({ verdict, persistence, warnings }) => [
      verdict,
      persistence,
      /in durability/.test(warnings.join()),
    ]),
  ).toEqual([
    ['passed', 'fsync', false],
    ['passed', 'fsync', false],
    ['passed', 'background', true],
    ['passed', 'none', true],
    ['passed', 'unknown', true],
  ])
  expect(render(reports).join()).toMatch(/w 2 · dw 1 · durability disk,Durability: .*appendfsync everysec/)
  const buffered = { ...reports[0], bucket: { ...reports[0].bucket, dw: 0 } }
  expect(persistenceOf(buffered)).toBe('background')
  expect(withComparisonWarnings([reports[0], buffered])[1].warnings.join()).toContain('(3, 2, 2, 0) here')
})

test('a generator that does not run for over a second says so, even at the very end of the run', async () => {
  const draw = () => {
    blockThread(1_150)
    return put
  }
  const { warnings, outages } = await runLoad({ target: 'empty:', workload: { draw }, requests: 1 })
  expect(warnings.join()).toContain('the generator was suspended')
  expect(outages.totalMs).toBe(0)
})
