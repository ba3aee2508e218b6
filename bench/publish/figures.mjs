// Measures every figure of docs/reference/performance.md in one run, and rewrites that page's tables and the
// README's ratios. It takes about ten minutes, and needs an idle Linux machine with redis-server and
// redis-benchmark. `--measure NAME,NAME` runs only those benchmarks, and leaves the other tables as they are.

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { checkOptions, UsageError } from '../arguments.mjs'
import { withBlock, withTable } from './figures-page.mjs'
import { headlines, renderers } from './figures-tables.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const { version, devDependencies } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'))

/** The arguments of each benchmark. Each runs in a process of its own. */
const benchmarks = {
  breadth: [],
  'cache-aside': ['--only', 'memory'],
  cache: ['--only', 'single'],
  socket: [],
  server: ['--requests', '200000'],
}

export async function run({ options }) {
  checkOptions(options, ['measure'])
  const names = options.measure?.split(',') ?? Object.keys(benchmarks)
  if (!names.every((name) => Object.hasOwn(benchmarks, name)))
    throw new UsageError(`--measure takes ${Object.keys(benchmarks).join(', ')}; got "${options.measure}"`)
  rewrite('docs/reference/performance.md', { peers: describePeers() }, withBlock)
  const blocks = {}
  for (const name of names) {
    const load = (await isBusy()) ? 'while other programs kept the machine busy' : 'otherwise idle'
    execFileSync(process.execPath, [`${root}/bench/main.mjs`, name, ...benchmarks[name]], {
      stdio: 'inherit',
    })
    const { machine, results } = JSON.parse(readFileSync(`${root}/bench/results/${name}.json`, 'utf8'))
    const versions = `ringspun ${version}, Node.js ${machine.node.slice(1)}, ${machine.cpu} with ${machine.cores} cores, ${load}`
    const own = renderers[name](results)
    rewrite('docs/reference/performance.md', own, (text, ...block) => withTable(text, ...block, versions))
    rewrite('README.md', headlines[name]?.(results) ?? {}, withBlock)
    Object.assign(blocks, own)
  }
  console.log(
    '\nrewrote docs/reference/performance.md and README.md: check their text against the new figures',
  )
  return blocks
}

function rewrite(file, blocks, replace) {
  let text = readFileSync(`${root}/${file}`, 'utf8')
  for (const [name, content] of Object.entries(blocks)) text = replace(text, name, content)
  writeFileSync(`${root}/${file}`, text)
}

/** Returns true if other programs take more than half a core during the next two seconds. */
async function isBusy() {
  const busyMs = () => cpus().reduce((sum, { times }) => sum + times.user + times.nice + times.sys, 0)
  const before = busyMs()
  await sleep(2_000)
  return busyMs() - before > 1_000
}

function describePeers() {
  const redis = /\d+\.\d+\.\d+/.exec(
    spawnSync('redis-server', ['--version'], { encoding: 'utf8' }).stdout,
  )?.[0]
  const { ioredis, lmdb, 'lru-cache': lru } = devDependencies
  return `The peers are Redis ${redis} with ioredis ${ioredis}, lmdb-js ${lmdb} and lru-cache ${lru}.`
}
