// Fuzzes the parsers of external input, each in its own process with a 128 MB heap. A run fails on a crash, a
// hang, an untyped error, or CPU time that grows faster than the input. Run `npm run build` first.
//
//     node scripts/fuzz/main.mjs [--seconds CPU_SECONDS_PER_TARGET] [--seed N] [TARGET ...]

import { fork } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { Worker } from 'node:worker_threads'
import fc from 'fast-check'
import { targets } from './targets.mjs'

const { values: options, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    seconds: { type: 'string', default: '30' },
    seed: { type: 'string', default: '1' },
    folder: { type: 'string' },
  },
})

const KiB = 1024
/** One step that takes this much CPU time is a hang. Elapsed time would depend on the machine's load. */
const hangCpuSeconds = 60
/** Inputs grow by this factor. With a quadratic parser, the cost per byte would grow by the same factor. */
const growth = 8
/** Garbage collection alone can almost quadruple the cost per byte when an input nearly fills the heap. */
const costGrowthMax = 5
/** Shorter runs are dominated by noise. */
const measurableMs = 100

const binary = (text) => (typeof text === 'string' ? Buffer.from(text, 'latin1') : text)

function cpuMs() {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

function casesOf({ samples, tokens }) {
  const place = fc.noBias(fc.nat(2 ** 20))
  const insertion = fc.oneof(
    fc.constantFrom('', ...tokens),
    fc.constantFrom(...samples),
    fc.uint8Array({ maxLength: 4 }).map((bytes) => Buffer.from(bytes)),
  )
  const edit = fc.record({ at: place, removed: fc.constantFrom(0, 0, 1, 'same', 'same', 7, 1e9), insertion })
  return fc.record({
    sample: fc.constantFrom(...samples),
    edits: fc.array(edit, { minLength: 1, maxLength: 4 }),
    chunkBytes: fc.constantFrom(1, 7, 64 * KiB),
    choice: fc.nat(3),
    repeated: fc.record({ at: place, length: fc.integer({ min: 1, max: 24 }) }),
  })
}

function mutated({ sample, edits }) {
  return edits.reduce((bytes, { at, removed, insertion }) => {
    const from = at % (bytes.length + 1)
    const end = from + (removed === 'same' ? insertion.length : removed)
    return Buffer.concat([bytes.subarray(0, from), binary(insertion), bytes.subarray(end)])
  }, binary(sample))
}

/** Returns the function that reports progress. A thread keeps watch, because a loop would block a timer. */
function startWatchdog() {
  const program = `
    const seconds = () => process.cpuUsage().user / 1e6
    let last = seconds()
    require('node:worker_threads').parentPort.on('message', () => { last = seconds() })
    setInterval(() => seconds() - last > ${hangCpuSeconds} && process.kill(process.pid, 'SIGKILL'), 1000)`
  const worker = new Worker(program, { eval: true })
  worker.unref()
  return () => worker.postMessage(null)
}

/** Runs in the child process. */
async function fuzz(target, folder) {
  const reportProgress = startWatchdog()
  const totals = { inputs: 0, refused: 0, grown: 0, costGrowth: 0 }
  const run = async (bytes, chunkBytes, choice) => {
    const startedAt = cpuMs()
    totals.inputs++
    try {
      await target.run(bytes, chunkBytes, choice, folder)
    } catch (error) {
      if (!(error instanceof target.error)) {
        writeFileSync(join(folder, 'input'), bytes)
        throw error
      }
      totals.refused++
    }
    return cpuMs() - startedAt
  }
  const checkGrowth = async (parts, smallBytes, choice) => {
    const [prefix, part, suffix] = parts.map(binary)
    const count = Math.ceil(smallBytes / part.length)
    const [small, large] = [count, growth * count].map((times) =>
      Buffer.concat([prefix, Buffer.alloc(times * part.length, part), suffix]),
    )
    // The input is saved first, because running out of memory leaves no chance to do so.
    writeFileSync(join(folder, 'input'), large)
    let [smallMs, largeMs, ratio] = [0, Number.POSITIVE_INFINITY, Number.POSITIVE_INFINITY]
    for (let attempt = 0; attempt < 3 && ratio > costGrowthMax; attempt++) {
      reportProgress()
      smallMs = Math.max(smallMs, await run(small, 4 * KiB, choice), measurableMs / growth)
      largeMs = Math.min(largeMs, await run(large, 4 * KiB, choice))
      ratio = largeMs / smallMs / growth
    }
    if (ratio > costGrowthMax)
      throw new Error(`${small.length} bytes took ${smallMs} ms, ${large.length} ${largeMs} ms`)
    totals.grown++
    totals.costGrowth = Math.max(totals.costGrowth, ratio)
  }
  const until = cpuMs() + 1000 * Number(options.seconds)
  for (let round = 0; cpuMs() < until; round++) {
    const cases = fc.sample(casesOf(target), { seed: Number(options.seed) * 1e6 + round, numRuns: 500 })
    for (const each of cases) await run(mutated(each), each.chunkBytes, each.choice)
    const last = cases.at(-1)
    const bytes = Buffer.concat([mutated(last), binary('\n')])
    const at = last.repeated.at % bytes.length
    const parts = [bytes.subarray(0, at), bytes.subarray(at, at + last.repeated.length), bytes.subarray(at)]
    await checkGrowth(parts, 32 * KiB, last.choice)
  }
  // Some paths are reached only below the size limits, and others only above them.
  for (const parts of target.expensive)
    for (const smallBytes of [120 * KiB, 1024 * KiB])
      for (const choice of [0, 1]) await checkGrowth(parts, smallBytes, choice)
  return { ...totals, cpuSeconds: cpuMs() / 1000 }
}

/** Resolves with whether the target passed. */
function supervise(name) {
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-fuzz-'))
  const args = [name, '--seconds', options.seconds, '--seed', options.seed, '--folder', folder]
  const child = fork(fileURLToPath(import.meta.url), args, { execArgv: ['--max-old-space-size=128'] })
  let totals
  child.on('message', (message) => {
    totals = message
  })
  return new Promise((resolve) => {
    child.once('close', (code, signal) => {
      if (totals === undefined) {
        console.log(
          `${name}: FAILED (${signal === 'SIGKILL' ? 'hang' : (signal ?? code)}); see ${folder}/input`,
        )
        return resolve(false)
      }
      const { inputs, refused, grown, costGrowth, cpuSeconds } = totals
      const growthText = `${grown} grown ${growth}-fold, cost per byte up to ${costGrowth.toFixed(1)}x`
      console.log(
        `${name}: ok, ${inputs} inputs (${refused} refused), ${growthText}, ${cpuSeconds.toFixed(0)} s CPU`,
      )
      rmSync(folder, { recursive: true })
      resolve(true)
    })
  })
}

const unknown = positionals.find((name) => !Object.hasOwn(targets, name))
if (unknown !== undefined) {
  console.error(`unknown target ${unknown}; the targets are ${Object.keys(targets).join(', ')}`)
  process.exitCode = 64
} else if (options.folder !== undefined) {
  process.send(await fuzz(targets[positionals[0]], options.folder), () => process.disconnect())
} else {
  for (const name of positionals.length > 0 ? positionals : Object.keys(targets))
    if (!(await supervise(name))) process.exitCode = 1
}
