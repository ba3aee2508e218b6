// A cache's options are shared by all threads.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { inspect } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import type { Hit, Tier } from '../../../dist/index.js'
import { errorOf, expectRefused, openSmall } from '../helpers.js'
import { type Caller, openCallers } from './callers.js'

test('a thread inherits the options of a cache, and a later option overrides only that option', async () => {
  const cluster = await openSmall()
  const cache = cluster.cache('shared', { ttl: 3_600_000, grace: 0, jitter: 0 })
  const { callers } = await openCallers(cluster, 1, 'shared')
  const [caller] = callers as [Caller]
  const freshFor = async () => {
    await caller.do('set', { value: 1 })
    return Math.ceil(((await caller.do('peek')) as Hit<number>).freshForMs / 60_000)
  }
  expect(await freshFor()).toBe(60)
  cluster.cache('shared', { ttl: 120_000 })
  expect(await freshFor()).toBe(2)
  await caller.do('set', { value: 1, options: { ttl: 180_000 } })
  await cache.set('key', 2)
  expect(Math.ceil((cache.peek('key')?.freshForMs as number) / 60_000)).toBe(3)
  expect(inspect(cache)).toContain('jitter: 0,')
})

test('a cache stays persistent when it is opened without options, in another thread or after a restart', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-cache-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  const first = await openSmall({ dir })
  first.cache('shared', { keep: 'restart' })
  const { callers } = await openCallers(first, 1, 'shared')
  await callers[0]?.do('set', { key: 'a', value: 'A' })
  await callers[0]?.do('set', { key: 'b', value: 'B' })
  await callers[0]?.do('clear', { how: 'gone' })
  await callers[0]?.do('set', { key: 'a', value: 'A' })
  await first.close()
  const second = await openSmall({ dir })
  const cache = second.cache('shared')
  expect([await cache.get('a'), await cache.get('b')]).toEqual(['A', undefined])
})

test('a thread that has no tier for a tiered cache can read, but its writes and loads are refused', async () => {
  const cluster = await openSmall()
  const tier: Tier<unknown> = { get: async () => undefined }
  const log: string[] = []
  await cluster.cache('shared', { tier }).set('key', 'value')
  // This thread keeps its tier even if the option is omitted.
  await cluster.cache('shared').set('key', 'newer')
  cluster.cache('shared', { tier: { ...tier, delete: async (key) => void log.push(key) } })
  await cluster.cache('shared').delete('gone')
  expect(log).toEqual(['gone'])
  const { callers } = await openCallers(cluster, 1, 'shared')
  const [caller] = callers as [Caller]
  for (const action of ['set', 'delete', 'clear'])
    expect(await errorOf(() => caller.do(action, { value: 1 })), action).toMatchObject({
      code: 'option-invalid',
    })
  expect(await caller.ask()).toEqual([{ count: 1 }])
  const [{ error }] = (await caller.ask({ key: 'absent' })) as [{ error: { message: string } }]
  expect(error.message).toContain('give this thread its own tier')
  expect(await cluster.cache('shared').getOrSet('absent', () => 'loaded')).toBe('loaded')
  // Shared-memory reads are not available right after a thread attaches.
  let hit: unknown
  while (hit === undefined) hit = await caller.do('peek')
  expect(hit).toMatchObject({ value: 'newer' })
})

test('a cache prints its name and options, and a closed cluster refuses to open a cache', async () => {
  const cluster = await openSmall()
  const cache = cluster.cache('printed', { ttl: 5_000, memory: 2 ** 20 })
  expect(inspect(cache.namespace('a').namespace('b'))).toMatch(
    /^\{\n? +name: 'printed',\s+namespace: 'a\/b',\s+options: \{[^{]+\}\s+\}$/,
  )
  expect(inspect(cache)).toContain('memory: 1048576')
  await cluster.close()
  await expectRefused(() => cluster.cache('printed'), 'closed')
})
