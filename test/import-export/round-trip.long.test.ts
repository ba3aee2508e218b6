// Tests export and import against a real cluster. Every storable value survives, and a key is replaced
// atomically.

import fc from 'fast-check'
import { expect, onTestFinished, test } from 'vitest'
import { framesOf, linesOf } from '../../dist/cli/data/export.js'
import type { Bucket } from '../../dist/client/api/api.js'
import { backupOf } from '../../dist/client/operator/backup.js'
import { importLines, splitLines } from '../../dist/import-export/import-lines.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { all, openCluster, quick, temporary } from '../runtime/threads/cluster-helpers.js'
import { runs } from '../support/runs.js'
import { buildWithoutAntiEntropy } from '../support/without-anti-entropy.mjs'
import { propertyName, storableValue } from './helpers.js'

const lines = (...entries: readonly object[]) => entries.map((entry) => Buffer.from(JSON.stringify(entry)))

async function exported(cluster: LocalCluster, bucket: string, backup = backupOf): Promise<Buffer[]> {
  const chunks = await all(linesOf(framesOf(backup(cluster, bucket)), bucket, { keys: 0 }))
  return splitLines(Buffer.concat(chunks)).sort(Buffer.compare)
}

const timeout = 60_000

const stored = fc.oneof(
  fc.record({ siblings: fc.array(storableValue, { minLength: 1, maxLength: 3 }) }),
  fc.record({ counter: fc.maxSafeInteger() }),
  fc.record({ set: fc.array(fc.string({ unit: 'binary' }), { minLength: 1 }) }),
  fc.record({ map: fc.dictionary(propertyName, storableValue, { minKeys: 1, noNullPrototype: true }) }),
)
type Stored = typeof stored extends fc.Arbitrary<infer T> ? T : never

async function store(bucket: Bucket<unknown>, key: Buffer, what: Stored, expiresAt?: number): Promise<void> {
  if ('counter' in what) await bucket.counter(key).add(what.counter, { expiresAt, timeout })
  else if ('set' in what) for (const member of what.set) await bucket.set(key).add(member, { timeout })
  else if ('map' in what) await bucket.map(key).put(what.map, { timeout })
  else for (const value of what.siblings) await bucket.put(key, value, { expiresAt, timeout })
}

test('any storable value survives export and import, whatever its key held before', async () => {
  const dist = await buildWithoutAntiEntropy(temporary())
  const { Cluster } = await import(`${dist}/index.js`)
  const { importLines } = await import(`${dist}/import-export/import-lines.js`)
  const { backupOf } = await import(`${dist}/client/operator/backup.js`)
  const cluster: LocalCluster = await Cluster.open(quick)
  onTestFinished(() => cluster.close())
  const [from, to] = [cluster.bucket('from'), cluster.bucket('to')]
  const expiry = fc.option(fc.integer({ min: 4e12, max: 2e14 }), { nil: undefined })
  const cases = fc
    .sample(fc.tuple(stored, stored, expiry, fc.uint8Array()), { seed: 21, numRuns: runs(1_500) })
    .map(([now, before, expiresAt, bytes], at) => ({
      now,
      before,
      expiresAt,
      key: Buffer.concat([Buffer.from(`${at}:`), bytes]),
    }))
  for (let at = 0; at < cases.length; at += 100) {
    const some = cases.slice(at, at + 100)
    await Promise.all(some.map(({ key, now, expiresAt }) => store(from, key, now, expiresAt)))
    await Promise.all(some.map(({ key, before }) => store(to, key, before)))
  }
  const original = await exported(cluster, 'from', backupOf)
  const { length } = cases
  expect(await importLines(cluster, 'to', original)).toMatchObject({
    written: length,
    replaced: length,
    faults: [],
  })
  // A write is acknowledged before its third replica has it. No read has repaired anything yet.
  await expect.poll(() => cluster.verify()).toMatchObject({ equal: true })
  expect(cluster.status().nodes.map(({ compared }) => compared)).toEqual([0, 0, 0])
  for (const { key } of cases) {
    const [a, b] = await Promise.all([from.get(key), to.get(key)])
    expect([b.values, b.expiresAt]).toStrictEqual([a.values, a.expiresAt])
  }
  expect((await exported(cluster, 'to', backupOf)).map(String)).toEqual(original.map(String))
}, 300_000)

test.each([{ conflicts: 'siblings' }, { conflicts: 'last-write-wins' }, { exact: true }] as const)(
  'a reader sees only complete maps while imports replace them (%j)',
  async (properties) => {
    const cluster = await openCluster({ dir: temporary() })
    const bucket = cluster.bucket('b', properties)
    const mapOf = (n: number) => ({ name: `v${n}`, visits: { $counter: n }, tags: { $set: [`t${n}`] } })
    const replace = (n: number) =>
      importLines(cluster, 'b', lines({ key: 'k', type: 'map', value: mapOf(n) }))
    await replace(0)
    let isDone = false
    const imports = (async () => {
      for (let n = 1; n <= 40; n++) await replace(n)
    })().finally(() => {
      isDone = true
    })
    while (!isDone) {
      const map = (await bucket.get('k')).value as { readonly visits: number }
      expect(map).toEqual({ name: `v${map.visits}`, visits: map.visits, tags: [`t${map.visits}`] })
      await new Promise(setImmediate)
    }
    await imports
    await bucket.map('k').put({ more: true })
    expect((await bucket.get('k')).value).toEqual({ name: 'v40', visits: 40, tags: ['t40'], more: true })
  },
)

test('the largest set that a bucket accepts can be imported, and a larger one leaves the old value', async () => {
  const cluster = await openCluster({ valueBytesMax: 4096 })
  const set = cluster.bucket('from').set('k')
  const members: string[] = []
  while (await set.add(`m${members.length}`).then(Boolean, ({ code }) => code !== 'value-too-large'))
    members.push(`m${members.length}`)
  expect(await importLines(cluster, 'to', await exported(cluster, 'from'))).toMatchObject({ written: 1 })
  const larger = lines({ key: 'k', type: 'set', value: [...members, 'one more member', 'and another'] })
  expect((await importLines(cluster, 'to', larger)).faults).toEqual([
    { at: 0, reason: expect.stringMatching(/limit/) },
  ])
  expect((await cluster.bucket('to').set('k').all()).sort()).toEqual(members.sort())
})
