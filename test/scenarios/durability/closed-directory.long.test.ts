// A directory that was closed gracefully needs no log, and its next run reads only what requests need.

import { readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { availableStores } from '../../support/stores.js'

const patient = { timeout: 60_000 }
const keys = Array.from({ length: 300 }, (_, at) => `key-${100 + at}`)
/** Large values bypass the redo log, and small ones pass through it. */
const entries = keys.map((key, at) => [key, key.repeat(at % 2 === 0 ? 1 : 6_000)] as const)

async function closedDirectory(given: object) {
  const options = { dir: temporary(), partitions: 8, threads: 0, w: 3, ...given }
  const cluster = await openCluster(options)
  await cluster.bucket('docs', { ttl: 3_600_000 }).putMany(entries, patient)
  await cluster.close()
  return { ...options, memory: 4 * 2 ** 20 }
}

test.each(availableStores)('a closed %s directory keeps every value without its logs', async (store) => {
  const options = await closedDirectory({ store, cleanupMs: 0 })
  for (const name of readdirSync(options.dir, { recursive: true, encoding: 'utf8' })) {
    const path = join(options.dir, name)
    if (/\.log$|-wal$/.test(name)) expect(statSync(path).size, name).toBe(0)
    if (/\.log$|-wal$|redo$/.test(name)) rmSync(path, { recursive: true })
  }
  const cluster = await openCluster(options)
  const found = await cluster.bucket('docs').getMany(keys, { ...patient, r: 3 })
  expect(found.map(({ value }, at) => [keys[at], value])).toEqual(entries)
  expect(readdirSync(options.dir)).not.toContain('damage.json')
})

test('a range without values and a count of expiring keys fetch no object', async () => {
  const cluster = await openCluster(await closedDirectory({}))
  const docs = cluster.bucket('docs')
  await docs.delete(keys[0], { ...patient, w: 3 })
  const gets = vi.spyOn(cluster.core.current.requests, 'sendFor')
  const hasSentGets = () => gets.mock.calls.some(([{ type }]) => type === 'get')
  const listed: string[] = []
  for await (const { key } of docs.range({ values: false, keyType: 'text', ...patient })) listed.push(key)
  expect(listed).toEqual(keys.slice(1))
  expect(await docs.count({ from: 'key', ...patient })).toBe(keys.length - 1)
  expect(hasSentGets()).toBe(false)
  await docs.range({ limit: keys.length, ...patient })
  expect(hasSentGets()).toBe(true)
})

test('a store gets a block cache only if it exceeds the memory of its node', async () => {
  const options = await closedDirectory({})
  const store = join(options.dir, 'node-1', 'objects')
  for (const [mebibytes, fits] of [
    [4, false],
    [32, true],
  ] as const) {
    await (await openCluster({ ...options, memory: mebibytes * 2 ** 20 })).close()
    const names = readdirSync(store).filter((name) => name.startsWith('OPTIONS'))
    expect(readFileSync(join(store, names.sort().at(-1) as string), 'utf8')).toContain(
      `no_block_cache=${fits}`,
    )
  }
})
