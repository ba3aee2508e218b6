// The default warm-up does not change what a run measures, on ringspun or on Redis.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { Client } from '../../../dist/lab/load/client.js'
import { type LoadOptions, runByTurns, runLoad } from '../../../dist/lab/load/index.js'
import { addMeasured, newMeasured } from '../../../dist/lab/load/measured.js'
import { checkLoadOptions } from '../../../dist/lab/load/options.js'
import { openTarget } from '../../../dist/lab/load/targets/open.js'
import { makeWorkload, workloads } from '../../../dist/lab/load/workload-source.js'
import { now } from '../../../dist/runtime/threads/clock.js'
import { hasRedis, startRedis } from '../../adapters/redis-servers.js'
import { temporary } from '../../cli/helpers.js'
import { startMock } from './mock-server.js'

let cluster: Awaited<ReturnType<typeof Cluster.open>>
beforeAll(async () => {
  cluster = await Cluster.open({ nodes: 3, threads: 0, partitions: 8, log: () => {} })
})
afterAll(() => cluster.close())

/**
 * Sends 150 operations, and counts their hits and bytes, and the keys that they leave. All operations are
 * overdue and are sent one at a time, so the counts do not depend on the speed of the machine.
 */
async function countsOf(options: LoadOptions, warmsUp: boolean) {
  const run = checkLoadOptions({ keys: 40, requests: 150, inFlight: 1, arrivals: 'fixed:1000', ...options })
  const target = await openTarget(options.target, run.target)
  const client = new Client({
    client: 0,
    settings: run.client,
    memory: undefined,
    makeWorkload: (made) => makeWorkload(run.workload, run.client.templates, made),
    connect: target.connect,
  })
  const { bucket } = await client.prepare()
  await client.preload()
  if (warmsUp) {
    await client.startWarmUp(run.workload as string)
    await client.run({ startAt: now() + 900, fromMs: -1_000, untilMs: -900, warmUpMs: 0 }, async () => {})
    await client.endWarmUp()
  }
  const sum = newMeasured()
  const part = { startAt: Math.floor(now()) - 5_000, fromMs: 0, untilMs: 600_000, warmUpMs: 0 }
  await client.run(part, async (_second, _ms, measured) => addMeasured(sum, measured))
  const connection = await target.connect(bucket)
  const keys = run.client.keep ? undefined : await connection.cleanUp(true)
  await Promise.all([connection.close(), client.close('none'), target.close()])
  expect(sum.errors).toEqual({})
  // Each store divides a scan into pages in its own way.
  return { ...sum.payloads, scan: sum.payloads.scan?.recordsRequested, versions: sum.versions, keys }
}

function fileOf(text: string): string {
  const path = join(temporary(), 'input')
  writeFileSync(path, text)
  return path
}

describe.skipIf(!hasRedis)(
  'after the warm-up, ringspun and Redis have the counts of a run without one',
  () => {
    const trace = Array.from({ length: 400 }, (_, at) => `key${Math.floor(Math.sqrt(at))}`).join('\n')
    const sources: Record<string, () => string> = {
      ...Object.fromEntries(Object.keys(workloads).map((name) => [name, () => name])),
      cache: () => 'cache:origin=0',
      'a trace': () => `cache:origin=0,trace=${fileOf(trace)}`,
      'a YCSB file': () => fileOf('insertproportion=1\nrequestdistribution=sequential'),
    }

    test.each(Object.entries(sources))('%s', async (_, source) => {
      const [redis, workload] = [`unix://${(await startRedis()).path}`, source()]
      const expected = await countsOf({ target: redis, workload }, false)
      expect(expected.keys).toBeGreaterThan(0)
      for (const target of [redis, cluster])
        expect(await countsOf({ target, workload }, true)).toEqual(expected)
    })
  },
)

test('the warm-up sends no command that names a key of the user', async () => {
  const commands = ['SET __key__ __data__', 'INCR mine', 'MSET __key__ 1 mine 2', 'RPOPLPUSH __key__ mine']
  const requestsOf = async (warmsUp: boolean) => {
    const { target, requests } = await startMock()
    const counts = await countsOf({ target, commands }, warmsUp)
    return { counts, named: requests.filter((words) => words.includes('mine')).length }
  }
  expect(await requestsOf(true)).toEqual(await requestsOf(false))
})

test('the warm-up leaves no key among kept keys, and writes nothing for a run that only reads', async () => {
  const { target, data, requests } = await startMock()
  const kept = { target, prefix: 'app:', workload: 'ycsb-c' }
  await countsOf({ ...kept, keep: true }, true)
  expect(data.size).toBe(40)
  requests.length = 0
  await countsOf({ ...kept, reuse: true }, true)
  await countsOf({ ...kept, reuse: true, workload: 'commands', commands: ['GET __key__'] }, true)
  expect(requests.filter(([name, key]) => name !== 'GET' && key?.includes('warm-up'))).toEqual([])
})

/** A workload that records when its operations were due. */
function recording(times: number[]): Omit<LoadOptions, 'target'> {
  const draw = ({ elapsedMs }: { elapsedMs: number }) => {
    times.push(elapsedMs)
    return { type: 'get', key: 'a' } as const
  }
  return { workload: { draw }, keys: 10, seconds: 1, arrivals: 'fixed:20' }
}

test('compared targets all warm up before any is measured, and before expiring keys are written', async () => {
  const times: number[] = []
  const seconds: number[] = []
  const common = { ...recording(times), onRow: ({ second }) => seconds.push(second) }
  let rowsBeforeLastKey = 0
  const initial = (index: number) => {
    rowsBeforeLastKey = seconds.length
    return { key: `key${index}`, value: Buffer.from('value') }
  }
  const expiring = { workload: { ...common.workload, initial }, keys: 100, bucket: { ttl: 5_000 } }
  const { target } = await startMock()
  const reports = await runByTurns([
    { ...common, ...expiring, target: cluster },
    { ...common, target },
  ])
  for (const { warmUpSeconds } of reports) expect(warmUpSeconds).toBeGreaterThanOrEqual(9)
  expect(seconds.lastIndexOf(-1)).toBeLessThan(seconds.indexOf(0))
  expect(rowsBeforeLastKey).toBeGreaterThan(0)
  expect(times.filter((ms) => ms < 0)).toEqual([])
}, 180_000)

test('an explicit warm-up runs the workload itself', async () => {
  const times: number[] = []
  await runLoad({ ...recording(times), target: 'empty:', warmUpSeconds: 0.5, requests: 1, seconds: 600 })
  expect(times[0]).toBeCloseTo(-450)
})
