// A watch reports the expiry of values that were written before a restart, or that are only on disk.

import { expect, test } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import type { Bucket } from '../../../dist/index.js'
import { openSmall } from '../../client/helpers.js'
import { conflicts, overwrite } from '../../support/conflict-modes.js'
import { folderOfFile } from '../../support/end-of-file.js'

const ttl = 240_000
const open = (dir: string) =>
  openSmall({ dir, memory: 8 * 1024 * 1024, threads: 1, conflicts, durability: 'os' })
const keys = Array.from({ length: 600 }, (_, at) => `key ${at}`).sort()

/** Starts a watch. The result advances the clock by `ttl`, and returns the next `count` expired keys. */
async function watchExpiries(bucket: Bucket<unknown>) {
  const events = bucket.watch({ keyType: 'text' })
  await events.next()
  return async (count: number) => {
    clock.advance(ttl)
    const expired: string[] = []
    while (expired.length < count) {
      const { value } = await events.next()
      if (value.type === 'expire') expired.push(value.key)
    }
    return expired.sort()
  }
}

test('a key from before a restart expires once, at its latest expiry, unless it was deleted', async () => {
  const dir = folderOfFile('ringspun-expiries-')
  const first = await open(dir)
  const entries = [...keys, 'renewed', 'deleted', 'kept'].map((key) => [key, 1] as const)
  await first.bucket('timers').putMany(entries, { ttl })
  await first.bucket('timers').put('past', 1, { ttl: 1 })
  await first.close()
  const bucket = (await open(dir)).bucket('timers')
  const expire = await watchExpiries(bucket)
  await overwrite(bucket, 'renewed', 2, { ttl: 2 * ttl })
  await bucket.put('new', 2, { ttl })
  await overwrite(bucket, 'kept', 2)
  await bucket.delete('deleted')
  expect(await expire(keys.length + 1)).toEqual([...keys, 'new'])
  expect(await expire(1)).toEqual(['renewed'])
})

test('a key that has left memory expires', async () => {
  const cluster = await open(folderOfFile('ringspun-expiries-'))
  const bucket = cluster.bucket('timers')
  const expire = await watchExpiries(bucket)
  for (const key of keys) await bucket.put(key, 'x'.repeat(20_000), { ttl })
  expect(keys.some((key) => bucket.getSync(key) === undefined)).toBe(true)
  expect(await expire(keys.length)).toEqual(keys)
})
