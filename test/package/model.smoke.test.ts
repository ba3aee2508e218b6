// Runs one short seed of the model test (scripts/model/). CI runs new seeds at their full length.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'

const main = fileURLToPath(new URL('../../scripts/model/main.mjs', import.meta.url))

test('the results and events of every kind of write in a default bucket match the model', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [main, '--short'], { encoding: 'utf8' })
  expect(status, `${stdout.match(/^FAIL.*/m)}\n${stdout.slice(-3_000)}${stderr}`).toBe(0)
  expect(stdout).toMatch(/^ok seed 1: /)
})
