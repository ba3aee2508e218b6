// The process stops after nodes have left the ring, but before they have delivered their hints.

import { cpSync, existsSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { openCluster, quick, temporary, until } from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 200 }, (_, index) => `k${index}`)
const departed = ['node-2', 'node-3']

/**
 * Returns a cluster that nodes 2 and 3 have left, and a function that puts their folders back as a crash
 * would have left them. The hints in those folders are the only copies of node 1's keys.
 */
async function afterLeave(reapAfterMs?: number) {
  const [dir, saved] = [temporary(), temporary()]
  const warnings: string[] = []
  const log = (level: string, text: string) =>
    void (text.includes('hints could not') && warnings.push(`${level}: ${text}`))
  const options = { ...quick, n: 1, threads: 0, dir, timeout: 30_000, log, reapAfterMs }
  const cluster = await openCluster(options)
  const { admin, faults } = cluster
  await admin.pauseHints(1)
  faults.isolate(1)
  for (const name of ['kept', 'cleared']) await cluster.bucket(name).putMany(keys.map((key) => [key, 'v']))
  faults.heal()
  await admin.flush()
  for (const name of departed) cpSync(join(dir, name), join(saved, name), { recursive: true })
  await admin.dropHints(1)
  admin.plan({ leave: [2, 3] })
  await admin.commit()
  await until('the leave has ended', () => !admin.transfers().isChanging, 30_000)
  const lost = await missingFrom(cluster, 'kept')
  expect(lost.length).toBeGreaterThan(10)
  const restoreFolders = () => {
    for (const name of departed) {
      rmSync(join(dir, name), { recursive: true, force: true })
      cpSync(join(saved, name), join(dir, name), { recursive: true })
    }
  }
  const drained = () => departed.filter((name) => existsSync(join(dir, name, 'objects', 'DRAINED')))
  return { cluster, options, lost, warnings, restoreFolders, drained }
}

async function missingFrom(
  cluster: Awaited<ReturnType<typeof openCluster>>,
  bucket: string,
): Promise<string[]> {
  const found = await cluster.bucket(bucket).getMany(keys)
  return keys.filter((_, index) => found[index]?.values.length === 0)
}

test('the next open delivers the hints of departed nodes, without undoing a delete or a clear', async () => {
  const { cluster, options, lost, warnings, restoreFolders, drained } = await afterLeave()
  await cluster.bucket('cleared').clear()
  const deleted = keys.find((key) => !lost.includes(key)) as string
  await cluster.bucket('kept').delete(deleted)
  await cluster.close()
  restoreFolders()

  const next = await openCluster(options)
  await expect.poll(drained, { timeout: 30_000 }).toEqual(departed)
  expect(await missingFrom(next, 'kept')).toEqual([deleted])
  expect(await missingFrom(next, 'cleared')).toEqual(keys)
  expect(warnings).toEqual([])
  expect(next.admin.plan({ join: 1 }).changes).toMatchObject([{ node: 2 }])
})

test('hints that are older than a purged tombstone stay in their folders, which no join reuses', async () => {
  const { cluster, options, lost, warnings, restoreFolders, drained } = await afterLeave(1)
  await cluster.close()
  const purging = await openCluster(options)
  await purging.bucket('kept').put(lost[0] as string, 'newer')
  await purging.bucket('kept').delete(lost[0] as string)
  await until('the tombstone is purged', () => purging.machine.status.greatest('purgedUntil') > 0, 30_000)
  await purging.close()
  restoreFolders()

  const next = await openCluster(options)
  await expect.poll(() => warnings.length, { timeout: 30_000 }).toBeGreaterThan(0)
  const [, node] = /^warn: node (\d) has left/.exec(warnings[0] as string) as string[]
  expect(warnings[0]).toContain(`could bring back deleted keys. Keep ${join(options.dir, `node-${node}`)}`)
  expect(drained()).not.toContain(`node-${node}`)
  expect(await missingFrom(next, 'kept')).toEqual(lost)
  expect(next.admin.plan({ join: 2 }).changes).not.toContainEqual(
    expect.objectContaining({ node: Number(node) }),
  )
})
