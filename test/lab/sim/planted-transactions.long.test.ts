// Tests the checks of the transaction simulation: each planted bug must be detected by a check that is meant
// for it.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { afterAll, expect, it } from 'vitest'
import { inSlice } from '../../support/rotation.js'
import { transactionBugs } from './planted/transactions.mjs'

const seeds = 400

const folder = mkdtempSync(join(tmpdir(), 'ringspun-planted-'))
const hunter = new Worker(new URL('./hunt-transactions.mjs', import.meta.url), {
  workerData: { folder, seeds },
})

afterAll(async () => {
  await hunter.terminate()
  rmSync(folder, { recursive: true, force: true })
})

for (const { name, near } of inSlice(transactionBugs)) {
  it(`detects that ${name}`, { retry: 0 }, async () => {
    hunter.postMessage(name)
    const [{ seed }] = await once(hunter, 'message')
    expect(seed, `detected within ${seeds} seeds`).toBeDefined()
    // Setting `near` to this seed saves the search.
    if (seed !== near) process.stdout.write(`detected by seed ${seed}: ${name}\n`)
  })
}
