// A cluster under the fake timers and foreign classes of test runners, in a process that forbids `eval`.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

const child = fileURLToPath(new URL('./test-runner-child.mjs', import.meta.url))

test.each([
  ['node:test', 'before', 0],
  ['node:test', 'after', 1],
  ['sinon', 'before', 0],
  ['sinon', 'after', 1],
  ['jsdom', 'before', 0],
])('a cluster works if %s is set up %s the import, with threads: %d', async (tool, when, threads) => {
  const options = { threads, dir: join(temporary(), 'data') }
  const task = JSON.stringify({ tool, when, options, sharedDir: sharedDirectory() })
  const args = ['--disallow-code-generation-from-strings', child, task]
  const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 120_000 })
  const result = tool === 'sinon' ? expect.stringContaining("without 'nextTick'") : 'true'
  expect(stdout.trim().split('\n')).toEqual([result, result])
})
