// `bench -- breadth` on real stores, at its smallest size. Its rows check their own results.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const root = fileURLToPath(new URL('../..', import.meta.url))
const smallest = ['--scale', '1', '--seconds', '0.01', '--warm-up', '0.01', '--threads', '1']
const breadth = (...args: string[]) =>
  promisify(execFile)(process.execPath, [`${root}/bench/main.mjs`, 'breadth', ...smallest, ...args])
const onLinux = it.runIf(process.platform === 'linux')

onLinux('compares the chosen rows with another build and with lmdb-js', { timeout: 300_000 }, async () => {
  const { stdout } = await breadth(
    '--only',
    '^(put|range10-2k)-exact',
    '--against',
    root,
    '--without',
    'redis',
  )
  expect(stdout).toMatch(/ringspun CPU .* other CPU .* lmdb CPU .* this \/ other/)
  const rows = [...stdout.matchAll(/^(\S+)(?: +[\d,.]+){7}$/gm)].map(([, name]) => name)
  expect(rows).toEqual(['put-exact', 'range10-2k-exact'])
})

onLinux.each([
  ['--only', 'no such row', 'matches none'],
  ['--without', 'sqlite', '--without takes'],
  ['--format', 'html', '--format takes'],
])('refuses %s %s before it measures', async (option, value, message) => {
  await expect(breadth(option, value)).rejects.toMatchObject({
    code: 64,
    stderr: expect.stringContaining(message),
  })
})
