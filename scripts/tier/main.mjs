// Checks that no host serves a removed value for longer than the documented bound, while a real Redis Cluster
// suffers the faults in faults.mjs. It needs a build, and Redis 7 or Valkey.
//
//     node scripts/tier/main.mjs [--seed 1] [--seeds 1] [--jobs 1] [--rounds 3] [--timeout 500]
//       [--fault NAME]... [--client ioredis|node-redis] [--library PACKAGE_OR_FOLDER]
//       [--server redis-server] [--build FOLDER]...
//
// The hosts take turns among the builds. A seed repeats the faults, but not the timing of the calls. A round
// takes 10 to 25 seconds, which it mostly spends waiting.

import { createRequire } from 'node:module'
import { resolve } from 'node:path'
import { parseArgs } from 'node:util'
import { verifyEveryMs } from '../../dist/adapters/redis-tier/watcher.js'
import { root } from '../upgrades/releases.mjs'
import { faults } from './faults.mjs'
import { clients } from './host.mjs'
import { checkSeed } from './run.mjs'

const { values: flags } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    seeds: { type: 'string', default: '1' },
    jobs: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '3' },
    timeout: { type: 'string', default: '500' },
    fault: { type: 'string', multiple: true, default: Object.keys(faults).filter((name) => name !== 'none') },
    client: { type: 'string', default: 'ioredis' },
    library: { type: 'string' },
    server: { type: 'string', default: 'redis-server' },
    build: { type: 'string', multiple: true, default: [root] },
  },
})
for (const name of ['seed', 'seeds', 'jobs', 'rounds', 'timeout'])
  if (!/^\d+$/.test(flags[name]) || (name !== 'seed' && Number(flags[name]) === 0))
    throw new Error(`--${name} must be a positive integer`)
for (const [names, known] of [
  [flags.fault, faults],
  [[flags.client], clients],
]) {
  const unknown = names.find((name) => !Object.hasOwn(known, name))
  if (unknown !== undefined) throw new Error(`${unknown} is not one of ${Object.keys(known).join(', ')}`)
}

const timeout = Number(flags.timeout)
const options = {
  ...flags,
  faults: flags.fault,
  rounds: Number(flags.rounds),
  builds: flags.build.map((folder) => resolve(folder)),
  library: createRequire(import.meta.url)(
    flags.library ?? (flags.client === 'ioredis' ? 'ioredis' : 'redis'),
  ),
  timeout,
  boundMs: verifyEveryMs + 2 * timeout,
}

/** Prints the result of a seed, and returns whether it has passed. */
async function report(seed) {
  try {
    const { rounds, counts } = await checkSeed(seed, options)
    const problems = rounds.flatMap(({ fault, problems: [first, ...more] }) =>
      first === undefined ? [] : `${fault}: ${first}${more.length > 0 ? `, and ${more.length} more` : ''}`,
    )
    if (counts.removals === 0 || counts.loads > counts.reads / 2) problems.push('the cache was hardly in use')
    const ages = rounds.map(({ fault, oldestMs }) => `${fault} ${Math.round(oldestMs)} ms`).join(', ')
    const calls = Object.entries(counts).map(([name, count]) => `${name} ${count}`)
    const verdict = problems.length === 0 ? 'ok' : 'FAILED'
    console.log(
      [`seed ${seed} ${verdict}: oldest value after ${ages}; ${calls.join(', ')}`, ...problems].join('\n  '),
    )
    return problems.length === 0
  } catch (error) {
    console.log(`seed ${seed} FAILED to run:`, error)
    return false
  }
}

const waiting = Array.from({ length: Number(flags.seeds) }, (_, index) => Number(flags.seed) + index)
let passed = 0
await Promise.all(
  Array.from({ length: Number(flags.jobs) }, async () => {
    while (waiting.length > 0) if (await report(waiting.shift())) passed++
  }),
)
console.log(
  `${passed} of ${flags.seeds} seeds passed with ${flags.client}, with a bound of ${options.boundMs} ms`,
)
// A client that was closed during a fault may still be trying to reconnect.
process.exit(passed === Number(flags.seeds) ? 0 : 1)
