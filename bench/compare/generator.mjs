// How do the load generator's throughput, median latency and CPU time compare with redis-benchmark's? Both
// use one thread, and the same connections and pipeline depth to the same Redis. They send as many GETs as
// SETs to 10,000 uniformly chosen keys. The generator runs with and without verification, and its CPU time
// covers all threads of its process.
//
// Options: `--shapes 1x1,50x1,1x64` lists connections and pipeline depths, `--size N` is the value size in
// bytes (default 100), and `--rounds N` defaults to 3. It needs Linux.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { runLoad } from '../../dist/lab/load/index.js'
import { openRedis } from '../stores/redis.mjs'
import { alternate, ratio, ratioText, table, temporaryDirectory } from '../tools.mjs'

const keys = 10_000

/** Returns the time, and the CPU time of the main thread of Redis, in microseconds. */
function sample({ pids: [pid] }) {
  const nanos = Number(readFileSync(`/proc/${pid}/schedstat`, 'utf8').split(' ')[0])
  return { at: performance.now() * 1000, cpu: nanos / 1000 }
}

function serverCosts(before, after, perSecond) {
  const serverShare = (after.cpu - before.cpu) / (after.at - before.at)
  return { perSecond, serverShare, serverCpu: (serverShare * 1e6) / perSecond }
}

/** Returns the CPU time of the child processes that have exited, in microseconds. */
function childMicros() {
  const fields = readFileSync('/proc/self/stat', 'utf8').split(') ')[1].split(' ')
  return (Number(fields[13]) + Number(fields[14])) * 10_000
}

async function runRedisBenchmark(redis, { size, connections, pipeline }) {
  const requestsPerCommand = Math.round(30_000 * Math.sqrt(pipeline))
  const { host, port } = redis.client.options
  const args = `-h ${host} -p ${port} -c ${connections} -P ${pipeline} -n ${requestsPerCommand} -d ${size} -r ${keys} -t set,get --csv`
  const [before, microsBefore] = [sample(redis), childMicros()]
  const { stdout } = await promisify(execFile)('redis-benchmark', args.split(' '))
  const after = sample(redis)
  const [titles, ...lines] = stdout
    .trim()
    .split('\n')
    .map((line) => line.replaceAll('"', '').split(','))
  const [rates, medians] = ['rps', 'p50_latency_ms'].map((title) =>
    lines.map((cells) => Number(cells[titles.indexOf(title)])),
  )
  const count = 2 * requestsPerCommand
  await redis.client.flushall()
  return {
    p50: (medians[0] + medians[1]) / 2,
    cpu: (childMicros() - microsBefore) / count,
    ...serverCosts(before, after, 2 / (1 / rates[0] + 1 / rates[1])),
  }
}

async function runGenerator(redis, { size, connections, pipeline }, verify) {
  const { host, port } = redis.client.options
  const samples = []
  const report = await runLoad({
    target: `redis://${host}:${port}`,
    workload: `ycsb-a:keys=uniform,size=${size}`,
    ...{ keys, connections, pipeline, verify, seconds: 1, warmUpSeconds: 0.5 },
    onRow: () => samples.push(sample(redis)),
  })
  if (report.verdict === 'failed') throw new Error(report.problems.join('; '))
  return {
    p50: report.latencies.all.p50,
    cpu: report.processor.process,
    ...serverCosts(samples[0], samples.at(-1), report.perSecond),
  }
}

export async function run({ options }) {
  const size = Number(options.size ?? 100)
  const { dir, remove } = temporaryDirectory()
  const redis = await openRedis(dir)
  const rows = []
  try {
    if (redis === undefined) throw new Error('this benchmark needs redis-server and redis-benchmark')
    for (const name of (options.shapes ?? '1x1,50x1,1x64').split(',')) {
      const [connections, pipeline] = name.split('x').map(Number)
      const shape = { size, connections, pipeline }
      const contestants = [
        { name: 'redis-benchmark', run: () => runRedisBenchmark(redis, shape) },
        { name: 'ringspun load', run: () => runGenerator(redis, shape, true) },
        { name: 'ringspun load --no-verify', run: () => runGenerator(redis, shape, false) },
      ]
      const results = await alternate(contestants, Number(options.rounds ?? 3))
      for (const result of results) {
        rows.push({
          client: result.name,
          shape: name,
          'per second': result.perSecond,
          ratio: ratioText(ratio(result, results[0])),
          'p50 µs': 1000 * result.p50,
          'client µs': result.cpu,
          'Redis µs': result.serverCpu,
          'Redis % of a core': 100 * result.serverShare,
        })
      }
    }
  } finally {
    await redis?.close()
    remove()
  }
  table(rows)
  return rows
}
