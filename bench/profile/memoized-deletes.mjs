// How long do 1,000 concurrent deletes of a memoized function take with a Redis tier, in this build and in
// another? Run it as `memoized-deletes COMMIT`, or name a checkout that is already built. Each round starts a
// new process for each build, so the times include compiling the code.

import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts, startProgram } from '../../scripts/servers/program.mjs'
import { UsageError } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'

const worker = fileURLToPath(new URL('memoized-deletes-worker.mjs', import.meta.url))
const rounds = 5
const median = (numbers) => numbers.toSorted((a, b) => a - b)[numbers.length >> 1]

export async function run({ operands: [other] }) {
  if (other === undefined) throw new UsageError('name a commit or a built checkout to compare with')
  const scratch = mkdtempSync(join(tmpdir(), 'ringspun-bench-'))
  const [port] = await freePorts(1)
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '']
  const server = await startProgram('redis-server', args, join(scratch, 'redis'))
  try {
    if (server === undefined) throw new UsageError('this benchmark needs redis-server')
    const builds = [findBuild(undefined, scratch), findBuild(other, scratch)]
    const times = builds.map(() => [])
    for (let round = 0; round < rounds; round++) {
      for (const [at, build] of builds.entries())
        times[at].push(JSON.parse(execFileSync(process.execPath, [worker, build, String(port)])))
    }
    const results = ['first', 'fourth'].map((burst) => {
      const [thisMs, otherMs] = times.map((all) => Math.round(median(all.map((each) => each[burst]))))
      return { burst, thisMs, otherMs, ratio: Number((thisMs / otherMs).toFixed(2)) }
    })
    console.table(results)
    return results
  } finally {
    await server?.stop()
    rmSync(scratch, { recursive: true, force: true })
  }
}
