// Upgrades and rolls back three workers under PM2, with traffic (shop.mjs, traffic.mjs). No request may
// fail, except for the writes in flight when a holder is killed, and nothing acknowledged may be lost.
// It prints the slowest request of each kind. Calls have the default timeout, except on a machine that takes
// more than 30 ms to start Node.js. A busy machine needs a longer --timeout.
//
//     node scripts/upgrades/check-upgrades.mjs [SCENARIO ...] [--commit HASH]... [--timeout MS]
//
// A scenario is a release with any modifiers, such as layout+socket+kill:
//     patch, layout   a new version number; also another memory layout and message encoding
//     commit          from the build of each --commit, by default the previous release
//     socket          shared: { memory: 'socket' }
//     cores           8 nodes on a machine with 8 cores, instead of 3 nodes
//     kill, absent    the holder is killed between the install and the reload, or while the package is absent

import { execFile, execFileSync } from 'node:child_process'
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { rename, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { parseArgs, promisify } from 'node:util'
import { pinned } from '../package/versions.mjs'
import { buildCommit, fakeCores, install, lastRelease, nextVersion, releases, root } from './releases.mjs'
import { Traffic, until } from './traffic.mjs'

const options = { commit: { type: 'string', multiple: true }, timeout: { type: 'string' } }
const { values: given, positionals } = parseArgs({ options, allowPositionals: true })
const all = ['patch', 'layout'].flatMap((release) =>
  ['', '+socket', '+kill', '+absent', '+cores'].map((more) => release + more),
)
const cores = 8
const home = mkdtempSync(join(tmpdir(), 'ringspun-upgrades-'))
const env = {
  ...process.env,
  PM2_HOME: join(home, 'pm2'),
  RINGSPUN_CACHE_DIR: home,
  PM2_DISABLE_VERSION_CHECK: 'true',
}
const run = (command, args, cwd = home) => promisify(execFile)(command, args, { cwd, env, timeout: 300_000 })
const pm2 = (...args) => run(join(home, 'tools/node_modules/.bin/pm2'), args)

/** A handover starts a process, so its time grows with that of a bare Node.js. Undefined is the default. */
function timeoutForMachine() {
  const startMs = Array.from({ length: 5 }, () => {
    const startedAt = performance.now()
    execFileSync(process.execPath, ['-e', ''])
    return performance.now() - startedAt
  })
  const slowdown = Math.min(...startMs) / 30
  return slowdown > 1 ? Math.round(5_000 * slowdown) : undefined
}

const timeout = given.timeout ? Number(given.timeout) : timeoutForMachine()
console.log(`  timeout of calls: ${timeout ? `${timeout} ms` : 'the default'}`)

async function startShop(app, modifiers) {
  const settings = {
    memory: modifiers.includes('socket') ? 'socket' : undefined,
    nodes: modifiers.includes('cores') ? cores : 3,
    timeout,
  }
  cpSync(new URL('shop.mjs', import.meta.url), join(app, 'shop.mjs'))
  const shop = {
    name: 'shop',
    cwd: app,
    script: 'shop.mjs',
    exec_mode: 'cluster',
    instances: 3,
    wait_ready: true,
    // PM2's instrumentation only slows the start of a worker.
    pmx: false,
    vizion: false,
    kill_timeout: 60_000,
    listen_timeout: 60_000,
    env: { SHOP: JSON.stringify(settings) },
  }
  writeFileSync(join(app, 'pm2.json'), JSON.stringify({ apps: [shop] }))
  await pm2('start', join(app, 'pm2.json'))
  return new Traffic(Number(readFileSync(join(app, 'port'), 'utf8')))
}

/** Copies a release before the traffic starts, because that blocks the thread that times the requests. */
function stage(replacements, from) {
  const staged = mkdtempSync(join(home, 'release-'))
  install(staged, replacements, from)
  return staged
}

/** Installs a staged release, reloads the workers, and waits until the holder runs that release too. */
async function deploy(app, traffic, modifiers, staged) {
  const holders = () => [
    ...readFileSync(join(app, 'data/processes/log'), 'utf8').matchAll(
      /holder process (\d+) is serving .* (\S+)$/gm,
    ),
  ]
  const expect = async (what, isDone) =>
    (await until(isDone)) || traffic.problems.push(`expected that ${what}`)
  const killHolder = async () => {
    const before = holders()
    traffic.noteKill()
    process.kill(Number(before.at(-1)[1]), 'SIGKILL')
    await expect(
      'the workers start a holder of their release',
      () => holders()[before.length]?.[2] === before.at(-1)[2],
    )
    await sleep(1_000)
  }
  const replaced = modifiers.includes('absent') ? 'node_modules' : 'node_modules/ringspun'
  await rm(join(app, replaced), { recursive: true })
  if (modifiers.includes('absent')) await killHolder()
  await rename(join(staged, replaced), join(app, replaced))
  const { version } = JSON.parse(readFileSync(join(app, 'node_modules/ringspun/package.json'), 'utf8'))
  if (modifiers.includes('kill')) await killHolder()
  writeFileSync(join(app, 'loops'), '')
  await pm2('reload', 'shop')
  await expect(`the holder runs ${version}`, () => holders().at(-1)[2] === version)
  if (!modifiers.includes('socket'))
    await expect('the workers share memory', async () => (await traffic.ask('sharesMemory')).result)
  if (modifiers.includes('cores'))
    await expect(`the holder has ${cores} nodes`, async () => (await traffic.ask('nodesUp')).result === cores)
  const sums = () => readFileSync(join(app, 'loops'), 'utf8').split('\n').slice(0, -1)
  await expect('a loop continues after the handover', () => sums().length > 0)
  await sleep(1_000)
  for (const sum of sums())
    if (sum !== '0') traffic.problems.push(`a loop across the handover ended with: ${sum}`)
}

async function check(scenario, commit) {
  const [release, ...modifiers] = scenario.split('+')
  const isKnown =
    ['patch', 'layout', 'commit'].includes(release) &&
    modifiers.every((each) => /^(socket|cores|kill|absent)$/.test(each))
  if (!isKnown) throw new Error(`there is no scenario ${scenario}`)
  const app = mkdtempSync(join(home, 'app-'))
  const old = commit === undefined ? root : buildCommit(commit, join(app, 'earlier'))
  const machine = modifiers.includes('cores') ? [fakeCores(cores)] : []
  install(app, machine, old)
  const upgrade = stage([...machine, ...(releases[release] ?? [])], root)
  const rollback = stage(machine, old)
  const slowest = {}
  const traffic = await startShop(app, modifiers)
  try {
    await sleep(2_000)
    await deploy(app, traffic, modifiers, upgrade)
    slowest.upgrade = traffic.takeSlowest()
    await deploy(app, traffic, modifiers, rollback)
  } finally {
    await traffic.stop()
  }
  slowest.rollback = traffic.takeSlowest()
  await until(async () => (await traffic.losses()).length === 0)
  const problems = [...traffic.problems, ...(await traffic.losses())]
  const { result: jobWaitMs } = await traffic.ask('jobWaitMs')
  await pm2('delete', 'shop')
  const { requests, inDoubt } = traffic
  const figures = `${requests} requests, ${inDoubt.length} indeterminate, a job waited up to ${jobWaitMs} ms`
  console.log(
    `  ${problems.length === 0 ? 'ok   ' : 'FAIL '} ${scenario} ${commit ?? nextVersion}: ${figures}`,
  )
  // The summary of CI repeats the line after a failure.
  for (const problem of problems.slice(0, 10)) console.log(`        ${problem}`)
  for (const [phase, byAction] of Object.entries(slowest)) {
    const times = Object.entries(byAction).map(([action, ms]) => `${action} ${ms}`)
    console.log(`        slowest in the ${phase}, in ms: ${times.sort().join(', ')}`)
  }
  if (problems.length === 0) return
  console.log(readFileSync(join(app, 'data/processes/log'), 'utf8').slice(-3_000))
  process.exitCode = 1
}

try {
  await run('npm', [
    'install',
    '--no-audit',
    '--no-fund',
    '--prefer-offline',
    '--prefix',
    join(home, 'tools'),
    pinned('pm2'),
  ])
  try {
    for (const scenario of positionals.length > 0 ? positionals : [...all, 'commit']) {
      if (!scenario.startsWith('commit')) await check(scenario)
      else for (const commit of given.commit ?? [lastRelease]) await check(scenario, commit)
    }
  } finally {
    await pm2('kill')
  }
} finally {
  rmSync(home, { recursive: true, force: true, maxRetries: 10 })
}
