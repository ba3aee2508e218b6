// A short run of scripts/chaos/transfers.mjs, which asserts the totals itself.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, it } from 'vitest'

const script = fileURLToPath(new URL('../../scripts/chaos/transfers.mjs', import.meta.url))

it('transfers between accounts keep the total through kill -9 and in live backups', async () => {
  const { stdout } = await promisify(execFile)(process.execPath, [script, '--rounds=6', '--backup-every=3'])
  expect(JSON.parse(stdout)).toMatchObject({ rounds: 6, holdersKilled: 4, backups: 2 })
}, 600_000)
