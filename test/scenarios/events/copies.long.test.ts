// A watch keeps a copy of a bucket up to date, while writes continue and nodes are killed. The copy ends up
// equal to the bucket, although the reader rereads keys only in response to events.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Bucket } from '../../../dist/index.js'
import { openSmall } from '../../client/helpers.js'

const keys = Array.from({ length: 40 }, (_, i) => `k${i}`)

/** Retries the read until it succeeds. */
async function read(bucket: Bucket<number>, key: string): Promise<number | undefined> {
  for (;;) {
    try {
      return (await bucket.get(key)).value
    } catch {
      await sleep(10)
    }
  }
}

test('a copy maintained by a watch equals its bucket after nodes were killed', async () => {
  const cluster = await openSmall({ conflicts: 'last-write-wins' })
  const bucket = cluster.bucket<number>('watched')
  const copy = new Map<string, number | undefined>()
  let told = 0
  const control = new AbortController()
  const copying = (async () => {
    for await (const event of bucket.watch({ keyType: 'text', signal: control.signal })) {
      told++
      if (event.type === 'clear') copy.clear()
      else if (event.type === 'missed') for (const key of keys) copy.set(key, await read(bucket, key))
      else copy.set(event.key, await read(bucket, event.key))
    }
  })()
  const ttl = 200
  const until = Date.now() + 15_000
  const write = async () => {
    for (let i = 0; Date.now() < until; i++) {
      const key = keys[Math.floor(Math.random() * keys.length)] as string
      const written = i % 7 === 0 ? bucket.delete(key) : bucket.put(key, i, i % 5 === 0 ? { ttl } : {})
      await written.catch(() => sleep(10))
    }
  }
  const kill = async () => {
    for (let node = 1; Date.now() < until - 3_000; node = (node % 3) + 1) {
      await sleep(2_000)
      cluster.faults.kill(node)
    }
  }
  await Promise.all([write(), write(), write(), kill()])
  const differing = async () => {
    const wrong: string[] = []
    for (const key of keys) if (copy.get(key) !== (await read(bucket, key))) wrong.push(key)
    return wrong
  }
  // The last values must expire first. Otherwise one could expire after the copy was found to be equal.
  await sleep(ttl + 10)
  for (let tries = 0; tries < 600 && (await differing()).length > 0; tries++) await sleep(50)
  expect(await differing()).toEqual([])
  expect(told).toBeGreaterThan(100)
  control.abort()
  await copying
})
