// A holder notices the writes of every kind of client as they happen, and does not mistake reads for them.

import { expect, test } from 'vitest'
import { openSmall } from '../client/helpers.js'
import { attachRelayed } from '../runtime/relay/attach-relayed.js'

test.each(['memory', 'mirrored', 'portable'] as const)('a client with the route %s', async (route) => {
  const cluster = await openSmall({ conflicts: 'last-write-wins', timeout: 120_000, valueBytesMax: 2 ** 21 })
  const { client } = await attachRelayed(cluster, route)
  const [rows, exact] = [client.bucket('rows'), client.bucket('exact', { exact: true })]
  const cache = client.cache('pages')
  const watch = cluster.watchAttachedWrites()
  const isNoticed = async (call: () => Promise<unknown>) => {
    const before = watch.progress
    await call()
    return watch.progress !== before
  }
  const writes = {
    put: () => rows.put('key', 1),
    memoryPut: () => rows.put('key', 1, { dw: 0 }),
    largePut: () => rows.put('large', Buffer.alloc(2_000_000)),
    delete: () => rows.delete('large'),
    exactPut: () => exact.put('key', 1),
    set: () => cache.set('kept', 1),
    otherSet: () => cache.set('key', 1),
    cacheDelete: () => cache.delete('key'),
    invalidate: () => cache.invalidate('tag'),
  }
  for (const [name, write] of Object.entries(writes))
    expect([name, await isNoticed(write)]).toEqual([name, true])
  const others = {
    get: () => rows.get('key'),
    scan: () => rows.scan(),
    hit: () => cache.get('kept'),
    miss: () => cache.get('missing'),
    ownPut: () => cluster.bucket('rows').put('key', 2),
  }
  for (const [name, call] of Object.entries(others))
    expect([name, await isNoticed(call)]).toEqual([name, false])
})
