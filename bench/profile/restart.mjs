// What does a restart with data cost an application? Fills a store with rows of about 300 bytes, and opens a
// new copy of it for each program: a short script, a loop of gets, a service that is measured for its first
// ten seconds, and a process without requests. Each program is a new process with `threads: 3`.
//
//     --objects N       the number of rows (300000)
//     --rounds N        the number of runs of each program, whose medians are reported (3)
//     --against NAME    also measure a commit or a built checkout
//     --dir DIR         where to put the stores

import { execFileSync } from 'node:child_process'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { checkOptions, wholeNumber } from '../arguments.mjs'
import { buildsToCompare } from '../builds.mjs'
import { alternate, diskDirectory, table } from '../tools.mjs'

const worker = fileURLToPath(new URL('restart-worker.mjs', import.meta.url))

function runProgram(job) {
  return JSON.parse(execFileSync(process.execPath, [worker, JSON.stringify(job)]))
}

/** Fills a build's stores, and returns a contestant that runs every program on a copy of them. */
function prepare(build, folder, objects) {
  const [empty, full, copy] = ['empty', 'full', 'copy'].map((name) => join(folder, name))
  runProgram({ program: 'fill', build, dir: empty, objects: 0 })
  runProgram({ program: 'fill', build, dir: full, objects })
  const restart = (program, store) => {
    rmSync(copy, { recursive: true, force: true })
    cpSync(store, copy, { recursive: true })
    return runProgram({ program, build, dir: copy, objects })
  }
  const run = () => ({
    'Script with 20 gets, empty store: CPU seconds': restart('script', empty).cpuSeconds,
    'Script with 20 gets: CPU seconds': restart('script', full).cpuSeconds,
    'First 1,000 gets, one at a time: ms': restart('loop', full).ms,
    ...serviceFigures(restart('service', full)),
    'Seconds until the rows are in memory, without requests': restart('idle', full).warmSeconds,
  })
  return { run }
}

function serviceFigures({ cores, getP99, putP99, warmSeconds }) {
  return {
    'Service in its first ten seconds: cores': cores,
    'Service: p99 of gets, ms': getP99,
    'Service: p99 of puts, ms': putP99,
    'Seconds until the rows are in memory, with the service': warmSeconds,
  }
}

export async function run({ options }) {
  checkOptions(options, ['objects', 'rounds', 'against', 'dir'])
  const objects = wholeNumber('objects', options.objects ?? '300000', 1)
  const rounds = wholeNumber('rounds', options.rounds ?? '3', 1)
  const { dir, remove } = diskDirectory(options.dir)
  try {
    const builds = buildsToCompare(options.against, dir)
    const contestants = builds.map(([, build], at) => prepare(build, join(dir, `stores-${at}`), objects))
    const measured = await alternate(contestants, rounds)
    const results = Object.keys(measured[0].rounds[0]).map((figure) => ({
      figure,
      ...Object.fromEntries(builds.map(([label], at) => [label, measured[at][figure]])),
    }))
    table(results)
    return results
  } finally {
    remove()
  }
}
