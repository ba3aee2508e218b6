// Indexes on real threads and RocksDB: built from their declaration, and kept across restarts.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '../../../dist/index.js'

const patient = { timeout: 60_000 }

test(
  'a declared index is built without a range, and a restart loads only what a range reads',
  patient,
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'ringspun-ranges-'))
    const open = () =>
      Cluster.open({ dir, nodes: 2, partitions: 8, conflicts: 'last-write-wins', log: () => {} })
    let cluster = await open()
    onTestFinished(async () => {
      await cluster.close()
      rmSync(dir, { recursive: true, force: true })
    })
    const entries = Array.from({ length: 2_000 }, (_, at) => [`key-${at}`, { at }] as const)
    await cluster.bucket('orders').putMany(entries, patient)
    await cluster.admin.flush()
    await cluster.bucket('orders').put('unflushed', { at: -1 }, patient)
    cluster.bucket('orders', { indexes: { by: ['at'] } })
    const built = {
      listsBuilding: 0,
      listsBuiltPercent: 100,
      listBytes: expect.toSatisfy((bytes) => bytes > 0),
    }
    await vi.waitFor(() => expect(cluster.status().nodes).toMatchObject([built, built]), patient)
    await cluster.close()

    cluster = await open()
    const orders = cluster.bucket('orders')
    const wanted = { index: 'by', limit: 2, keyType: 'text', explain: true, ...patient } as const
    const first = await orders.range(wanted)
    expect(first.entries.map(({ key }) => key)).toEqual(['unflushed', 'key-0'])
    expect(String(first.explanation)).not.toContain('built')
    const last = await orders.range({ ...wanted, reverse: true, to: 1_000 })
    expect(last.entries.map(({ key }) => key)).toEqual(['key-999', 'key-998'])
    const loaded = () => cluster.status().nodes.reduce((sum, { listEntries }) => sum + listEntries, 0)
    await vi.waitFor(() => expect(loaded()).toBeGreaterThan(0), patient)
    expect(loaded()).toBeLessThan(1_000)
    expect(await orders.count({ index: 'by', from: 0 })).toBe(2_000)
  },
)
