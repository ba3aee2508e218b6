// Tests the simulation of processes: each planted bug must be detected by a check that is meant for it.

import { mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { planOf } from '../../../build/simulation/processes/plan.js'
import { runProcesses } from '../../../build/simulation/processes/run-processes.js'
import { copyBuild, plant } from '../../../scripts/copy-build.mjs'
import { isInSlice } from '../../support/rotation.js'
import { processBugs } from './planted/processes.mjs'

const runsMax = 100

describe.runIf(process.platform === 'linux')('the simulation of processes', () => {
  let folder: string
  let build: string

  beforeAll(async () => {
    folder = realpathSync(mkdtempSync(join(tmpdir(), 'ringspun-planted-')))
    build = copyBuild(folder)
    await plant(build, new URL('./planted/processes.mjs', import.meta.url).href)
  })

  afterAll(() => {
    vi.unstubAllEnvs()
    rmSync(folder, { recursive: true, force: true })
  })

  async function hunt({ near, uses, found }) {
    for (let seed = near, runs = 0; runs < runsMax; seed++) {
      if (!uses(planOf(seed))) continue
      runs++
      const { violations } = await runProcesses(seed, { build })
      if (violations.some(({ check }) => found.includes(check))) return seed
    }
    return undefined
  }

  // With a period of four, every slice has a bug to detect.
  for (const bug of processBugs.filter((_, position) => isInSlice(position, 4))) {
    it(`detects that ${bug.name}`, { retry: 0 }, async () => {
      vi.stubEnv('RINGSPUN_PLANTED', bug.name)
      const seed = await hunt(bug)
      expect(seed, `detected within ${runsMax} runs`).toBeDefined()
      // Setting `near` to this seed saves the search.
      if (seed !== bug.near) process.stdout.write(`detected by seed ${seed}: ${bug.name}\n`)
      vi.stubEnv('RINGSPUN_PLANTED', '')
      expect((await runProcesses(seed, { build })).violations).toEqual([])
    })
  }
})
