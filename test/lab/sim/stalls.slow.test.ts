// Runs the simulation of stalls (stalls.mjs). RINGSPUN_RUNS=5 runs 2,000 seeds, and RINGSPUN_SEED selects the
// first one.

import { expect, it, vi } from 'vitest'
import { seeds } from '../../support/runs.js'
import { stallRunner } from './stalls.mjs'

const first = Number(process.env['RINGSPUN_SEED'] ?? 1)

it('brief stalls fail no uncontended request, and apply no write twice', async () => {
  const run = await stallRunner((path: string) => vi.importActual(`../../../dist/${path}`))
  const counts: Record<string, number> = {}
  const all = seeds(first, first + 399)
  for (const seed of all) {
    expect(run(seed, { counts }).violations, `seed ${seed}`).toEqual([])
    await new Promise(setImmediate)
  }
  process.stdout.write(`stalls, ${all.length} seeds from ${first}: ${JSON.stringify(counts)}\n`)
  for (const path of ['won', 'lost', 'never started', 'uncontended'])
    expect(counts[path], path).toBeGreaterThan(0)
})
