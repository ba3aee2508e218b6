// Replaces three hosts by empty ones under traffic, down to none and back, while all three NATS servers crash
// and restart. The seed decides the faults and the calls. No promised write may be lost, no deleted key may
// return, and the stream must shrink back.
//
// RINGSPUN_SEED changes the seed, and RINGSPUN_BUILD=DIR tests the build in another checkout.
// RINGSPUN_OTHER_BUILD=DIR adds a test in which that release shares a home and a directory with this one.

import { join } from 'node:path'
import { jetstreamManager } from '@nats-io/jetstream'
import { expect, test, vi } from 'vitest'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { hasNats, startNats, type TestNats } from '../adapters/nats-servers.js'
import { folderOfFile } from '../support/end-of-file.js'
import { runs } from '../support/runs.js'
import { Pod } from './churn/pod.js'

const build = process.env['RINGSPUN_BUILD'] ?? process.cwd()
const otherBuild = process.env['RINGSPUN_OTHER_BUILD']
const seed = Number(process.env['RINGSPUN_SEED'] ?? 1)
const replacements = Math.max(4, runs(30))
const slots = [0, 1, 2]
const patiently = { timeout: 120_000, interval: 500 }

interface Running {
  readonly pod: Pod
  /** Each function records a write that becomes a promise if `close` reports nothing left. */
  readonly provisional: (() => void)[]
  /** Makes a few calls. It is undefined while the pod is starting or has stopped. */
  step?: (() => Promise<void>) | undefined
}

class Churn {
  readonly names = new Set<string>()
  /** The pods that signed off. */
  readonly retired: Pod[] = []
  /** The promised items of each key. A key leaves this map when its delete is sent. */
  readonly kept = new Map<string, string[]>(slots.map((slot) => [`cart-${slot}`, []]))
  readonly deleted: string[] = []
  readonly running: Running[] = []
  private readonly folder = folderOfFile('ringspun-churn-')
  /** Keys that the home had before any pod that starts now. */
  private readonly deletable: string[] = []
  /** A successor takes the name of a host that did not sign off, which would otherwise delay all purges. */
  private readonly freeNames: string[] = []
  private started = 0

  constructor(
    private readonly nats: TestNats,
    private readonly shared: boolean,
  ) {}

  /** Resolves when the new pod has served some calls. */
  async start(slot: number): Promise<void> {
    const number = ++this.started
    const host = this.freeNames.pop() ?? `pod-${number}`
    this.names.add(host)
    const victims = this.deletable.splice(0, 8)
    const place = { servers: this.nats.servers, dir: join(this.folder, `${number}`), shared: this.shared }
    const pod = await new Pod({ build, name: 'churn', host, ...place }).opened
    const running: Running = { pod, provisional: [] }
    this.running[slot] = running
    const random = seededRandom(seed, number)
    let count = 0
    const step = async () => {
      const item = `${number}-${++count}`
      // Only one pod at a time appends to a cart, so every item must stay.
      const append = pod
        .call('append', `cart-${slot}`, item)
        .then(() => this.kept.get(`cart-${slot}`)?.push(item))
      const victim = victims.pop()
      await Promise.all([
        append,
        this.put(running, item, random() < 0.3),
        victim && this.delete(running, victim, random() < 0.5),
      ])
    }
    for (let steps = 0; steps < 4; steps++) await Promise.all([step(), this.traffic()])
    running.step = step
  }

  /** The amount of traffic follows the events rather than the clock, so a slow machine gets no more of it. */
  private traffic(): Promise<unknown> {
    return Promise.allSettled(this.running.map(({ step }) => step?.()))
  }

  private async put({ pod, provisional }: Running, key: string, home: boolean): Promise<void> {
    await pod.call('put', key, home)
    const promise = () => {
      this.kept.set(key, [key])
      this.deletable.push(key)
    }
    if (home) promise()
    else provisional.push(promise)
  }

  private async delete({ pod, provisional }: Running, key: string, home: boolean): Promise<void> {
    this.kept.delete(key)
    await pod.call('delete', key, home)
    if (home) this.deleted.push(key)
    else provisional.push(() => this.deleted.push(key))
  }

  async stop(slot: number, isKilled: boolean): Promise<void> {
    const running = this.running[slot] as Running
    const { pod } = running
    const traffic = this.traffic()
    running.step = undefined
    const burst = Array.from({ length: 15 }, (_, at) => this.put(running, `${pod.options.dir}-${at}`, false))
    const [report] = await Promise.all([
      isKilled ? pod.kill() : pod.retire(),
      Promise.allSettled(burst),
      traffic,
    ])
    if (report?.isUploaded) for (const promise of running.provisional) promise()
    if (report?.isSignedOff) this.retired.push(pod)
    else this.freeNames.push(pod.options.host)
  }

