// How much CPU time does the load generator need per operation, compared with redis-benchmark? Both use one
// thread and one connection to the same Redis, and send as many GETs as SETs to 10,000 uniformly chosen keys.
// The generator runs with and without verification, and its figure covers all threads of its process.
//
// Options: `--in-flight N` is the pipeline depth (default 64), and `--rounds N` defaults to 3. It needs
// Linux.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { promisify } from 'node:util'
import { runLoad } from '../../dist/lab/load/index.js'
import { openRedis } from '../stores/redis.mjs'
import { alternate, ratio, ratioText, table, temporaryDirectory } from '../tools.mjs'

const keys = 10_000
const requestsPerCommand = 400_000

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

async function runRedisBenchmark(redis, size, inFlight) {
  const { host, port } = redis.client.options
  const args = `-h ${host} -p ${port} -c 1 -P ${inFlight} -n ${requestsPerCommand} -d ${size} -r ${keys} -t set,get -q`
  const [before, microsBefore] = [sample(redis), childMicros()]
  await promisify(execFile)('redis-benchmark', args.split(' '))
  const after = sample(redis)
  const count = 2 * requestsPerCommand
  await redis.client.flushall()
  return {
    cpu: (childMicros() - microsBefore) / count,
    ...serverCosts(before, after, (count * 1e6) / (after.at - before.at)),
  }
}

async function runGenerator(redis, size, inFlight, verify) {
  const { host, port } = redis.client.options
  const samples = []
  const report = await runLoad({
    target: `redis://${host}:${port}`,
    workload: `ycsb-a:keys=uniform,size=${size}`,
    ...{ keys, inFlight, verify, seconds: 2, warmUpSeconds: 1 },
    onRow: () => samples.push(sample(redis)),
  })
  if (report.verdict === 'failed') throw new Error(report.problems.join('; '))
  return { cpu: report.processor.process, ...serverCosts(samples[0], samples.at(-1), report.perSecond) }
}

export async function run({ options }) {
  const inFlight = Number(options['in-flight'] ?? 64)
  const { dir, remove } = temporaryDirectory()
  const redis = await openRedis(dir)
  const rows = []
  try {
    if (redis === undefined) throw new Error('this benchmark needs redis-server and redis-benchmark')
    for (const size of [100, 1000]) {
      const contestants = [
        { name: 'redis-benchmark', run: () => runRedisBenchmark(redis, size, inFlight) },
        { name: 'ringspun load', run: () => runGenerator(redis, size, inFlight, true) },
        { name: 'ringspun load --no-verify', run: () => runGenerator(redis, size, inFlight, false) },
      ]
      const results = await alternate(contestants, Number(options.rounds ?? 3))
      for (const result of results) {
        rows.push({
          client: result.name,
          value: `${size} B`,
          'per second': result.perSecond,
          'client µs': result.cpu,
          ratio: ratioText(ratio(result, results[0], 'cpu')),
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
