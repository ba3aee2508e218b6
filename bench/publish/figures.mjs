// Measures every figure of docs/reference/performance.md in one run, and rewrites the tables of that page. It
// takes about a quarter of an hour, and needs an idle machine with Node.js 22.13 or later (for SQLite),
// redis-server, redis-benchmark, nats-server and etcd. `--traces DIR` adds recorded cache workloads.
//
// `--measure NAME,NAME` repeats only those benchmarks, and takes the others from bench/results/. Use it to
// work on the tables, not to publish.

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { tablesOf } from './figures-tables.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const page = `${root}/docs/reference/performance.md`

/** The arguments of each benchmark. Each runs in a process of its own. */
function benchmarks(traces) {
  const withTraces = traces === undefined ? [] : ['--traces', traces]
  return {
    peers: ['--depths', '64', '--bytes', '100,1024', '--seconds', '1.5'],
    durable: ['--depths', '1,64', '--seconds', '1.5'],
    server: ['--requests', '200000'],
    cache: ['--requests', '30000', '--threads', '1,4', ...withTraces],
    copies: ['--requests', '50000'],
    exact: [],
    jobs: [],
  }
}

export async function run({ options }) {
  const results = {}
  for (const [name, args] of Object.entries(benchmarks(options.traces))) {
    if (options.measure?.split(',').includes(name) ?? true)
      execFileSync(process.execPath, [`${root}/bench/main.mjs`, name, ...args], { stdio: 'inherit' })
    results[name] = JSON.parse(readFileSync(`${root}/bench/results/${name}.json`, 'utf8'))
  }
  const tables = { setup: describeSetup(results.peers.machine), ...tablesOf(results) }
  let text = readFileSync(page, 'utf8')
  for (const [name, table] of Object.entries(tables)) {
    const section = new RegExp(`(?<=<!-- ${name} -->\\n)[^]*?(?=<!-- /${name} -->)`)
    if (!section.test(text)) throw new Error(`the page has no section ${name}`)
    text = text.replace(section, () => `${table}\n`)
  }
  writeFileSync(page, text)
  console.log('\nrewrote docs/reference/performance.md: check its text and the README against the new tables')
  return tables
}

function describeSetup({ cpu, cores, node }) {
  const output = (...command) =>
    spawnSync(command[0], command.slice(1), { cwd: root, encoding: 'utf8' }).stdout
  const versionOf = (program) => /\d+\.\d+\.\d+/.exec(output(program, '--version') ?? '')?.[0] ?? '(missing)'
  const { devDependencies } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'))
  return [
    `- Machine: ${cpu}, ${cores} cores, Node.js ${node.slice(1)}.`,
    `- Servers: Redis ${versionOf('redis-server')}, NATS ${versionOf('nats-server')}, etcd ${versionOf('etcd')}.`,
    `- Libraries: SQLite ${process.versions.sqlite}, lmdb-js ${devDependencies.lmdb}, BullMQ ${devDependencies.bullmq}.`,
    `- Commit: ${output('git', 'rev-parse', '--short', 'HEAD').trim()}.`,
  ].join('\n')
}
