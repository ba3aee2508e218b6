// What does it cost to start a cache? Measures the CPU time and the resident memory of a new process, up to
// its first cached value. The warm-up rounds fill V8's code cache. `--other DIR` adds another build.

import { execFileSync } from 'node:child_process'
import { pathToFileURL } from 'node:url'
import { alternate, ratio, ratioText, table } from '../tools.mjs'

const own = new URL('../../dist/ringspun.js', import.meta.url)
const importing = (entry) => `const { Cluster } = await import(${JSON.stringify(entry)});`
const opening = (threads) => `const cluster = await Cluster.open(${JSON.stringify({ nodes: 3, threads })});
  await cluster.cache('users', { ttl: 60_000 }).getOrSet('ann', () => 'Oslo');`

/** `code` may set `since` and `count`, to report the mean of its last steps. */
function measure(code, env) {
  const program = `let since, count = 1; ${code}
    const { user, system } = process.cpuUsage(since)
    console.log(JSON.stringify({ ms: (user + system) / 1000 / count, mb: process.memoryUsage.rss() / 2 ** 20 }))
    process.exit()`
  const { UV_THREADPOOL_SIZE: _size, ...inherited } = process.env
  const args = ['--input-type=module', '-e', program]
  return JSON.parse(execFileSync(process.execPath, args, { env: { ...inherited, ...env } }))
}

export async function run({ options }) {
  const further = `count = 20; for (let at = 0; at <= count; at++) {
    ${opening(0)} await cluster.close(); since ??= process.cpuUsage() }`
  const other = options.other && importing(pathToFileURL(`${options.other}/dist/ringspun.js`))
  const programs = Object.entries({
    'Node.js alone': [''],
    import: [importing(own)],
    'threads: 0': [importing(own) + opening(0)],
    'threads: 0, without the code cache': [importing(own) + opening(0), { RINGSPUN_CACHE_DIR: 'off' }],
    'threads: 0, each further cluster': [importing(own) + further],
    'threads: 1': [importing(own) + opening(1)],
    'one thread per node': [importing(own) + opening()],
    ...(other && { 'other: import': [other], 'other: one thread per node': [other + opening()] }),
  })
  const contestants = programs.map(([, [code, env]]) => ({ run: () => measure(code, env) }))
  const measured = await alternate(contestants, Number(options.rounds ?? 7), 2)
  const results = measured.map((each, at) => ({
    program: programs[at][0],
    'CPU ms': Math.round(each.ms),
    'resident MiB': Math.round(each.mb),
    'CPU / Node.js': ratioText(ratio(each, measured[0], 'ms')),
  }))
  table(results)
  return results
}
