// Runs a search with the simulation of processes from the command line, and the seeds of its known faults.

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'
import { knownFaults } from '../../../build/simulation/processes/known-faults.js'
import { runProcesses } from '../../../build/simulation/processes/run-processes.js'

const root = fileURLToPath(new URL('../../..', import.meta.url))

function sim(...args: string[]) {
  return spawnSync(process.execPath, ['build/simulation/cli/main.js', ...args], {
    cwd: root,
    encoding: 'utf8',
  })
}

describe.runIf(process.platform === 'linux')('a search with the simulation of processes', () => {
  it.each(knownFaults)('still finds this known fault in seed $seed: $name', async ({ name, seed }) => {
    const { excused, violations } = await runProcesses(seed)
    expect(excused, 'remove a fixed fault from known-faults.ts, and pin its seed').toContain(name)
    expect(violations).toEqual([])
  })

  it('runs the same plan in another order under another schedule', async () => {
    const [first, second] = [await runProcesses(6), await runProcesses(6, { schedule: 1 })]
    expect(second.digest).not.toBe(first.digest)
    expect(second.faults).toEqual(first.faults)
  })

  it('compares two builds, and fails if its seeds miss a required condition', () => {
    const { status, stdout } = sim('--processes', '--seeds', '6', '--against', root, '--require-conditions')
    expect(stdout).toContain('1 seeds, 0 failed')
    expect(stdout).toContain('0 differences between the builds in 1 seed')
    expect(stdout).toContain('FAILED because no seed reached the condition')
    for (const { name } of knownFaults) expect(stdout).toContain(name)
    expect(status).toBe(1)
  })

  it('refuses its options where they would have no effect', () => {
    expect(sim('--against', root).stderr).toContain('--against needs --processes')
    expect(sim('--processes', '--seeds', '6', '--trace', '--against', root).stderr).toContain(
      '--against cannot be combined with --trace',
    )
  })
})
