// Repeats the seeds of the model test (scripts/model/) that have found a wrong answer.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const main = fileURLToPath(new URL('../../scripts/model/main.mjs', import.meta.url))

test('no value returns in seed 500016, which lowers n, changes to siblings and raises n again', () => {
  const args = [main, '--seed', '500016']
  const { status, stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' })
  expect(status, `${stdout.match(/^FAIL.*/m)}\n${stdout.slice(-3_000)}${stderr}`).toBe(0)
  expect(stdout).toMatch(/^ok seed 500016: /)
})
