// Managed buckets follow the cluster as it grows and shrinks, while clients write and nodes die.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { isTemporary } from '../../dist/base/errors.js'
import { restoreTo } from '../../dist/cli/recovery/restore.js'
import { backupOf } from '../../dist/client/operator/backup.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { writeAtomically } from '../../dist/storage/atomic-file.js'
import { readPacked, unpack } from '../fixtures/packed-directory.js'
import { openCluster, temporary, until } from '../runtime/threads/cluster-helpers.js'
import { openQueue, patient, pay, untilQuorums, wipe } from './internal-buckets.js'

const managed = ['ringspun.locks', 'bullmq']

/** Keeps writing and deleting keys. `check` verifies the last acknowledged change of each. */
function keepWriting(cluster: LocalCluster, prefix: string) {
  const bucket = cluster.bucket<number>('ringspun.locks')
  const expected = new Map<string, number | undefined>()
  let isStopped = false
  const writing = (async () => {
    for (let at = 0; !isStopped; at++) {
      const key = `${prefix} ${at % 500}`
      const value = at % 3 === 0 ? undefined : at
      try {
        if (expected.has(key)) expect((await bucket.get(key, patient)).value).toBe(expected.get(key))
        expected.delete(key)
        await (value === undefined ? bucket.delete(key, patient) : bucket.put(key, value, patient))
        expected.set(key, value)
      } catch (error) {
        if (!isTemporary(error)) throw error
      }
      await new Promise((resolve) => setTimeout(resolve, 2))
    }
  })()
  return {
    stop() {
      isStopped = true
      return writing
    },
    async check(now: LocalCluster) {
      const found = await now.bucket('ringspun.locks').getMany([...expected.keys()], patient)
      expect(found.map(({ value }) => value)).toEqual([...expected.values()])
    },
  }
}

test('locks and jobs gain replicas when nodes join, and survive when all but one leave', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir, nodes: 1, partitions: 8 })
  const queue = await openQueue(cluster)
  await queue.addBulk(Array.from({ length: 300 }, () => ({ name: 'job', data: {} })))
  const growing = keepWriting(cluster, 'growing')
  cluster.admin.plan({ join: 2 })
  await cluster.admin.commit()
  await until('the transition has begun', () => cluster.inspectBucket('bullmq').n === 3, 120_000)
  cluster.faults.kill(2)
  await untilQuorums(cluster, managed, 3, 2, 2)
  await growing.stop()
  await wipe(cluster, 1)
  await growing.check(cluster)
  expect(await queue.getWaitingCount()).toBe(300)

  const shrinking = keepWriting(cluster, 'shrinking')
  cluster.admin.plan({ leave: [1, 2] })
  await cluster.admin.commit()
  await until('one node is left', () => cluster.ring.nodes.length === 1, 120_000)
  await shrinking.stop()
  await queue.close()
  await cluster.close()
  const reopened = await openCluster({ dir, nodes: 1, partitions: 8 })
  for (const writer of [growing, shrinking]) await writer.check(reopened)
  expect(await (await openQueue(reopened)).getWaitingCount()).toBe(300)
}, 400_000)

test('a transition resumes after a crash before any key was copied', async () => {
  const dir = temporary()
  unpack(readPacked('inherited-defaults.json.gz'), dir)
  const file = join(dir, 'buckets.json')
  const stored = JSON.parse(readFileSync(file, 'utf8'))
  Object.assign(stored['@receipts'], { n: 3, r: 3, w: 2, dw: 2 })
  writeFileSync(file, JSON.stringify(stored))
  const cluster = await openCluster({ dir, partitions: 8, n: 1 })
  await untilQuorums(cluster, ['@commits', '@receipts', '@snapshots'], 3, 2, 2)
  await wipe(cluster, 3)
  expect(await pay(cluster, 30)).toBe(30)
}, 180_000)

test('a backup keeps transaction IDs and jobs but no locks, and fits a single node', async () => {
  const [file, dir] = [join(temporary(), 'shop.rsb'), temporary()]
  const source = await openCluster({ dir: temporary(), n: 1 })
  await (await openQueue(source)).add('job', {})
  await pay(source, 10)
  // One more payment commits after each frame.
  const frames = async function* () {
    let count = 10
    for await (const frame of backupOf(source)) {
      yield frame
      await pay(source, Math.min(++count, 20))
    }
  }
  await source.lock('backup', () => writeAtomically(file, frames()), { ...patient, ttl: 600_000 })
  await restoreTo(dir, file, { nodes: 1, log() {} })
  const restored = await openCluster({ dir, nodes: 1 })
  expect(await pay(restored, 20)).toBe(20)
  expect(await restored.lock('backup', () => 'free', { timeout: 0 })).toBe('free')
  expect(await (await openQueue(restored)).getWaitingCount()).toBe(1)
}, 180_000)
