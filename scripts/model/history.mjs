// One seed of the model test: a directory goes through several runs, each with another release and other
// options. A run ends with a graceful shutdown, kill -9, a restore from a backup or the loss of a store.

import { execFileSync, fork } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Choices, hour, MiB } from './choices.mjs'
import { startHome } from './home.mjs'
import { newBucket, restarted } from './model.mjs'

const runsPerSeed = 5
const runMsMax = 180_000

/** The steps that the previous release is known to get wrong, with the version that fixed them. */
const fixedIn = {
  // An update or a transaction made an expiring key permanent.
  keptExpiry: '0.10.0',
  // A w below the stored dw was refused, unless the call also lowered dw.
  lowersDw: '0.10.0',
  // These changes were refused.
  changeExactQuorums: '0.10.0',
  changeExactDurability: '0.10.0',
  leaveExact: '0.10.0',
  makeAnyExact: '0.10.0',
}

/** Describes the build in a folder. */
export function releaseIn(folder, isPlanted = false) {
  const { version } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'))
  const faults = Object.keys(fixedIn).filter(
    (step) => version.localeCompare(fixedIn[step], 'en', { numeric: true }) < 0,
  )
  const entry = pathToFileURL(join(folder, 'dist', isPlanted ? 'index.js' : 'ringspun.js')).href
  return { folder, version, faults, entry, isPlanted }
}

function firstState(seed, choose, hasHome, isInMemory) {
  // The model does not predict evictions, so only histories with small values have buckets in memory.
  const fitsInMemory = choose.oneOf(true, false) || isInMemory
  return {
    seed,
    fitsInMemory,
    sizes: fitsInMemory ? [10, 300] : choose.oneOf([10, 300, 3_000], [10, 3_000, 9_000, 40_000]),
    nodes: choose.oneOf(3, 3, 4),
    buckets: [
      newBucket('x'),
      newBucket('y', choose.bucketOptions()),
      newBucket('z', hasHome ? choose.homedOptions() : choose.bucketOptions()),
    ],
    counters: newBucket('counters', { durability: 'disk', dw: 1 }),
    cache: newBucket('pages', { keep: 'restart', ttl: hour }),
    versions: 0,
    steps: 0,
    tolerated: 0,
  }
}

function planRuns({ fitsInMemory, nodes }, choose, current, earlier) {
  const releases = Array.from({ length: runsPerSeed }, () =>
    choose.oneOf(current, current, choose.oneOf(...earlier) ?? current),
  )
  const store = choose.below(3) === 0 ? 'sqlite' : 'rocksdb'
  const modes = [
    { routing: 'server' },
    { shared: { lingerMs: 0 } },
    { shared: { lingerMs: 0, memory: 'socket' } },
  ]
  let quorums = { n: 3, r: 2, w: 2 }
  return releases.map((release, at) => {
    if (choose.below(3) === 0 && !release.faults.includes('changeQuorums')) quorums = choose.quorums()
    const options = {
      nodes,
      ...(at === 0 && { partitions: choose.oneOf(8, 16), store }),
      ...quorums,
      durability: choose.oneOf('disk', 'disk', 'os', fitsInMemory ? 'memory' : 'disk'),
      dw: choose.oneOf(1, 1, 1, 0),
      ttl: choose.oneOf(0, 0, hour),
      conflicts: at === 0 ? 'siblings' : choose.oneOf('siblings', 'last-write-wins'),
      clockEntries: choose.oneOf(30, 40),
      threads: choose.oneOf(0, 0, 0, 0, 0, 1, 1, 3),
      memory: (fitsInMemory ? 32 : choose.oneOf(4, 4, 32)) * MiB,
      ...choose.oneOf({}, {}, choose.oneOf(...modes)),
    }
    const next = releases[at + 1]
    // The holder and the commands run bundles, which have no planted bugs.
    if (release.isPlanted) Object.assign(options, { shared: false, threads: 0 })
    const ends = ['close', 'close', release.isPlanted ? 'close' : 'restore']
    if (!options.shared) ends.push('kill', 'kill', 'kill')
    if (!next?.faults.includes('wipeNode')) ends.push('loseStore')
    return {
      ...release,
      number: at + 1,
      options,
      steps: next ? choose.oneOf(3, 70, 70) : 0,
      watch: choose.oneOf('never', 'at once', 'at once', 'after a repair'),
      end: next ? choose.oneOf(...ends) : 'close',
      // That release would report the interim quorums of an exact bucket that is still being copied.
      mustFinishExactCopies: next?.faults.includes('changeExactQuorums'),
    }
  })
}

