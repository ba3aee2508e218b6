// Counts, listings and numbered pages agree with `get`, even where the nodes' own summaries do not.

import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { quick, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const patient = { timeout: 60_000 }
const named = { ...patient, keyType: 'text' } as const
const latest = { conflicts: 'last-write-wins' } as const
const keys = Array.from({ length: 600 }, (_, at) => `k${1_000 + at}`)

async function open(dir: string, more: object = {}): Promise<Cluster> {
  const cluster = await Cluster.open({ ...quick, dir, partitions: 4, ...more })
  onTestFinished(() => cluster.close())
  return cluster
}

async function expectListed(cluster: Cluster, wanted: readonly string[]): Promise<void> {
  const bucket = cluster.bucket('b')
  const found = await bucket.getMany(keys, patient)
  expect(keys.filter((_, at) => found[at]?.values.length)).toEqual(wanted)
  const listed: string[] = []
  for await (const key of bucket.keys(named)) listed.push(key)
  expect(listed.sort()).toEqual(wanted)
  const entries: string[] = []
  for await (const { key } of bucket.entries(named)) entries.push(key)
  expect(entries.sort()).toEqual(wanted)
  for (const options of [{}, { prefix: 'k' }])
    expect(await bucket.count({ ...options, ...patient })).toBe(wanted.length)
}

async function expectRanged(cluster: Cluster, wanted: readonly string[]): Promise<void> {
  const bucket = cluster.bucket('b')
  expect(await bucket.count({ from: 'k', ...patient })).toBe(wanted.length)
  // Successive ranges start at different replicas.
  for (const offset of [1, 2, 3, 50, 51, 52]) {
    const { entries } = await bucket.range({ offset, limit: 2, ...named })
    expect(entries.map(({ key }) => key)).toEqual(wanted.slice(offset, offset + 2))
  }
}

test('keys whose latest sibling has expired are left out once the bucket is last-write-wins', async () => {
  const dir = temporary()
  const first = await open(dir)
  const bucket = first.bucket('b', { conflicts: 'siblings', w: 3 })
  await bucket.putMany(
    keys.map((key) => [key, 'older']),
    patient,
  )
  const expiresAt = Date.now() + 1_000
  await Promise.all(keys.slice(0, 100).map((key) => bucket.put(key, 'newer', { expiresAt, ...patient })))
  await until('the newer siblings expire', () => Date.now() > expiresAt)
  await expectListed(first, keys)
  await first.close()
  const second = await open(dir)
  await second.setBucket('b', latest)
  await expectListed(second, keys.slice(100))
  await expectRanged(second, keys.slice(100))
})

test('an offset skips no deleted key that a former replica still lists', async () => {
  const cluster = await open(temporary())
  const bucket = cluster.bucket('b', { ...latest, w: 3 })
  await bucket.putMany(
    keys.map((key) => [key, 1]),
    patient,
  )
  cluster.admin.plan({ join: 1 })
  await cluster.admin.commit()
  await until('the transfers end', () => !cluster.admin.transfers().isChanging)
  await expectRanged(cluster, keys)
  await bucket.deleteMany(keys.slice(0, 100), patient)
  await expectRanged(cluster, keys.slice(100))
})

test("reaped keys stay deleted after one node's folder is restored from an old copy", async () => {
  const [dir, copy] = [temporary(), temporary()]
  const folder = join(dir, 'node-2')
  const first = await open(dir)
  await first.bucket('b', { ...latest, w: 3 }).putMany(
    keys.map((key) => [key, 1]),
    patient,
  )
  await first.close()
  cpSync(folder, copy, { recursive: true })
  const second = await open(dir, { reapAfterMs: 1_000 })
  const stored = async () => (await second.verify({ deep: true, ...patient })).listed
  const before = await stored()
  await second.bucket('b').deleteMany(keys.slice(0, 100), patient)
  await expect.poll(stored, { timeout: 120_000, interval: 500 }).toBeLessThan(before)
  await second.close()
  rmSync(folder, { recursive: true })
  cpSync(copy, folder, { recursive: true })
  const third = await open(dir)
  await until('node 2 catches up', () => third.status().nodes.every(({ complete }) => complete))
  await expectListed(third, keys.slice(100))
})
