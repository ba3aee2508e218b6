// What does it cost to start a cache? Measures the CPU time and the resident memory of a new process, up to
// its first cached value. Each process gets an empty home, like a new container, unless its row says
// "later start". `--other DIR` adds another build.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { alternate, ratio, ratioText, table } from '../tools.mjs'

const own = new URL('../../dist/ringspun.js', import.meta.url)
const importing = (entry) => `const { Cluster } = await import(${JSON.stringify(entry)});`
const opening = (
  threads,
  dir,
) => `const cluster = await Cluster.open(${JSON.stringify({ nodes: 3, threads, dir })});
  await cluster.cache('users', { ttl: 60_000 }).getOrSet('ann', () => 'Oslo');`

/** `code` may set `since` and `count`, to report the mean of its last steps. */
function measure(code, env, home) {
  const program = `let since, count = 1; ${code}
    const { user, system } = process.cpuUsage(since)
    console.log(JSON.stringify({ ms: (user + system) / 1000 / count, mb: process.memoryUsage.rss() / 2 ** 20 }))
    process.exit()`
  const {
    UV_THREADPOOL_SIZE: _size,
    NODE_COMPILE_CACHE: _code,
    RINGSPUN_CACHE_DIR: _chosen,
    XDG_CACHE_HOME: _usual,
    ...inherited
  } = process.env
  const args = ['--input-type=module', '-e', program]
  return JSON.parse(
    execFileSync(process.execPath, args, { cwd: home, env: { ...inherited, HOME: home, ...env } }),
  )
}

export async function run({ options }) {
  const scratch = mkdtempSync(join(tmpdir(), 'ringspun-start-'))
  const further = `count = 20; for (let at = 0; at <= count; at++) {
    ${opening(0)} await cluster.close(); since ??= process.cpuUsage() }`
  const other = options.other && importing(pathToFileURL(`${options.other}/dist/ringspun.js`))
  const programs = Object.entries({
    'Node.js alone': [''],
    import: [importing(own)],
    'threads: 0': [importing(own) + opening(0)],
    'threads: 0, NODE_COMPILE_CACHE, later start': [
      importing(own) + opening(0),
      { NODE_COMPILE_CACHE: scratch },
    ],
    'threads: 0, each further cluster': [importing(own) + further],
    'threads: 1': [importing(own) + opening(1)],
    'one thread per node': [importing(own) + opening()],
    'one thread per node, new dir': [importing(own) + opening(undefined, 'data')],
    'one thread per node, new dir, later start': [
      importing(own) + opening(undefined, 'data'),
      { HOME: scratch },
    ],
    ...(other && {
      'other: import': [other],
      'other: threads: 0': [other + opening(0)],
      'other: one thread per node': [other + opening()],
    }),
  })
  const contestants = programs.map(([, [code, env]]) => ({
    run: () => measure(code, env, mkdtempSync(join(scratch, 'home-'))),
  }))
  const measured = await alternate(contestants, Number(options.rounds ?? 7), 1).finally(() =>
    rmSync(scratch, { recursive: true }),
  )
  const results = measured.map((each, at) => ({
    program: programs[at][0],
    'CPU ms': Math.round(each.ms),
    'resident MiB': Math.round(each.mb),
    'CPU / Node.js': ratioText(ratio(each, measured[0], 'ms')),
  }))
  table(results)
  return results
}
