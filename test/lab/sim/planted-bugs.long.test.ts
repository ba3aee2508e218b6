// Mutation tests for the simulator's checks. Each planted bug must be detected within 200 seeds, by one of
// the checks that are meant to detect it. Without a bug, the same seeds pass: simulate.test.ts and .ci/run
// run them. The output says how many seeds each bug took.

import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { afterAll, describe, expect, it } from 'vitest'
import { bugs } from './planted/bugs.mjs'

const seeds = 200

interface Hunted {
  /** The number of seeds that were tried. `seed` is the last of them. */
  readonly seeds?: number
  readonly seed?: number
  readonly check?: string
  readonly text?: string
  readonly seen?: Readonly<Record<string, string>>
}

const folder = mkdtempSync(join(tmpdir(), 'ringspun-planted-'))
const hunter = new Worker(new URL('./hunt.mjs', import.meta.url), { workerData: { folder, seeds } })

afterAll(async () => {
  await hunter.terminate()
  rmSync(folder, { recursive: true, force: true })
})

async function hunt(name?: string): Promise<Hunted> {
  hunter.postMessage(name)
  return (await once(hunter, 'message'))[0]
}

const took: number[] = []

// The same seeds give the same result, so a retry would change nothing.
describe('planted bugs', { retry: 0 }, () => {
  for (const { name } of bugs) {
    it(name, { timeout: 900_000 }, async () => {
      const found = await hunt(name)
      const rule = `found within ${seeds} seeds; what else was seen: ${JSON.stringify(found.seen)}`
      expect(found.seed, rule).toBeDefined()
      took.push(found.seeds as number)
      // Setting `near` in the table of bugs avoids running these seeds.
      if ((found.seeds as number) > 3)
        process.stdout.write(`found by seed ${found.seed}, after ${found.seeds} seeds: ${name}\n`)
    })
  }

  it('leave nothing behind when they are switched off', async () => {
    expect(await hunt()).toEqual({ seen: [] })
  })
})

describe('the table of bugs', () => {
  it('has at least 40 bugs with distinct names', () => {
    expect(bugs.length).toBeGreaterThanOrEqual(40)
    expect(new Set(bugs.map(({ name }) => name)).size).toBe(bugs.length)
    took.sort((a, b) => a - b)
    const median = took[Math.floor(took.length / 2)]
    process.stdout.write(
      `planted bugs: ${took.length} of ${bugs.length} found, median ${median} seeds, most ${took.at(-1)}\n`,
    )
  })
})
