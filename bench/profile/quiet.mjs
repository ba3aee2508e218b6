// What does a quiet application cost? Makes one durable put every five seconds, with siblings, and
// measures the CPU time, wake-ups and resident memory of all threads. Redis, which fsyncs every write, is
// measured together with its client. The contestants mostly sleep, so they run at the same time. Linux only.
//
//     --seconds S       the length of the measurement (60), which starts a minute after opening
//     --every MS        the interval between puts (5000)
//     --nodes N,N       also measure clusters of these sizes
//     --other DIR       also measure another build

import { execFile } from 'node:child_process'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { diskDirectory, table } from '../tools.mjs'

const own = fileURLToPath(new URL('../..', import.meta.url))
const worker = fileURLToPath(new URL('quiet-worker.mjs', import.meta.url))

export async function run({ options }) {
  const { dir, remove } = diskDirectory(options.dir)
  const { UV_THREADPOOL_SIZE: _size, ...env } = process.env
  const timing = { seconds: Number(options.seconds ?? 60), everyMs: Number(options.every ?? 5_000) }
  const sizes = options.nodes?.split(',').map(Number) ?? []
  const contestants = [
    { name: 'ringspun', build: own },
    ...sizes.map((nodes) => ({ name: `ringspun, ${nodes} nodes`, build: own, nodes })),
    ...(options.other === undefined ? [] : [{ name: 'other build', build: resolve(options.other) }]),
    { name: 'Redis' },
  ]
  const measure = async (contestant, at) => {
    const job = JSON.stringify({ ...contestant, ...timing, dir: `${dir}/${at}` })
    const { stdout } = await promisify(execFile)(process.execPath, [worker, job], { env })
    if (stdout.startsWith('{')) return [{ store: contestant.name, ...JSON.parse(stdout) }]
    console.log(stdout)
    return []
  }
  const results = (await Promise.all(contestants.map(measure)).finally(remove)).flat()
  table(results)
  return results
}
