// Does a get or a put take more CPU time in this build than in another one? Pass the other build's directory,
// which must contain dist/, as --other. It runs twice, so that its ratio to itself shows the noise. Each
// contestant is a process of its own, and CPU time includes all of its threads.

import { fork } from 'node:child_process'
import { once } from 'node:events'
import { resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { alternate, ratio, ratioText, table } from '../tools.mjs'

const own = fileURLToPath(new URL('../..', import.meta.url))
const worker = fileURLToPath(new URL('builds-worker.mjs', import.meta.url))

async function start(directory) {
  const child = fork(worker, [resolve(directory)])
  const exited = once(child, 'exit').then(([code]) =>
    Promise.reject(new Error(`${directory}: exit code ${code}`)),
  )
  exited.catch(() => {})
  const answer = async () => (await Promise.race([once(child, 'message'), exited]))[0]
  const workloads = await answer()
  const run = (workload) => {
    child.send(workload)
    return answer()
  }
  return { workloads, run, close: () => child.disconnect() }
}

export async function run({ options }) {
  if (options.other === undefined) throw new Error('pass the directory of the other build as --other')
  const rounds = Number(options.rounds ?? 15)
  const builds = await Promise.all([own, options.other, options.other].map(start))
  const results = []
  try {
    for (const workload of builds[0].workloads.filter((name) => new RegExp(options.only ?? '').test(name))) {
      const contestants = builds.map((build) => ({ run: () => build.run(workload) }))
      const [mine, other, again] = await alternate(contestants, rounds, 3)
      results.push({
        workload,
        'this, us': mine.micros.toFixed(2),
        'other, us': other.micros.toFixed(2),
        'this / other': ratioText(ratio(mine, other, 'micros')),
        'other / other': ratioText(ratio(again, other, 'micros')),
      })
    }
  } finally {
    for (const build of builds) build.close()
  }
  table(results)
  return results
}
