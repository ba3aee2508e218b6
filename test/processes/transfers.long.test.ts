// A short run of scripts/chaos/transfers.mjs, which asserts the totals itself.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'
import { runs } from '../support/runs.js'

const script = fileURLToPath(new URL('../../scripts/chaos/transfers.mjs', import.meta.url))

it('transfers between accounts keep the total through kill -9 and in live backups', async () => {
  // A cycle has one round for each of the three kinds of kill, and one backup.
  const cycles = runs(2)
  const args = [script, `--rounds=${3 * cycles}`, '--backup-every=3']
  const { stdout } = await promisify(execFile)(process.execPath, args)
  expect(JSON.parse(stdout)).toMatchObject({ rounds: 3 * cycles, holdersKilled: 2 * cycles, backups: cycles })
}, 600_000)
