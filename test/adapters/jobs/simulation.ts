// The concurrency checker. Several processes run real BullMQ queues and workers on the in-memory stand-in, in
// virtual time. A seed decides their calls, and every delay, stall, crash and lost message. The checker then
// restores backups taken in the middle of that history, and runs those as well.

import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { type Job, WaitingChildrenError, withBackend } from 'bullmq'
import { vi } from 'vitest'
import type { bullmq } from '../../../dist/adapters/bullmq.js'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import { Ledger } from './ledger.js'
import { type Faults, MemoryStore, memoryCluster } from './memory-cluster.js'
import { act, type Host, type Payload, queueNames } from './workload.js'

type Factory = typeof bullmq

const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms))
const never = () => new Promise<never>(() => {})
const settings = {
  connection: {},
  concurrency: 2,
  lockDuration: 4_000,
  stalledInterval: 2_000,
  maxStalledCount: 99,
}
/** The errors that Redis also reports to a worker that was too slow or whose job was removed. */
const expectedErrors =
  /Missing (lock|key)|Lock mismatch|could not renew lock|pending dependencies|failed child/

interface Rates {
  readonly crash: number
  readonly stall: number
  readonly loss: number
  /** A process stalls after each lost acknowledgement, as it does when the holder has died. */
  readonly hasOutages?: boolean
}

const calm: Rates = { crash: 0, stall: 0, loss: 0 }

class World {
  rates = calm
  readonly hosts = new Set<Host>()
  readonly store: MemoryStore
  readonly ledger: Ledger
  private readonly factory: Factory
  private readonly random: Random

  constructor(factory: Factory, random: Random, store: MemoryStore, ledger: Ledger) {
    this.factory = factory
    this.random = random
    this.store = store
    this.ledger = ledger
  }

  /** Starts a process. If it crashes, another one takes its place and its remaining `calls`. */
  async start(calls: { left: number }): Promise<void> {
    const { random, ledger } = this
    let host: Host
    let isDead = false
    let isCutOff = false
    const faults: Faults = {
      point: () => {
        if (!isDead && random() < this.rates.crash) {
          isDead = true
          this.hosts.delete(host)
          this.spawn(calls)
        }
        if (isDead) return never()
        if (isCutOff || random() < this.rates.stall) {
          isCutOff = false
          return sleep(3_000 + random() * 9_000)
        }
        return sleep(random() < 0.03 ? random() * 300 : random() * 3)
      },
      happens: (fault) => {
        if (fault === 'not in memory') return isDead || random() < 0.2
        const isLost = random() < this.rates.loss
        isCutOff = isLost && fault === 'lost acknowledgement' && this.rates.hasOutages === true
        return isLost
      },
    }
    const { Queue, Worker, FlowProducer } = withBackend(await this.factory(memoryCluster(this.store, faults)))
    const report = (error: Error) =>
      isDead || expectedErrors.test(error.message) || ledger.fail(`${error.stack}`)
    const work = (job: Job, token?: string) => (isDead ? never() : this.work(host, job, token as string))
    host = {
      queues: queueNames.map((name) => new Queue(name, { connection: {} }).on('error', report)),
      workers: queueNames.map((name) => new Worker(name, work, settings).on('error', report)),
      flows: new FlowProducer({ connection: {} }),
    } as never
    this.hosts.add(host)
    while (calls.left > 0) {
      await sleep(random() ** 3 * 400)
      if (isDead) return
      calls.left--
      ledger.calling.add(calls)
      await act(host, ledger, random).catch(report)
      ledger.calling.delete(calls)
    }
  }

  spawn(calls = { left: 0 }): void {
    this.ledger.calling.delete(calls)
    this.start(calls).catch((error) => this.ledger.fail(`${error.stack}`))
  }

  private async work(host: Host, job: Job<Payload>, token: string): Promise<unknown> {
    const { uid, children, rounds, round = 0, fails = 0, logs } = job.data
    this.ledger.started(job.data)
    if (children !== undefined) {
      const check = this.ledger.watchParent(job.data)
      const values = [
        ...Object.values(await job.getChildrenValues()),
        ...Object.values(await job.getIgnoredChildrenFailures()),
      ]
      // A worker that has lost its job to another one may find the links removed.
      if (await job.extendLock(token, settings.lockDuration)) check(values)
    }
    if (logs) for (let row = 0; row < 3; row++) job.log('x'.repeat(7_000)).catch(() => {})
    await sleep(this.random() ** 2 * 100)
    if (round > 0 && job.stalledCounter === 0) this.ledger.checkRound(`${uid}/${round - 1}`)
    if (rounds !== undefined && round < rounds) {
      const parent = { id: job.id as string, queue: job.queueQualifiedName }
      const options = { jobId: `child-of-${uid}`, parent, removeOnComplete: true }
      while (job.stalledCounter === 0 && (await host.queues[0].getJob(options.jobId))) await sleep(500)
      await host.queues[0].add('child', { uid: `${uid}/${round}` }, options)
      await job.updateData({ ...job.data, round: round + 1 })
      if (await job.moveToWaitingChildren(token)) throw new WaitingChildrenError()
      return this.work(host, job, token)
    }
    this.ledger.ran(uid)
    if (job.attemptsMade < fails) throw new Error(uid)
    return uid
  }

