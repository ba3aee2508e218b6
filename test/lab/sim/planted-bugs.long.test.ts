// Mutation tests for the simulator's checks. Each planted bug must be detected by one of the checks that are
// meant to detect it: a durability or quorum bug within 20 consecutive seeds from any start, and any other
// within 200 seeds. The output says how many seeds each bug took. RINGSPUN_SEED selects other starts.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { afterAll, describe, expect, it } from 'vitest'
import { inSlice } from '../../support/rotation.js'
import { runs } from '../../support/runs.js'
import { bugs } from './planted/bugs.mjs'

/** Almost any seed finds most bugs. This seed and the next have short scenarios. */
const firstSeed = 9
const firstStart = Number(process.env['RINGSPUN_SEED'] ?? 1_000)
const starts = Array.from({ length: runs(3) }, (_, index) => firstStart + 12_345 * index)

/** Returns lists of seeds, each of which must find the bug. */
function searchesFor({ breaks, near = firstSeed }: { breaks?: string; near?: number }): number[][] {
  if (breaks === undefined) return [Array.from({ length: 200 }, (_, tried) => ((near - 1 + tried) % 200) + 1)]
  return starts.map((start) => Array.from({ length: 20 }, (_, tried) => start + tried))
}

interface Hunted {
  /** The number of seeds that were tried. `seed` is the last of them. */
  readonly seeds?: number
  readonly seed?: number
  readonly check?: string
  readonly text?: string
  readonly seen?: Readonly<Record<string, string>>
}

const folder = mkdtempSync(join(tmpdir(), 'ringspun-planted-'))
const hunter = new Worker(new URL('./hunt.mjs', import.meta.url), { workerData: { folder } })

afterAll(async () => {
  await hunter.terminate()
  rmSync(folder, { recursive: true, force: true })
})

async function hunt(seeds: readonly number[], name?: string): Promise<Hunted> {
  hunter.postMessage({ name, seeds })
  return (await once(hunter, 'message'))[0]
}

const took: number[] = []

// The same seeds give the same result, so a retry would change nothing.
describe('planted bugs', { retry: 0 }, () => {
  for (const bug of inSlice(bugs)) {
    const { name, breaks } = bug
    it(breaks === undefined ? name : `${breaks}: ${name}`, async () => {
      for (const seeds of searchesFor(bug)) {
        const found = await hunt(seeds, name)
        const rule = `found within ${seeds.length} seeds from ${seeds[0]}; what else was seen: ${JSON.stringify(found.seen)}`
        expect(found.seed, rule).toBeDefined()
        took.push(found.seeds as number)
        if ((found.seeds as number) > 3)
          process.stdout.write(`found by seed ${found.seed}, after ${found.seeds} seeds: ${name}\n`)
      }
    })
  }

  it('leave nothing behind when they are switched off', async () => {
    expect(await hunt([firstSeed])).toEqual({ seen: [] })
  })
})

describe('the table of bugs', () => {
  it('names no seed for a durability or quorum bug', () => {
    expect(bugs.filter(({ breaks, near }) => breaks !== undefined && near !== undefined)).toEqual([])
  })

  it('has at least 40 bugs with distinct names', () => {
    expect(bugs.length).toBeGreaterThanOrEqual(40)
    expect(new Set(bugs.map(({ name }) => name)).size).toBe(bugs.length)
    const seeded = bugs.filter(({ near }) => near !== undefined).length
    took.sort((a, b) => a - b)
    const median = took[Math.floor(took.length / 2)]
    process.stdout.write(
      `planted bugs: ${seeded} of ${bugs.length} name a seed; ${took.length} searches, median ${median} seeds, most ${took.at(-1)}\n`,
    )
  })
})
