// Measures every figure of docs/reference/performance.md in one run, and rewrites the tables of that page. It
// takes about half an hour, and needs an idle machine with Node.js 22.13 or later (for SQLite),
// redis-server, redis-benchmark, nats-server and etcd. `--traces DIR` adds recorded cache workloads.
//
// `--measure NAME,NAME` runs only those benchmarks, and leaves the other tables as they are. Use it only on
// the machine that the page names. `hits` is the part of `cache` that runs in one thread, and `durable` and
// `writes` are the two tables of `sustained`.

import { execFileSync, spawnSync } from 'node:child_process'
import { readFileSync, writeFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { withBlock, withTable } from './figures-page.mjs'
import { renderers } from './figures-tables.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const page = `${root}/docs/reference/performance.md`
const { version, devDependencies } = JSON.parse(readFileSync(`${root}/package.json`, 'utf8'))

/** The arguments of each benchmark. Each runs in a process of its own. */
function benchmarks(traces) {
  const withTraces = traces === undefined ? [] : ['--traces', traces]
  return {
    peers: ['--only', 'get', '--depths', '64', '--bytes', '100', '--seconds', '1.2'],
    prefix: [],
    'cache-aside': ['--only', 'memory', '--seconds', '6'],
    keyv: [],
    socket: [],
    sustained: [],
    serial: [],
    server: ['--requests', '200000'],
    cache: ['--requests', '30000', '--threads', '1,4', ...withTraces],
    exact: [],
    jobs: [],
  }
}

/** The tables that can be measured without the rest of their benchmark. */
const parts = {
  hits: ['cache', ['--only', 'single']],
  durable: ['sustained', ['--only', '^durable']],
  writes: ['sustained', ['--only', '^writes']],
}

export async function run({ options }) {
  const all = benchmarks(options.traces)
  const sections = {}
  for (const part of options.measure?.split(',') ?? Object.keys(all)) {
    const [name, args] = parts[part] ?? [part, all[part]]
    if (args === undefined)
      throw new Error(`--measure takes ${Object.keys({ ...all, ...parts }).join(', ')}; got ${part}`)
    execFileSync(process.execPath, [`${root}/bench/main.mjs`, name, ...args], { stdio: 'inherit' })
    const { machine, results } = JSON.parse(readFileSync(`${root}/bench/results/${name}.json`, 'utf8'))
    const versions = `ringspun ${version} on Node.js ${machine.node.slice(1)}`
    let text = readFileSync(page, 'utf8')
    for (const [section, table] of Object.entries(renderers[name](results))) {
      sections[section] = table
      text = withTable(text, section, table, versions)
    }
    if (options.measure === undefined) text = withBlock(text, 'setup', describeSetup(machine))
    writeFileSync(page, text)
  }
  for (const [name, text] of Object.entries(sections)) console.log(`\n${name}:\n\n${text}`)
  console.log('\nrewrote docs/reference/performance.md: check its text and the README against the new tables')
  return sections
}

function describeSetup({ cpu, cores }) {
  const output = (...command) =>
    spawnSync(command[0], command.slice(1), { cwd: root, encoding: 'utf8' }).stdout
  const versionOf = (program) => /\d+\.\d+\.\d+/.exec(output(program, '--version') ?? '')?.[0] ?? '(missing)'
  return [
    `- Machine: ${cpu}, ${cores} cores.`,
    `- Servers: Redis ${versionOf('redis-server')}, NATS ${versionOf('nats-server')}, etcd ${versionOf('etcd')}.`,
    `- Libraries: SQLite ${process.versions.sqlite}, lmdb-js ${devDependencies.lmdb}, BullMQ ${devDependencies.bullmq}.`,
  ].join('\n')
}
