// Runs the programs in examples/outgrow/ unmodified against real servers, and checks their output.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { hasNats, startNats } from '../adapters/nats-servers.js'
import { hasRedis, startRedisCluster } from '../adapters/redis-servers.js'
import { hasPostgres, startPostgres } from './postgres-server.js'

const patient = { timeout: 240_000 }

async function linesOf(name: string, ...addresses: readonly string[]): Promise<string[]> {
  const program = fileURLToPath(new URL(`../../examples/outgrow/${name}`, import.meta.url))
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...addresses], {
    timeout: 150_000,
  })
  return stdout.trim().split('\n')
}

it.skipIf(!hasRedis)('a cache on a Redis Cluster holds more than any host', patient, async () => {
  const [port] = await startRedisCluster()
  expect(await linesOf('redis-cluster.mjs', `redis://127.0.0.1:${port}`)).toEqual([
    'Oslo stores 8 MB of pages, although each host has only 2 MiB for them.',
    'Rome finds 400 of 400 pages.',
  ])
})

it.skipIf(!hasNats)('a tenant moves between two homes on one NATS cluster', patient, async () => {
  const { servers } = await startNats(3)
  expect(await linesOf('tenants.mjs', ...servers)).toEqual([
    'Bolt lives in the east. The west has 0 of its orders.',
    'Bolt moves to the west, and the east deletes 2 orders.',
    'The west has a lamp for bolt. The reservation still expires: true.',
    'The east still has a lamp for acme.',
  ])
})

it.skipIf(!hasNats || !hasPostgres)('two hosts cache the rows of PostgreSQL', patient, async () => {
  const { servers } = await startNats()
  expect(await linesOf('database.mjs', await startPostgres(), ...servers)).toEqual([
    '1000 reads on two hosts took 2 queries. The price is 10.',
    'Oslo changes the row, and Rome soon reads 12.',
  ])
})
