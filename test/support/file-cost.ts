// Measures each test file for the summary of .ci/run, on Linux. The CPU time includes all threads and the
// child processes that have exited, but not a holder process that outlives its parent.

import { appendFileSync, readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { afterAll, expect } from 'vitest'

const ticksPerSecond = 100

/** Returns the sum of the fields utime, stime, cutime and cstime of proc(5). */
function cpuSeconds(): number {
  const stat = readFileSync('/proc/self/stat', 'utf8')
  const afterName = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
  return afterName.slice(11, 15).reduce((sum, ticks) => sum + Number(ticks), 0) / ticksPerSecond
}

/** When the test file ends, appends its CPU seconds, its elapsed seconds and its path to `table`. */
export function recordCost(table: string): void {
  const file = relative('.', expect.getState().testPath as string)
  const [cpuBefore, startedAt] = [cpuSeconds(), process.uptime()]
  afterAll(() => {
    const seconds = [cpuSeconds() - cpuBefore, process.uptime() - startedAt]
    appendFileSync(table, `${seconds.map((each) => each.toFixed(1).padStart(8)).join('')}  ${file}\n`)
  })
}
