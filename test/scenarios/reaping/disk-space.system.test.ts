// Disk space comes back on real stores, also if the program only ever runs for a moment.

import { randomBytes } from 'node:crypto'
import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster } from '../../../dist/owner/cluster/open-cluster.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'
import { conflicts, toAllReplicas } from '../../support/conflict-modes.js'
import { availableStores } from '../../support/stores.js'

const timeout = 60_000
const value = randomBytes(50_000)
const keys = Array.from({ length: 60 }, (_, at) => `key-${at}`)
const storedBytes = 3 * keys.length * value.length

function sizeOf(dir: string): number {
  const files = ['node-1', 'node-2', 'node-3'].flatMap((node) =>
    readdirSync(join(dir, node, 'objects')).map((name) => join(dir, node, 'objects', name)),
  )
  // RocksDB's info logs do not depend on the data.
  const data = files.filter((file) => /\.(sst|log|sqlite|sqlite-wal)$/.test(file))
  return data.reduce((sum, file) => sum + (statSync(file, { throwIfNoEntry: false })?.size ?? 0), 0)
}

describe.each(availableStores)('on %s', { timeout: 120_000 }, (store) => {
  const options = {
    store,
    nodes: 3,
    partitions: 8,
    threads: 0,
    ...toAllReplicas,
    reapAfterMs: 1,
    log: () => {},
  }

  async function open(dir: string, command?: object): Promise<LocalCluster> {
    const cluster = await openCluster(
      { ...options, dir, conflicts, cleanupMs: 7_500 },
      undefined,
      undefined,
      command,
    )
    onTestFinished(() => cluster.close())
    return cluster
  }

  async function fill(dir: string, expiry = {}): Promise<LocalCluster> {
    const cluster = await open(dir)
    await cluster.bucket('files').putMany(
      keys.map((key) => [key, value]),
      { timeout, ...expiry },
    )
    await cluster.bucket('other').put('kept', 'value', { timeout })
    await cluster.admin.flush()
    return cluster
  }

  /** The work of one shutdown is bounded by time, so a slow machine may need several. */
  async function expectSpaceBack(dir: string): Promise<void> {
    for (let run = 0; run < 2 && sizeOf(dir) >= storedBytes / 3; run++) await (await open(dir)).close()
    expect(sizeOf(dir)).toBeLessThan(storedBytes / 3)
    const cluster = await open(dir)
    expect(await cluster.bucket('files').count({ timeout })).toBe(0)
    expect(await cluster.bucket('other').has('kept', { timeout })).toBe(true)
  }

  it.each<[string, (cluster: LocalCluster) => Promise<unknown>]>([
    ['clear', (cluster) => cluster.bucket('files').clear()],
    ['dropBucket', (cluster) => cluster.admin.dropBucket('files')],
    ['deleteMany', (cluster) => cluster.bucket('files').deleteMany(keys, { timeout })],
  ])('closing right after %s frees the space', async (_, remove) => {
    const dir = temporary()
    await (await fill(dir)).close()
    expect(sizeOf(dir)).toBeGreaterThan(storedBytes)
    const cluster = await open(dir)
    await remove(cluster)
    await cluster.close()
    await expectSpaceBack(dir)
  })

  it('a cluster that stays open frees the space without further writes', async () => {
    const dir = temporary()
    await (await fill(dir)).bucket('files').clear()
    await expect.poll(() => sizeOf(dir), { timeout }).toBeLessThan(storedBytes / 3)
  })

  it('a handover and a command leave expired values to the next short run', async () => {
    const dir = temporary()
    const first = await fill(dir, { ttl: 1 })
    first.skipCleanup()
    await first.close()
    const command = await open(dir, {})
    await command.close()
    expect([first, command].map(({ machine }) => machine.cleanup.hasSealedAll)).toEqual([false, false])
    await expectSpaceBack(dir)
  })

  it('a shutdown with nothing overdue does not seal the nodes', async () => {
    const cluster = await fill(temporary(), { ttl: 3_600_000 })
    await cluster.close()
    expect(cluster.machine.cleanup.hasSealedAll).toBe(false)
  })
})
