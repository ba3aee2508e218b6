// Anti-entropy on real threads and RocksDB. Replicas find and repair their differences after a node was
// wiped, after its files were deleted, and after single objects were lost. The file also tests the operator's
// commands for hints.

import { rmSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openRocksStore } from '../../../dist/storage/rocksdb/rocksdb-store.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import type { Store } from '../../../dist/storage/store.js'
import {
  openCluster,
  quick,
  stallUntil,
  statesSeen,
  temporary,
  until,
} from '../../runtime/threads/cluster-helpers.js'

const keys = Array.from({ length: 2_000 }, (_, i) => `k${i}`)

async function fill(cluster: LocalCluster): Promise<void> {
  const bucket = cluster.bucket<string>('kept', { conflicts: 'last-write-wins' })
  await bucket.putMany(
    keys.map((key) => [key, `value of ${key}`] as const),
    { w: 3, dw: 1, timeout: 30_000 },
  )
}

function isWhole(cluster: LocalCluster): boolean {
  return cluster.status().nodes.every(({ state, complete }) => state === 'up' && complete)
}

/** The number of objects repaired by periodic syncs, which no operator requested. */
function mendedByItself(cluster: LocalCluster): number {
  return cluster.status().nodes.reduce((sum, node) => sum + node.mended, 0)
}

/** Deletes or corrupts rows in the store of a closed node. */
async function damage(
  dir: string,
  change: (store: Store, done: (error?: Error) => void) => void,
): Promise<void> {
  await new Promise<void>((resolve, reject) => {
    openRocksStore(dir, {}, (error, store) => {
      if (error !== undefined || store === undefined) return reject(error)
      change(store, (failure) => {
        store.close(() => (failure === undefined ? resolve() : reject(failure)))
      })
    })
  })
}

function rowOf(cluster: LocalCluster, key: string): string {
  const internal = `kept\0${key}` as never
  const { ring } = cluster
  return objectRow(partitionOf(ring, hashOf(ring, internal)), internal)
}

describe('anti-entropy on real threads', () => {
  test('equal replicas exchange one root each, both after writing and after reopening', async () => {
    const dir = temporary()
    const cluster = await openCluster({ dir })
    await fill(cluster)
    expect(await cluster.verify({ deep: false })).toMatchObject({
      equal: true,
      listed: 0,
      messages: 16 * 2 * 2,
    })
    expect(await cluster.verify()).toMatchObject({ equal: true, listed: 2 * keys.length, damaged: 0 })
    await cluster.close()

    const again = await openCluster({ dir })
    expect(await again.verify({ deep: false })).toMatchObject({
      equal: true,
      listed: 0,
      messages: 16 * 2 * 2,
    })
    expect(await again.verify()).toMatchObject({ equal: true, listed: 2 * keys.length, damaged: 0 })
  })

  test('a wiped node catches up without a client request', async () => {
    const cluster = await openCluster({ dir: temporary() })
    await fill(cluster)
    await cluster.faults.wipe(2)
    await until('the node is whole', () => isWhole(cluster))
    const report = await cluster.verify()
    expect(report).toMatchObject({ equal: true, listed: 2 * keys.length })
    expect(cluster.status().nodes[1]?.objects).toBe(keys.length)
  })

  test('objects that are missing or corrupt in a store are found, and fetched from other replicas', async () => {
    const dir = temporary()
    const cluster = await openCluster({ dir })
    await fill(cluster)
    await cluster.close()
    const rows = ['k3', 'k700', 'k1999'].map((key) => rowOf(cluster, key))
    await damage(`${dir}/node-2/objects`, (store, done) => {
      store.read([rows[2] as string], (_error, [found]) => {
        const bytes = Uint8Array.from(found as Uint8Array)
        bytes[bytes.length - 6] = (bytes[bytes.length - 6] as number) ^ 1
        const writes = [
          { row: rows[0] as string, value: undefined },
          { row: rows[1] as string, value: undefined },
          { row: rows[2] as string, value: bytes },
        ]
        store.commit(writes, 'disk', done)
      })
    })

    const again = await openCluster({ dir })
    const found = await again.verify()
    expect(found.equal).toBe(false)
    expect(new Set(found.keys.map(({ key }) => Buffer.from(key).toString()))).toEqual(
      new Set(['k3', 'k700', 'k1999']),
    )
    expect(found.damaged).toBeGreaterThan(0)
    const { mended } = await again.admin.repair({ deep: true })
    // The audit has corrected the trees, so periodic syncs may repair the objects before this call does.
    await until('all three are mended', () => mended + mendedByItself(again) >= 3)
    expect(mended + mendedByItself(again)).toBe(3)
    expect(await again.verify()).toMatchObject({ equal: true, damaged: 0 })
  })

  test('missing hash trees are rebuilt from the stored objects', async () => {
    const dir = temporary()
    const cluster = await openCluster({ dir })
    await fill(cluster)
    await cluster.close()
    await damage(`${dir}/node-1/objects`, (store, done) => store.deleteRange('t', 'u', done))
    const again = await openCluster({ dir })
    expect(await again.verify({ deep: false })).toMatchObject({ equal: true, listed: 0 })
    expect(await again.verify()).toMatchObject({ equal: true })
  })

  test('a node whose directory was deleted is refilled by the other nodes', async () => {
    const dir = temporary()
    const cluster = await openCluster({ dir })
    await fill(cluster)
    await cluster.close()
    rmSync(`${dir}/node-3`, { recursive: true })
    const again = await openCluster({ dir })
    await until('the node is whole', () => isWhole(again))
    expect(await again.verify()).toMatchObject({ equal: true, listed: 2 * keys.length })
  })
})