/** A short history takes every kind of write, crashes, and continues once, all without worker threads. */
function shorten([first, second]) {
  return [
    { ...first, hasTour: true, watch: 'after a repair', end: 'kill' },
    { ...second, watch: 'at once', end: 'close' },
  ].map((plan) => ({ ...plan, steps: 15, options: { ...plan.options, shared: false, threads: 0 } }))
}

function command({ folder }, ...args) {
  execFileSync(process.execPath, [join(folder, 'dist/cli/main.cjs'), ...args], {
    stdio: 'pipe',
    timeout: runMsMax,
  })
}

async function runInChild(state, plan, trace) {
  const child = fork(new URL('run.mjs', import.meta.url), {
    serialization: 'advanced',
    silent: true,
    timeout: runMsMax,
    killSignal: 'SIGKILL',
  })
  for (const output of [child.stdout, child.stderr]) output.on('data', (text) => trace.push(text))
  let result
  child.once('message', (message) => {
    result = message
    child.kill('SIGKILL')
  })
  child.send({ state, plan })
  const [code, signal] = await once(child, 'close')
  try {
    if (plan.options.shared) command(plan, 'stop', '--dir', plan.options.dir)
  } catch {
    // The holder has already exited by itself. Otherwise, the next run fails to open the directory.
  }
  return result ?? { failure: `the run hung or crashed (${signal ?? code})` }
}

/**
 * Returns a `summary`, or a `failure` with the `steps` that led to it. With `isInMemory`, buckets are
 * memory-only until a step makes them durable.
 */
export async function checkSeed(
  seed,
  { scratch, current, earlier = [], isShort = false, isInMemory = false },
) {
  const choose = new Choices(seed, 0)
  const top = mkdtempSync(join(scratch, 'seed-'))
  const [trace, ends] = [[], []]
  const hasHome = choose.below(4) === 0 && !isShort && !current.isPlanted && !current.faults.includes('home')
  let state = firstState(seed, choose, hasHome, isInMemory)
  // scripts/upgrades/check-home.mjs checks that releases can share a home.
  const plans = planRuns(state, choose, current, hasHome ? [] : earlier)
  if (isInMemory) for (const { options } of plans) options.durability = 'memory'
  let home
  let dir = join(top, '0')
  try {
    if (hasHome) home = await startHome(top, current)
    for (const plan of isShort ? shorten(plans) : plans) {
      trace.push(`  run ${plan.number} of version ${plan.version} with ${JSON.stringify(plan.options)}\n`)
      const options = { ...plan.options, dir, ...(home && { home: home.module }) }
      const result = await runInChild(state, { ...plan, options }, trace)
      if (result.failure !== undefined) throw new Error(result.failure)
      state = result.state
      for (const model of state.buckets) restarted(model)
      ends.push(`${plan.version}${options.shared ? ' shared' : ''} ${result.end}`)
      if (result.end === 'restore') {
        const backup = `${dir}.rsb`
        dir = join(top, String(plan.number))
        command(current, 'restore', backup, '--dir', dir, '--partitions', '8')
      } else if (result.end === 'loseStore') {
        const stores = readdirSync(dir).filter((name) => /^node-\d+$/.test(name))
        rmSync(join(dir, choose.oneOf(...stores)), { recursive: true })
      }
    }
    return {
      summary: `${state.steps} steps${home ? ' with a home' : ''}, ${state.tolerated} transient errors (${ends.join(', ')})`,
    }
  } catch (error) {
    return { failure: error.message, steps: trace.join('') }
  } finally {
    await home?.close()
    rmSync(top, { recursive: true, force: true, maxRetries: 9 })
  }
}
