// Three host processes use an exact bucket and a lock on three NATS servers, while servers and hosts fail.
// RINGSPUN_EXACT_CALLS=20000 runs the full check, with every fault. RINGSPUN_SEED changes the calls.

import { jetstreamManager } from '@nats-io/jetstream'
import { expect, it, onTestFinished, vi } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { hasNats, startNats, type TestNats } from '../../adapters/nats-servers.js'
import { RemoteHost } from './remote-host.js'
import { Workload } from './workload.js'

const { RINGSPUN_EXACT_CALLS: fullCalls, RINGSPUN_SEED: seed = '1' } = process.env
const patience = { timeout: 120_000, interval: 100 }
const report = (figures: object) => fullCalls && process.stdout.write(`${JSON.stringify(figures)}\n`)

async function startLoad(nats: TestNats, skipsSequenceCheck = false) {
  const { servers } = nats
  const hosts: RemoteHost[] = []
  for (const [at, name] of ['a', 'b', 'c'].entries())
    hosts.push(
      await RemoteHost.open(name, [...servers.slice(at), ...servers.slice(0, at)], skipsSequenceCheck),
    )
  const load = new Workload(seededRandom(Number(seed)))
  let isRunning = true
  const repeat = async (step: () => Promise<unknown>) => {
    while (isRunning) await step()
  }
  const callers = hosts.flatMap((host) => [
    ...Array.from({ length: 6 }, () => repeat(() => load.register(host))),
    repeat(() => load.increment(host, 'add').then(() => load.increment(host, 'update'))),
    repeat(() => load.lock(host)),
  ])
  const stop = () => {
    isRunning = false
    return Promise.all(callers)
  }
  onTestFinished(() => void stop())
  /** Waits until this many hosts have each had 100 more decisions. */
  const progress = (count: number) => {
    const before = new Map(load.decided)
    const served = () =>
      hosts.filter((host) => (load.decided.get(host) ?? 0) >= (before.get(host) ?? 0) + 100)
    const done = vi.waitFor(
      () => expect(served().length, JSON.stringify(load.errors)).toBeGreaterThanOrEqual(count),
      patience,
    )
    // A caller that gets an unexpected error fails the test at once.
    return Promise.race([done, ...callers])
  }
  return { hosts: hosts as [RemoteHost, RemoteHost, RemoteHost], load, stop, progress }
}

async function faultsOf(nats: TestNats, { hosts, progress }: Awaited<ReturnType<typeof startLoad>>) {
  const connection = await nats.connect()
  onTestFinished(() => connection.close())
  const { streams } = await jetstreamManager(connection, { checkAPI: false })
  const findLeader = async () => {
    const { cluster } = await streams.info('exact-0')
    expect(cluster?.replicas?.map(({ current }) => current)).toEqual([true, true])
    return Number(cluster?.leader?.at(-1))
  }
  return {
    async killLeader() {
      const leader = await vi.waitFor(findLeader, patience)
      await nats.kill(leader)
      await progress(3)
      await nats.restart(leader)
    },
    async pauseLeader() {
      const leader = await vi.waitFor(findLeader, patience)
      nats.signal(leader, 'SIGSTOP')
      // Two hosts move to other servers. The third may stay, and then talks to a deposed leader.
      for (const { links } of hosts.slice(1)) for (const link of links) link.reconnect()
      await progress(1)
      nats.signal(leader, 'SIGCONT')
    },
    async killHost() {
      await hosts[1].kill()
      await progress(2)
      await hosts[1].start()
    },
    async cutOffHost() {
      for (const link of hosts[2].links) link.cut()
      await hosts[2].call('get', 'unreachable')
      await progress(2)
      for (const link of hosts[2].links) link.reconnect()
    },
    async deleteStream() {
      await vi.waitFor(() => streams.delete('exact-0'), patience)
    },
  }
}

it.skipIf(!hasNats)(
  'keeps exact buckets and locks linearizable while NATS servers and hosts fail',
  { timeout: 900_000 },
  async () => {
    const nats = await startNats(3)
    const running = await startLoad(nats)
    const { hosts, load, stop, progress } = running
    const { killHost, deleteStream, killLeader, cutOffHost, pauseLeader } = await faultsOf(nats, running)
    await progress(3)
    await vi.waitFor(() => expect(load.tenures.length).toBeGreaterThan(5), patience)
    for (const fault of [
      killHost,
      deleteStream,
      killLeader,
      ...(fullCalls ? [cutOffHost, pauseLeader, killHost] : []),
    ]) {
      const startedAt = performance.now()
      await fault()
      await progress(3)
      report({ fault: fault.name, ms: Math.round(performance.now() - startedAt), total: load.total })
    }
    const tenures = load.tenures.length
    while (fullCalls && load.total < Number(fullCalls)) await progress(3)
    if (fullCalls) await vi.waitFor(() => expect(load.tenures.length).toBeGreaterThan(tenures), patience)
    await stop()
    await load.finish(hosts[0])
    const { total, counters, errors } = load
    report({
      total,
      adds: counters.add.highest,
      updates: counters.update.highest,
      locks: load.tenures.length,
      errors,
    })
    expect(load.problems()).toEqual([])
  },
)

it.skipIf(!hasNats)(
  'finds a history that is not linearizable if puts skip the sequence check',
  { timeout: 240_000 },
  async () => {
    const { load, stop } = await startLoad(await startNats(), true)
    await vi.waitFor(() => expect(load.registerProblems()).not.toEqual([]), { ...patience, interval: 500 })
    await stop()
    expect(load.registerProblems()).not.toEqual([])
  },
)