/**
 * Counts only the hints for node 2. On a busy machine, other nodes may also be slow and have hints stored for
 * them.
 */
async function hintsForTwo(cluster: LocalCluster): Promise<number> {
  const reports = (await cluster.admin.hints()).filter(({ owner }) => owner === 2)
  return reports.reduce((sum, { count }) => sum + count, 0)
}

describe('an operator', () => {
  async function withHints(): Promise<{ cluster: LocalCluster; kept: number; lines: string[] }> {
    const lines: string[] = []
    const cluster = await openCluster({
      ...quick,
      nodes: 4,
      dir: temporary(),
      log: (_level, text) => void lines.push(text),
    })
    await cluster.admin.pauseHints(2)
    await stallUntil(cluster, 2, 3_000, () => statesSeen(cluster)[2] === 'slow')
    await fill(cluster)
    const kept = await hintsForTwo(cluster)
    await until('it is back', () => isWhole(cluster))
    return { lines, cluster, kept }
  }

  test('can list hints, and pause and resume their delivery', async () => {
    const { cluster, kept } = await withHints()
    expect(kept).toBeGreaterThan(0)
    for (const report of await cluster.admin.hints()) {
      expect(report.paused).toBe(report.owner === 2)
      if (report.count > 0) expect(report.bytes).toBeGreaterThan(0)
    }
    await new Promise((resolve) => setTimeout(resolve, 500))
    expect(await hintsForTwo(cluster)).toBeGreaterThanOrEqual(kept)
    await cluster.admin.resumeHints(2)
    await until('they are delivered', () => cluster.status().nodes.every(({ hints }) => hints === 0))
    // A node removes its record of the owner at the next delivery, when it finds no hints.
    await expect.poll(() => cluster.admin.hints()).toEqual([])
    expect(await cluster.verify()).toMatchObject({ equal: true })
  })

  test('can drop hints, and anti-entropy restores their objects', async () => {
    const { cluster, lines } = await withHints()
    await cluster.admin.dropHints(2)
    await until('they are gone', () => cluster.status().nodes.every(({ hints }) => hints === 0))
    expect(cluster.status().nodes.some(({ hintsLost }) => hintsLost > 0)).toBe(true)
    await until('the log says so', () =>
      lines.some((line) => line.includes('hints (refused, dropped or corrupt)')),
    )
    await cluster.admin.repair()
    expect(await cluster.verify()).toMatchObject({ equal: true })
  })
})
