// Searches for stale reads across threads and processes, while nodes and holder processes are killed. The
// same search must find stale reads in each build that has one check disabled (stale-plants.mjs).

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { bundleNodes, copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { sharedDirectory } from '../../processes/members.js'
import { seeds } from '../../support/runs.js'
import { hunt } from './stale.js'
import { lines } from './stale-plants.mjs'

const timeout = 600_000
/** These checks only matter when a thread closes or is cut off, so their runs need no random changes. */
const needNoChanges = ['the cluster is closed', 'the link is cut', 'its deletion could not be stored']

// RINGSPUN_RUNS=3 runs three seeds.
test.each(seeds(1, 1))(
  'another thread reads no stale value during 3,000 changes (seed %i)',
  { timeout },
  async (seed) => {
    const { hits, faults, first } = await hunt({ seed, steps: 3_000 })
    expect({ faults, first }).toEqual({ faults: 0, first: [] })
    expect(hits).toBeGreaterThan(100_000)
  },
)

test.each(seeds(1, 1))(
  'another process reads no stale value while holder processes are killed (seed %i)',
  { timeout },
  async (seed) => {
    const { hits, faults, first } = await hunt({ seed, steps: 1_500, dir: sharedDirectory() })
    expect({ faults, first }).toEqual({ faults: 0, first: [] })
    expect(hits).toBeGreaterThan(100_000)
  },
)

test.each(seeds(1, 1))(
  'a socket client reads no stale value while holder processes are stopped and killed (seed %i)',
  { timeout },
  async (seed) => {
    const { hits, faults, first } = await hunt({ seed, steps: 400, dir: sharedDirectory(), memory: 'socket' })
    expect({ faults, first }).toEqual({ faults: 0, first: [] })
    expect(hits).toBeGreaterThan(200)
  },
)

test.each(Object.keys(lines))(
  'stale reads are detected in a build that ignores this condition: %s',
  { timeout },
  async (line) => {
    const home = mkdtempSync(join(tmpdir(), 'ringspun-stale-'))
    onTestFinished(() => rmSync(home, { recursive: true, force: true }))
    const copy = copyBuild(home)
    await plant(copy, new URL('./stale-plants.mjs', import.meta.url).href, line)
    await bundleNodes(copy)
    const steps = needNoChanges.includes(line) ? 0 : 1_000
    const dist = `${pathToFileURL(copy).href}/`
    // Some stale values are visible for only a few milliseconds, during which the reader may have no CPU.
    let faults = 0
    for (let seed = 1; seed <= 5 && faults === 0; seed++) faults = (await hunt({ dist, seed, steps })).faults
    expect(faults).toBeGreaterThan(0)
  },
)