  async runUntil(isOver: () => boolean, ms: number): Promise<boolean> {
    for (const end = Date.now() + ms; Date.now() < end && this.ledger.violations.length === 0;) {
      if (isOver()) return true
      await vi.advanceTimersByTimeAsync(250)
    }
    return false
  }

  private async complete(what: string, promise: Promise<unknown>): Promise<void> {
    let isOver = false
    promise.then(
      () => {
        isOver = true
      },
      (error) => this.ledger.fail(`${what}: ${error.stack}`),
    )
    if (!(await this.runUntil(() => isOver, 120_000))) this.ledger.fail(`${what} does not return`)
  }

  /** Drains the queues without further faults, checks the outcome, and obliterates them. */
  async finish(): Promise<void> {
    const { ledger } = this
    this.rates = calm
    // Longer than any stall, and than the interval of any scheduler.
    await this.runUntil(() => false, 13_000)
    // An interrupted removal leaves a scheduler without its job until an audit, which a new worker runs.
    if (ledger.pendingRemovals > 0) {
      this.spawn()
      await this.runUntil(() => false, 5_000)
    }
    const host = [...this.hosts][0] as Host
    await this.complete(
      'adding',
      Promise.all(
        Array.from({ length: 8 }, (_, n) => act(host, ledger, this.random, n % 2 ? 'deduplicated' : 'plain')),
      ),
    )
    await this.runUntil(() => ledger.calling.size === 0 && ledger.unfinished().length === 0, 120_000)
    await this.complete(
      'closing',
      Promise.all([...this.hosts].flatMap(({ workers }) => workers.map((each) => each.close()))),
    )
    ledger.checkEnd()
    for (const queue of host.queues)
      await this.complete('obliterate', queue.obliterate({ force: true, count: 20 }))
    for (const { storedKey } of this.store.live()) ledger.fail(`${storedKey} is left after obliterate`)
    // Clearing the timers also resets the clock.
    const now = Date.now()
    vi.clearAllTimers()
    vi.setSystemTime(now)
  }
}

/** Seeds `Math.random` and UUIDs, which decide the order of some keys. Returns a function that undoes it. */
function seedGlobals(seed: number): () => void {
  const install = (random: Random, randomUUID: () => string) => {
    Math.random = random
    Object.assign(crypto, { randomUUID })
    syncBuiltinESMExports()
  }
  const real = [Math.random, crypto.randomUUID] as const
  const digits = seededRandom(seed, 2)
  install(seededRandom(seed, 1), () =>
    'xxxxxxxx-xxxx-4xxx-8xxx-xxxxxxxxxxxx'.replaceAll('x', () => randomBelow(digits, 16).toString(16)),
  )
  return () => install(...real)
}

/** Returns the first violation of a seed, if there is one. */
export async function simulate(factory: Factory, seed: number, hasOutages = false): Promise<string[]> {
  const random = seededRandom(seed)
  const timers = ['setTimeout', 'clearTimeout', 'setImmediate', 'setInterval', 'clearInterval'] as const
  vi.useFakeTimers({ now: Date.UTC(2030, 0), toFake: [...timers, 'Date', 'performance'] })
  const restoreGlobals = seedGlobals(seed)
  try {
    const store = new MemoryStore()
    const world = new World(factory, random, store, new Ledger(store))
    world.ledger.allowsRepeatAfterReuse = hasOutages
    const rate = (most: number) => (random() < 0.35 ? 0 : random() * most)
    world.rates = { crash: rate(0.004), stall: rate(0.002), loss: hasOutages ? 0.04 : rate(0.02), hasOutages }
    const calls = Array.from({ length: 3 }, () => ({ left: 8 }))
    for (const each of calls) world.spawn(each)
    await world.runUntil(() => calls.every(({ left }) => left === 0), 300_000)
    await world.runUntil(() => false, 1_000)
    const busy = store.sequence
    await world.finish()
    if (world.ledger.violations.length > 0) return world.ledger.violations.slice(0, 1)
    // Early moments are favored, because processes reserve their first ids then.
    const from = Math.floor(random() ** 2 * busy)
    const to = from + randomBelow(random, busy - from + 1)
    const restored = store.restore(() =>
      random() < 0.5 ? from + randomBelow(random, to - from + 1) : random() < 0.5 ? from : to,
    )
    const after = new World(factory, random, restored, world.ledger.restored(restored, from, to))
    after.spawn()
    await after.finish()
    return after.ledger.violations.slice(0, 1).map((violation) => `after a restore, ${violation}`)
  } finally {
    restoreGlobals()
    vi.useRealTimers()
  }
}
