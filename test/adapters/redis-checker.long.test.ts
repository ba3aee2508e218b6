// Runs one round of the seeded checker of the Redis tier. In CI, the rotation number chooses the fault and
// the client.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { rotation } from '../support/rotation.js'
import { hasRedis } from './redis-servers.js'

const script = fileURLToPath(new URL('../../scripts/tier/main.mjs', import.meta.url))

test.skipIf(!hasRedis)(
  'no host serves a removed value beyond the bound while a Redis Cluster suffers a fault',
  async () => {
    const seed = rotation ?? 1
    const client = seed % 2 === 0 ? 'node-redis' : 'ioredis'
    const args = [script, `--seed=${seed}`, `--client=${client}`, '--rounds=1', '--timeout=1000']
    const output = await new Promise((resolve) =>
      execFile(process.execPath, args, (_, stdout, stderr) => resolve(stdout + stderr)),
    )
    expect(output).toContain('1 of 1 seeds passed')
  },
  180_000,
)
