// Runs the load generator against shared directories, with faults of their holder processes.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { runLoad } from '../../../dist/lab/load/index.js'
import { stopHolder } from '../../../dist/processes/reach-holder.js'
import { serveDirectory } from '../../../dist/processes/serve-directory.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'

const small = { threads: 0, partitions: 8, timeout: 60_000, log: () => {} }
const short = { keys: 50, arrivals: 100, seconds: 2, warmUpSeconds: 0 }
const urlOf = (dir: string, more = '') => `cluster:?shared=true&timeout=60000&dir=${dir}${more}`
const holderOf = (dir: string) => Number(readFileSync(join(dir, 'processes', 'pid'), 'latin1'))
const isStopped = (pid: number) => /\) T /.test(readFileSync(`/proc/${pid}/stat`, 'latin1'))

async function openApplication(dir: string) {
  const cluster = await Cluster.open({ ...small, dir, shared: { lingerMs: 0 }, w: 3 })
  onTestFinished(async () => {
    await cluster.close()
    // The directory can be removed only after its holder has exited.
    await stopHolder(dir)
  })
  await cluster.bucket('orders', { conflicts: 'last-write-wins' }).put('a', 1)
  return cluster
}

describe.runIf(process.platform === 'linux')('a shared directory as the target', () => {
  test.each([
    ['kill holder', true],
    ['replace holder', true],
    ['stall holder for 300ms', false],
  ])('two processes lose no write to "%s"', async (action, isReplaced) => {
    const dir = temporary()
    const holders = new Set<number>()
    const report = await runLoad({
      ...short,
      target: { ...small, dir, shared: true },
      bucket: { exact: true },
      processes: 2,
      events: [`500ms ${action}`],
      onPhase: () => holders.add(holderOf(dir)),
    })
    expect(report).toMatchObject({ problems: [], events: [{ lastedMs: expect.any(Number) }] })
    expect(report.phases?.slice(0, 2).map(({ type }) => type)).toEqual(['before', 'event'])
    expect(holders.add(holderOf(dir)).size).toBe(isReplaced ? 2 : 1)
    if (!isReplaced) expect(report.phases?.[1]?.latencies.max).toBeGreaterThan(100)
  })

  test('nodes take faults in a directory of the generator, which later runs use again', async () => {
    const target = urlOf(temporary(), '&threads=0&partitions=8')
    for (const events of [['200ms kill node 2'], []])
      expect(await runLoad({ ...short, seconds: 1, target, events })).toMatchObject({ verdict: 'passed' })
  })

  test("an application's buckets and options stay as they are, whether it is running or not", async () => {
    const dir = temporary()
    const application = await openApplication(dir)
    const options = () => readFileSync(join(dir, 'options.json'), 'utf8')
    const before = [options(), application.buckets()]
    const run = () => runLoad({ target: urlOf(dir, '&n=1&r=1&w=1&dw=0'), keys: 10, requests: 10 })
    expect(await run()).toMatchObject({ verdict: 'passed', bucket: { n: 1 } })
    await application.close()
    expect(await run()).toMatchObject({ verdict: 'passed', bucket: { n: 1 } })
    await expect(runLoad({ target: urlOf(dir, '&reapAfterMs=5') })).rejects.toThrow('but the application')
    const events = ['1s wipe node 1']
    await expect(runLoad({ target: urlOf(dir), events, allowFaults: true })).rejects.toThrow(
      "application's data",
    )
    const after = options()
    expect([after, (await openApplication(dir)).buckets()]).toEqual(before)
  })

  test('a fault needs allowFaults while another program is attached', async () => {
    const dir = temporary()
    const application = await openApplication(dir)
    const holder = holderOf(dir)
    const options = { ...short, target: urlOf(dir), events: ['200ms kill holder'] }
    await expect(runLoad(options)).rejects.toThrow('--allow-faults')
    expect(holderOf(dir)).toBe(holder)
    expect(await runLoad({ ...options, allowFaults: true })).toMatchObject({ verdict: 'passed' })
    expect(holderOf(dir)).not.toBe(holder)
    expect((await application.bucket('orders').get('a')).value).toBe(1)
    expect(application.options).toMatchObject({ w: 3, threads: 0 })
  })

  test('a server counts as another program', async () => {
    const dir = temporary()
    const served = await serveDirectory({ ...small, dir })
    onTestFinished(served.close)
    // Without the check, this event would fail instead of harming the test's own process.
    const run = runLoad({ ...short, target: urlOf(dir), events: ['1s replace holder'] })
    await expect(run).rejects.toThrow('--allow-faults')
  })

  test('a program that attaches during the run is spared', async () => {
    const dir = temporary()
    const target = { ...small, dir, shared: true }
    await runLoad({ target, prefix: 'p:', keep: true, requests: 1, keys: 1 })
    let holder = 0
    const { problems } = await runLoad({
      ...short,
      target,
      events: ['200ms kill holder'],
      prefix: 'p:',
      // The warning about the earlier run's keys is a point at which the run waits.
      onWarning: async () => {
        await openApplication(dir)
        holder = holderOf(dir)
      },
    })
    expect([problems, holderOf(dir)]).toEqual([[expect.stringContaining('other programs are using')], holder])
  })

  test.each(['SIGINT', 'SIGKILL', 'the end of the run'])('a stalled holder resumes after %s', async (end) => {
    const dir = temporary()
    const application = await openApplication(dir)
    const program = fileURLToPath(new URL('../../../dist/cli/main.js', import.meta.url))
    const args = `load --keys 10 --rate 20 --warm-up 0 --allow-faults --seconds ${end.startsWith('SIG') ? 500 : 2}`
    const more = ['--target', urlOf(dir), '--event', '200ms stall holder for 400s']
    const child = spawn(process.execPath, [program, ...args.split(' '), ...more], {
      stdio: 'ignore',
      detached: true,
    })
    const exited = once(child, 'exit')
    onTestFinished(() => void child.kill('SIGKILL'))
    await expect.poll(() => isStopped(holderOf(dir)), { timeout: 30_000 }).toBe(true)
    // A terminal or a CI job signals the whole process group.
    if (end.startsWith('SIG')) process.kill(-(child.pid as number), end)
    await exited
    await expect.poll(() => isStopped(holderOf(dir)), { timeout: 30_000 }).toBe(false)
    await application.bucket('orders').put('b', 2)
  })
})

test("a custom workload gets buckets of its own in an application's directory, and counts its hits", async () => {
  const dir = temporary()
  const application = await openApplication(dir)
  const names = () => application.buckets().map(({ name }) => name)
  const before = names()
  for (const conflicts of ['siblings', 'last-write-wins']) {
    const workload = {
      async setup({ cluster }) {
        const orders = cluster.bucket('orders', { conflicts })
        expect(await orders.has('a')).toBe(false)
        await orders.put('a', 2)
      },
      operations: {
        find: async ({ cluster }) => ((await cluster.bucket('orders').has('a')) ? 'hit' : 'miss'),
      },
    }
    const report = await runLoad({ target: urlOf(dir), workload, requests: 10, sla: ['find:hits>=100%'] })
    expect(report).toMatchObject({ problems: [], hitRatio: 1 })
  }
  expect([names(), (await application.bucket('orders').get('a')).value]).toEqual([before, 1])
})