  async run(): Promise<void> {
    const random = seededRandom(seed)
    await Promise.all(slots.map((slot) => this.start(slot)))
    for (let round = 1; round <= replacements; round++) {
      const slot = randomBelow(random, slots.length)
      const chosen = round % 15 === 4 ? slots : [slot]
      const restartsNats = round % 5 === 2
      if (restartsNats) await Promise.all(this.nats.servers.map((_, at) => this.nats.kill(at)))
      const stops = chosen.map((each) => this.stop(each, round > 2 && random() < 0.2))
      await Promise.all([...stops, restartsNats && this.restartNats()])
      await Promise.all(chosen.map((each) => this.start(each)))
    }
    await Promise.all(slots.map((slot) => this.stop(slot, false)))
  }

  /** Resolves when the servers have elected their leaders, because a new pod waits only briefly for that. */
  private async restartNats(): Promise<void> {
    await Promise.all(this.nats.servers.map((_, at) => this.nats.restart(at)))
    const connection = await this.nats.connect()
    const hasLeader = async () => {
      const { streams } = await jetstreamManager(connection, { timeout: 1_000 })
      expect((await streams.info('churn-0')).cluster?.leader).toBeTruthy()
    }
    await vi.waitFor(hasLeader, patiently).finally(() => connection.close())
  }

  /** Starts idle pods, under a new name and under every name that is still signed on. */
  startIdle(): Promise<Pod[]> {
    const { options } = (this.running[0] as Running).pod
    this.names.add('last')
    const start = (host: string) => new Pod({ ...options, host, dir: join(this.folder, host) }).opened
    return Promise.all(['last', ...this.freeNames].map(start))
  }
}

test.skipIf(!hasNats).concurrent.for([false, true])(
  'hosts come and go without losing a write or reviving a key, with shared: %s',
  { timeout: 600_000 },
  async (shared) => {
    const nats = await startNats(3)
    const churn = new Churn(nats, shared)
    await churn.run()
    const [pod] = (await churn.startIdle()) as [Pod]
    const found = await pod.call<string[][]>('read', [...churn.kept.keys()], true)
    const lost = [...churn.kept.values()].flatMap((items, at) =>
      items.filter((item) => !found[at]?.includes(item)),
    )
    expect(lost, 'lost writes').toEqual([])
    expect((await pod.call<string[][]>('read', churn.deleted, true)).flat(), 'revived keys').toEqual([])
    expect(churn.deleted.length).toBeGreaterThan(5)

    await pod.call('clear')
    const connection = await nats.connect()
    const { streams } = await jetstreamManager(connection)
    // The descriptor stays, and so does the last heartbeat of each name.
    const isEmpty = async () =>
      expect((await streams.info('churn-0')).state.messages).toBe(1 + churn.names.size)
    await vi.waitFor(isEmpty, patiently).finally(() => connection.close())

    const returned = await new Pod({ ...(churn.retired[0] as Pod).options, host: 'moved' }).opened
    await vi.waitFor(async () => expect(await returned.call('count')).toBe(0), patiently)
    await returned.retire()
    expect((await pod.call<string[][]>('read', [...churn.kept.keys()], true)).flat()).toEqual([])
  },
)

// When this test fails, NATS has fixed its issue 8505. Name that version in the guide.
test.skipIf(!hasNats)('one replica restores the predecessor of a purged message after a crash', async () => {
  const nats = await startNats()
  const connect = async () => jetstreamManager(await nats.connect({ reconnect: false }))
  const manager = await connect()
  await manager.streams.add({ name: 's', subjects: ['first', 'key', 'last'], max_msgs_per_subject: 1 })
  await manager.jetstream().publish('first')
  for (const text of ['value', 'tombstone']) await manager.jetstream().publish('key', text)
  await manager.streams.purge('s', { filter: 'key' })
  await manager.jetstream().publish('last')
  await nats.kill(0)
  await nats.restart(0)
  const { streams } = await connect()
  expect((await streams.getMessage('s', { last_by_subj: 'key' }))?.string()).toBe('value')
})

if (otherBuild !== undefined)
  test('two releases share a home, and take over the directories of each other', {
    timeout: 300_000,
  }, async () => {
    const { servers } = await startNats()
    const folder = folderOfFile('ringspun-releases-')
    const builds = [otherBuild, build]
    for (let round = 0; round < 4; round++, builds.reverse()) {
      const pods: Pod[] = []
      for (const [at, each] of builds.entries())
        pods.push(
          await new Pod({
            build: each,
            name: 'mixed',
            host: `host-${at}`,
            servers,
            dir: join(folder, `${at}`),
            shared: false,
          }).opened,
        )
      for (const [at, pod] of pods.entries()) {
        await pod.call('put', `${round}-${at}`, false)
        await pod.call('delete', `${round - 1}-${1 - at}`, false)
      }
      const keys = [`${round}-0`, `${round}-1`]
      const contents = async (pod: Pod) => [
        await pod.call('count'),
        (await pod.call<string[][]>('read', keys, false)).flat(),
      ]
      for (const pod of pods) await expect.poll(() => contents(pod), patiently).toEqual([2, keys])
      for (const pod of pods) expect(await pod.retire()).toMatchObject({ isUploaded: true })
    }
  })
