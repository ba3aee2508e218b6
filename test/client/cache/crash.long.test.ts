// Tests a persistent cache after its process was killed. Values may be lost, but a removed value never comes
// back.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { openSmall } from '../helpers.js'

test('deletions, replacements and invalidations survive SIGKILL', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-cache-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  const program = fileURLToPath(new URL('./persistent-deleter.mjs', import.meta.url))
  const child = spawn(process.execPath, [program, dir], { stdio: 'inherit' })
  expect(await once(child, 'exit')).toEqual([null, 'SIGKILL'])
  const cluster = await openSmall({ dir })
  const cache = cluster.cache('kept', { keep: 'restart' })
  const found = await Promise.all(['stays', 'deleted', 'set'].map((key) => cache.get(key)))
  expect(found).toEqual(['old', undefined, 'new'])
  expect(await cache.namespace('part').get('tagged')).toBeUndefined()
})
