// Durable writes do not depend on libuv's pool, and never make the application's thread wait for an fsync.

import { execFile } from 'node:child_process'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { isWindows } from '../../support/platform.js'
import { openCluster, quick, temporary } from './cluster-helpers.js'

const child = fileURLToPath(new URL('./busy-pool-child.mjs', import.meta.url))

test.skipIf(isWindows).each([
  ['until after a flush has become due', undefined, 12_000],
  ['while nodes that share a thread start new log files', 1, 0],
])('puts and a lock survive a pool that is occupied %s', async (_, threads, forMs) => {
  const plan = JSON.stringify({ options: { ...quick, threads }, place: temporary(), forMs })
  const { stdout } = await promisify(execFile)(process.execPath, [child, plan])
  expect(stdout).toBe('done')
})

test('nodes in the application thread rotate and remove log files without a synchronous fsync', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir, threads: 0 })
  const bucket = cluster.bucket('b', { conflicts: 'last-write-wins', dw: 3, w: 3 })
  const put = () => bucket.put('key', 'x'.repeat(15_000), { timeout: 60_000 })
  const logFiles = () => fs.readdirSync(join(dir, 'node-1', 'objects', 'redo')).length
  await put()
  const syncs = [vi.spyOn(fs, 'fsyncSync'), vi.spyOn(fs, 'fdatasyncSync')]
  syncBuiltinESMExports()
  onTestFinished(() => {
    for (const spy of syncs) spy.mockRestore()
    syncBuiltinESMExports()
  })
  for (let at = 0; at < 350; at++) await put()
  expect(logFiles()).toBeGreaterThan(1)
  await cluster.close()
  expect(logFiles()).toBeLessThan(5)
  for (const spy of syncs) expect(spy).not.toHaveBeenCalled()
})
