// A caller that waits for the home is never forgotten, and never told too early: it succeeds with the first
// upload or heartbeat that started after its call, or fails when the host closes.

import { expect, it } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { Confirmations } from '../../dist/owner/home/exact/confirmations.js'
import type { Home } from '../../dist/replication/home.js'
import { type UnsentKey, UnsentKeys } from '../../dist/replication/unsent-keys.js'
import { startHome, startHost } from './exact/simulated-host.js'
import { put, Scenario } from './scripted-scenario.js'
import { VirtualTime } from './virtual-time.js'

const key = 'carts\0ann'

/** The unsent writes of one key, beside a model of what each waiter must have been told. */
class ModelledKey {
  readonly told: string[] = []
  readonly expected: string[] = []
  private readonly unsent = new UnsentKeys(
    () => {},
    () => {},
  )
  private now = 0
  /** The upload in flight, and how many waiters had called when it started. */
  private upload: { readonly item: UnsentKey; readonly covers: number } | undefined

  write = () => this.unsent.markUnsent(key, this.now, { stamp: 1, due: this.now + 25 })

  wait = () => {
    const at = this.told.push('') - 1
    this.expected.push('')
    const tell = (what: string) => () => {
      this.told[at] += what
    }
    const waiter = { resolve: tell('uploaded'), reject: tell('closed') }
    this.unsent.markUnsent(key, this.now, { stamp: 1, due: 0, waiter })
  }

  start = () => {
    this.now += 100
    const item = this.unsent.take(this.now)
    if (item !== undefined) this.upload = { item, covers: this.told.length }
  }

  succeed = () =>
    this.end((item, covers) => {
      this.expected.fill('uploaded', 0, covers)
      this.unsent.uploaded(item, this.now + 50)
    })

  fail = () => this.end((item) => this.unsent.failed(item, this.now + 50))
  putBack = () => this.end((item) => this.unsent.putBack(item))
  expedite = () => this.unsent.expedite(key, 0)

  drain = () => {
    for (const step of [this.succeed, this.start, this.succeed]) step()
    this.expected.fill('uploaded')
  }

  close = () => {
    this.unsent.abandon(new Error('closed'))
    for (const [at, told] of this.expected.entries()) this.expected[at] = told || 'closed'
  }

  private end(report: (item: UnsentKey, covers: number) => void): void {
    const { upload } = this
    this.upload = undefined
    if (upload !== undefined) report(upload.item, upload.covers)
  }
}

it('each waiter for an upload is told exactly once, after any five steps', () => {
  const steps = ['write', 'wait', 'start', 'succeed', 'fail', 'putBack', 'expedite'] as const
  let histories: (typeof steps)[number][][] = [[]]
  for (let length = 0; length < 5; length++)
    histories = histories.flatMap((history) => steps.map((step) => [...history, step]))
  const isWrong = (history: readonly ((typeof steps)[number] | 'drain' | 'close')[]) => {
    const model = new ModelledKey()
    return history.some((step) => {
      model[step]()
      return model.told.join() !== model.expected.join()
    })
  }
  for (const end of ['drain', 'close'] as const)
    expect(
      histories.find((history) => isWrong([...history, end])),
      end,
    ).toBeUndefined()
})

type Put = () => ReturnType<Home['put']>
const faults: Record<string, (send: Put) => ReturnType<Put>> = {
  'is refused': () => Promise.reject(new Error('no connection')),
  'is lost': () => new Promise(() => {}),
  'loses its response': (send) => send().then(() => new Promise(() => {})),
  'meets a changed entry': async () => 'changed',
}

/** Starts a host, applies `fault` to its first two uploads, and writes the numbers 1 to 20 meanwhile. */
async function writeDuring(fault: (typeof faults)[string]) {
  const scene = new Scenario()
  let faultsLeft = 0
  const host = await scene.beginWith('one', (home) => {
    const send = home.put.bind(home)
    home.put = (...args) => (faultsLeft-- > 0 ? fault(() => send(...args)) : send(...args))
  })
  faultsLeft = 2
  const waits: Promise<string>[] = []
  for (let number = 1; number <= 20; number++) {
    put(host, key, `${number}`, 'last-write-wins')
    const uploaded = host.replicator?.whenUploaded(key) as Promise<void>
    const check = () => (Number(scene.inHome(key)) >= number ? 'uploaded' : `${number} is missing`)
    waits.push(uploaded.then(check, ({ code }) => code))
    await scene.time.pass(number % 4)
  }
  return { scene, host, outcomes: Promise.all(waits).then((all) => [...new Set(all)]) }
}

it.each(Object.entries(faults))('writes that wait reach the home although an upload %s', async (_, fault) => {
  const { scene, outcomes } = await writeDuring(fault)
  expect(await scene.wait(outcomes)).toEqual(['uploaded'])
})

it('writes that wait for an upload, or behind one, fail when the host closes', async () => {
  const { scene, host, outcomes } = await writeDuring(() => new Promise(() => {}))
  await scene.wait(host.replicator?.close() as Promise<void>)
  expect(await scene.wait(outcomes)).toEqual(['home-pending'])
})

it.each(['is delivered', 'is not delivered', 'belongs to a replaced session'])(
  'each caller of an exact bucket gets a heartbeat that was sent after its call, if the first %s',
  async (fate) => {
    const time = new VirtualTime()
    let sent = 0
    const beat = () =>
      new Promise<number>((resolve) => {
        const revision = ++sent
        if (revision === 1 && fate === 'belongs to a replaced session') return
        time.after(10, () => resolve(revision))
        if (revision > 1 || fate === 'is delivered') time.after(20, () => confirmations.delivered(revision))
      })
    const confirmations = new Confirmations({
      clock: { now: () => time.now, wall: () => time.now, after: (ms, run) => time.after(ms, run) },
      session: { isSteady: true, phase: 'caught-up', beat },
    })
    void confirmations.confirm()
    await time.pass(1)
    if (fate === 'belongs to a replaced session') confirmations.restart()
    const covered: boolean[] = []
    for (let call = 0; call < 10; call++) {
      const before = sent
      void confirmations
        .confirm()
        .then((how) => covered.push(how !== 'failed' && confirmations.revision > before))
      await time.pass(7)
    }
    await time.pass(1_000)
    expect(covered).toEqual(Array(10).fill(true))
  },
)

it('each call to a key of an exact bucket is decided, whenever it joins the others', async () => {
  const random = seededRandom(1)
  const { time, home } = startHome(random)
  const starting = startHost(home, 'one', random)
  await time.pass(5_000)
  const { call } = await starting
  const replies: unknown[] = []
  const increment = () => void call('increment', 'visits').then((reply) => replies.push(reply))
  // The burst is larger than one round of the key's decider.
  const [burst, singles] = [1_100, 100]
  for (let at = 0; at < burst; at++) increment()
  for (let at = 0; at < singles; at++) {
    await time.pass(at % 10)
    increment()
  }
  await time.pass(4_000)
  expect(replies).toEqual(Array.from({ length: burst + singles }, (_, at) => ({ result: at + 1 })))
})
