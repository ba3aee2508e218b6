// Caches that outlive the process: `keep: 'restart'`.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { expectRefused, openSmall } from '../helpers.js'

function newDirectory(): string {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-cache-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  return dir
}

test('a persistent cache and its invalidations survive a restart', async () => {
  const dir = newDirectory()
  const options = { ttl: 600_000, stale: 600_000, jitter: 0, keep: 'restart' } as const
  const first = await openSmall({ dir })
  const cache = first.cache<string>('kept', options)
  await cache.set('a', 'A', { tags: ['news'] })
  await cache.set('b', 'B', { tags: ['gone'] })
  await cache.set('c', 'C')
  await first.cache<string>('lost').set('a', 'A')
  await cache.invalidate('news')
  await cache.invalidate('gone', 'gone')
  await first.close()

  const second = await openSmall({ dir })
  const again = second.cache<string>('kept', options)
  expect([await again.get('a'), await again.get('b'), await again.get('c')]).toEqual(['A', undefined, 'C'])
  // `peek` reads only shared memory, which receives the entries a moment later.
  const states = () => [again.peek('a')?.state, again.peek('c')?.state]
  await expect.poll(states).not.toContain(undefined)
  expect(states()).toEqual(['stale', 'fresh'])
  expect(await second.cache<string>('lost').get('a')).toBeUndefined()
  // Invalidation numbers must continue above those in the entries from before the restart.
  await again.clear()
  expect(await again.get('c')).toBeUndefined()
  await second.close()

  const third = await openSmall({ dir })
  const last = third.cache<string>('kept', options)
  expect([await last.get('a'), await last.get('c')]).toEqual([undefined, undefined])
})

test('a persistent cache with a tier is stale after a restart, since other hosts may have changed its values', async () => {
  const dir = newDirectory()
  const tier = { get: async () => undefined }
  const options = { ttl: 600_000, stale: 600_000, keep: 'restart', tier } as const
  const first = await openSmall({ dir })
  await first.cache<string>('kept', options).set('a', 'A')
  await first.close()
  const second = await openSmall({ dir })
  const again = second.cache<string>('kept', options)
  expect(await again.get('a')).toBe('A')
  // `peek` reads only shared memory, which receives the entry a moment later.
  await expect.poll(() => again.peek('a')?.state).toBe('stale')
})

test('a persistent cache and its invalidations survive SIGKILL', async () => {
  const dir = newDirectory()
  const child = spawn(process.execPath, [
    fileURLToPath(new URL('./persistent-filler.mjs', import.meta.url)),
    dir,
  ])
  await once(child.stdout, 'data')
  child.kill('SIGKILL')
  await once(child, 'exit')
  const cluster = await openSmall({ dir })
  const cache = cluster.cache<number>('kept', { keep: 'restart' })
  const keys = Array.from({ length: 100 }, (_, index) => index)
  expect(await Promise.all(keys.map((index) => cache.get(`key ${index}`)))).toEqual(
    keys.map((index) => (index % 4 === 2 ? undefined : index)),
  )
  const states = keys.map((index) => [`fresh`, `stale`, undefined, `fresh`][index % 4])
  await expect.poll(() => keys.map((index) => cache.peek(`key ${index}`)?.state)).toEqual(states)
})

test('a persistent cache requires a data directory', async () => {
  const cluster = await openSmall()
  await expectRefused(async () => cluster.cache('kept', { keep: 'restart' }), 'option-invalid')
})
