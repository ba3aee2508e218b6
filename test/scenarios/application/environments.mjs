// An application that the tests start in unusual environments. Its first argument selects the scenario.

import { readFileSync, rmSync } from 'node:fs'
import { Cluster } from '../../../dist/ringspun.js'

const [, , what, dir] = process.argv
const say = (seen) => process.stdout.write(`${JSON.stringify(seen)}\n`)

async function useOnce() {
  const cluster = await Cluster.open({ conflicts: 'siblings', nodes: 1, memory: 128 * 1024 * 1024 })
  await cluster.bucket('b').put('a', 1)
  await cluster.close()
}

const stories = {
  /** The preloaded module prints a line in each thread that loads it. */
  async preloaded() {
    const cluster = await Cluster.open({ conflicts: 'siblings', dir, nodes: 3, memory: 16 * 1024 * 1024 })
    await cluster.bucket('b').put('a', 1)
    say({ value: (await cluster.bucket('b').get('a')).value })
    await cluster.close()
  },
  /** Each node death writes a line to the log, which no process reads. */
  async unread() {
    const cluster = await Cluster.open({ conflicts: 'siblings', nodes: 3, memory: 16 * 1024 * 1024 })
    process.stdin.resume()
    say('open')
    await new Promise((resolve) => process.stdin.once('end', resolve))
    for (let life = 1; life <= 2; life++) {
      cluster.faults.kill(1)
      while (cluster.status().nodes[0].generation <= life || cluster.status().nodes[0].state !== 'up')
        await new Promise((resolve) => setTimeout(resolve, 5))
    }
    await cluster.bucket('b').put('a', 1)
    say({ value: (await cluster.bucket('b').get('a')).value })
    await cluster.close()
  },
  /** Opens and closes a cluster ten times, and reports the process's writable address space after each. */
  async again() {
    const sizes = []
    for (let i = 0; i < 10; i++) {
      await useOnce()
      const [, kib] = /^VmData:\s+(\d+)/m.exec(readFileSync('/proc/self/status', 'utf8'))
      sizes.push(Math.round(kib / 1024))
    }
    say(sizes)
  },
}
await stories[what]()
if (dir !== undefined) rmSync(dir, { recursive: true, force: true })
