// Tests that every option in a target's URL takes effect with every workload.

import { expect, test } from 'vitest'
import { checkClusterOptions, defaultNames } from '../../../dist/client/arguments/options.js'
import { Client } from '../../../dist/lab/load/client.js'
import { checkLoadOptions } from '../../../dist/lab/load/options.js'
import { connectToCluster, parseClusterUrl } from '../../../dist/lab/load/targets/in-process.js'
import { makeWorkload, workloads } from '../../../dist/lab/load/workload-source.js'

/** Returns the properties of the bucket that a client creates, and the times to live of its operations. */
async function prepare(source: string, query: string) {
  const target = `cluster:?nodes=5&dir=unused&${query}`
  const { client: settings, workload } = checkLoadOptions({ target, workload: source, keys: 10 })
  const bucket = {}
  const cluster = {
    options: checkClusterOptions(parseClusterUrl(target)).defaults,
    setBucket: (_, properties) => Object.assign(bucket, { properties }),
    bucket: () => bucket,
  }
  const ttls = new Set<number>()
  const { properties } = await new Client({
    client: 0,
    settings,
    connect: (wanted) => connectToCluster(cluster, '', wanted, false),
    makeWorkload: async (run) => {
      const made = await makeWorkload(workload, [], run)
      for (let i = 0; i < 30; i++) ttls.add(made.draw({ elapsedMs: 0, durationMs: 1 }).ttl)
      return made
    },
  }).prepare()
  return { ...properties, ttls: [...ttls].filter((ttl) => ttl !== undefined) }
}

const values = {
  conflicts: ['siblings', 'last-write-wins'],
  n: [1, 5],
  r: [3],
  w: [1],
  dw: [0, 2],
  durability: ['memory', 'os'],
  clockEntries: [7],
  ttl: [0, 5_000],
}

test.each(Object.keys(workloads))(
  'every bucket property in a URL overrides the workload %s',
  async (workload) => {
    for (const name of defaultNames) {
      for (const value of values[name]) {
        const found = await prepare(workload, `${name}=${value}`)
        expect(found[name], name).toBe(value)
        expect(Math.max(found.r, found.w)).toBeLessThanOrEqual(found.n)
        if (name === 'ttl') expect(found.ttls.filter((ttl) => ttl !== value)).toEqual([])
        if (found.dw > 0) expect(found.durability).not.toBe('memory')
      }
    }
  },
)

test.each([
  ['cart', 'r=1', { conflicts: 'siblings' }],
  ['ycsb-a', 'r=1', { conflicts: 'last-write-wins' }],
  ['cache', 'r=1', { durability: 'memory' }],
  ['catalogue', 'n=5', { r: 1, w: 5 }],
  ['session', 'r=1', { ttls: [1_800_000] }],
])('the workload %s keeps its other defaults with %s', async (workload, query, expected) => {
  expect(await prepare(workload, query)).toMatchObject(expected)
})

test('the options for a new cluster are explicit too, but its memory is not a budget for the bucket', () => {
  expect(checkLoadOptions({ target: { w: 1, memory: 2 ** 26 } }).client.bucket).toEqual({ w: 1 })
})

test.each([
  [{ target: 'cluster:?ttl=5', workload: 'session:ttl=6' }, 'the workload has ttl=6'],
  [{ target: 'cluster:?w=1', bucket: { w: 2 } }, 'the bucket option has w=2'],
  [{ target: 'cluster:?r=1&r=2' }, 'sets r twice'],
  [{ target: 'cluster:?store=sqlite' }, 'add dir=PATH'],
])('%j is refused, because one setting would have no effect', (options, reason) => {
  expect(() => checkLoadOptions(options)).toThrow(reason)
})
