// Tests several hosts that share buckets through a home. A write on one host reaches the others, and survives
// the loss of its host if it waited for the home.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import type { Cluster } from '../../../dist/index.js'
import { metricsOf } from '../../../dist/monitor/monitor.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { homeText } from '../../../dist/replication/record.js'
import { refusalOf, until } from '../../runtime/threads/cluster-helpers.js'
import { errorOf, expectRefused, openSmall } from '../helpers.js'
import { directory, openHost, settingsOf, startHome, untilIs } from './hosts.js'

const lastWrite = { home: 'all', conflicts: 'last-write-wins' } as const
/** Hosts can be slow on a busy machine. */
const waiting = { home: true, timeout: 60_000 } as const
const home = startHome()
let a: Cluster
let b: Cluster
let c: Cluster

beforeAll(async () => {
  ;[a, b, c] = (await Promise.all(['a', 'b', 'c'].map((host) => openHost(home, host)))) as [
    Cluster,
    Cluster,
    Cluster,
  ]
}, 60_000)

describe('three hosts', () => {
  test("see each other's writes and deletes, with siblings and contexts", async () => {
    const carts = [a, b].map((cluster) => cluster.bucket<string>('carts', { home: 'all' }))
    const [here, there] = carts as [(typeof carts)[0], (typeof carts)[0]]
    await here.put('ann', 'tea')
    await untilIs(there, 'ann', 'tea')
    // The third host has never opened the bucket. If it did so before receiving it from the home, it would
    // create a local bucket.
    await until('the third host has heard of it', () => (c as LocalCluster).hasBucket('carts'))
    const third = c.bucket<string>('carts')
    await untilIs(third, 'ann', 'tea')
    expect(third.properties).toMatchObject({ home: 'all', conflicts: 'siblings', clockEntries: 32 })
    // As behind a load balancer, the context is read on one host and used on another.
    const { context } = await there.get('ann')
    await third.put('ann', 'jam', { context, ...waiting })
    await untilIs(here, 'ann', 'jam')
    const seen = (await here.get('ann')).context
    await Promise.all(carts.map((each, at) => each.put('ann', `from ${at}`, { context: seen, ...waiting })))
    const both = await third.get('ann', waiting)
    expect([...both.values].sort()).toEqual(['from 0', 'from 1'])
    await here.delete('ann', { context: both.context, ...waiting })
    expect(await there.has('ann', waiting)).toBe(false)
    expect((await third.getMany(['ann'], waiting)).map(({ values }) => values)).toEqual([[]])
  })

  test('share the data that a bucket held before it got a home, except for counters', async () => {
    const early = a.bucket<number>('early', { conflicts: 'last-write-wins' })
    await early.put('k', 1)
    await early.counter('visits').add(5)
    const { context } = await early.get('k')
    await a.setBucket('early', { home: 'all' })
    const there = b.bucket<number>('early', lastWrite)
    await untilIs(there, 'k', 1)
    // A context from before the bucket had a home stays valid.
    await early.put('k', 2, { context, ...waiting })
    expect((await there.get('k', waiting)).value).toBe(2)
    expect((await there.get('visits', waiting)).value).toBeUndefined()
    expect(await early.counter('visits').get()).toBe(5)
  })

  test('replicate batches, updates, expiry changes and clears', async () => {
    const [here, there] = [a.bucket<number>('many', lastWrite), b.bucket<number>('many', lastWrite)]
    const entries = Array.from({ length: 20 }, (_, at) => [`k${at}`, at] as const)
    await here.putMany(entries, waiting)
    const found = await there.getMany(['k7', 'k8'], waiting)
    expect(found.map(({ value }) => value)).toEqual([7, 8])
    await here.update('k7', (value = 0) => value + 10, waiting)
    expect((await there.get('k7', waiting)).value).toBe(17)
    await here.expire('k8', Date.now() + 60_000, waiting)
    expect((await there.get('k8', waiting)).expiresAt).toBeGreaterThan(0)
    await here.deleteMany(['k0', 'k1'], waiting)
    expect(await there.has('k1', waiting)).toBe(false)
    expect(await here.clear()).toBe(18)
    await untilIs(there, 'k7', undefined)
    await here.put('k7', 8, waiting)
    expect((await there.get('k7', waiting)).value).toBe(8)
  })

  test('can be used from an attached thread, which can also wait for the home', async () => {
    const [here, there] = [a, b].map((cluster) => cluster.bucket<number>('threads', lastWrite))
    expect(here).toBeDefined()
    const program = `
      import { workerData, parentPort } from 'node:worker_threads'
      const { Cluster } = await import(workerData.url)
      const cluster = await Cluster.attach(workerData.handle)
      const bucket = cluster.bucket('threads')
      const { context } = await bucket.put('k', 1, { home: true, timeout: 60_000 })
      const { connected } = cluster.status().home
      const { value } = await bucket.get('other', { home: true, timeout: 60_000 })
      await cluster.close()
      parentPort.postMessage({ context, connected, value })`
    await there?.put('other', 7, waiting)
    const worker = new Worker(new URL(`data:text/javascript,${encodeURIComponent(program)}`), {
      workerData: { handle: a.handle(), url: new URL('../../../dist/ringspun.js', import.meta.url).href },
    })
    const said = await new Promise<{ context: string }>((resolve, reject) => {
      worker.once('message', resolve)
      worker.once('error', reject)
    })
    expect(said).toMatchObject({ connected: true, value: 7 })
    expect((await there?.get('k', waiting))?.value).toBe(1)
    await there?.put('k', 2, { context: said.context, condition: 'unchanged' })
  })

  test('accept writes while the home is unreachable, report waiting writes as pending, and replicate them later', async () => {
    const [here, there] = [a.bucket<number>('away', lastWrite), b.bucket<number>('away', lastWrite)]
    await here.put('k', 1, waiting)
    home.cutOff('a')
    onTestFinished(() => home.reconnect('a'))
    await here.put('k', 2)
    const late = await errorOf(() => here.put('k', 3, { home: true, timeout: 2_000 }))
    expect(late).toMatchObject({ code: 'home-pending', outcome: 'indeterminate' })
    expect((await here.get('k')).value).toBe(3)
    await expectRefused(() => here.get('k', { home: true, timeout: 2_000 }), 'unavailable')
    await until('the status tells of it', () => {
      const { connected, owedKeys = 0, lastError } = a.status().home ?? {}
      return connected === false && owedKeys > 0 && lastError !== undefined
    })
    expect(metricsOf(a)).toMatch(/^ringspun_home_connected 0$/m)
    expect(metricsOf(a)).toMatch(/^ringspun_home_owed_keys [1-9]/m)
    const controller = new AbortController()
    const aborted = errorOf(() => here.put('k', 4, { home: true, signal: controller.signal }))
    await untilIs(here, 'k', 4)
    controller.abort()
    expect(await aborted).toMatchObject({ code: 'aborted-in-flight' })
    home.reconnect('a')
    await untilIs(there, 'k', 4)
    await until('nothing is owed', () => a.status().home?.owedKeys === 0)
  }, 60_000)
})

test('a reopened host replicates the backlog of its previous run', async () => {
  const dir = directory()
  const first = await openHost(home, 'd', { dir })
  await first.bucket<number>('again', lastWrite).put('k', 1, waiting)
  home.cutOff('d')
  await first.bucket<number>('again').put('k', 2)
  await first.close()
  const second = await openHost(home, 'd', { dir })
  expect((await second.bucket<number>('again').get('k')).value).toBe(2)
  home.reconnect('d')
  await untilIs(a.bucket<number>('again', lastWrite), 'k', 2)
  await second.close()
  // Earlier versions refuse the directory, and so does this version if the home option is missing.
  const identity = JSON.parse(readFileSync(join(dir, 'ringspun.json'), 'utf8'))
  expect(identity).toMatchObject({ format: 4, needs: ['home'] })
  const without = await refusalOf({ dir })
  expect(without).toMatchObject({ code: 'option-invalid', details: { option: 'home' } })
  // A different home and a corrupt home.json are both refused.
  const other = startHome()
  await other.connect('x').join(homeText({ set: 'other', secret: [1, 2] }))
  expect(await refusalOf({ dir, home: settingsOf(other, 'd') })).toMatchObject({ code: 'home-mismatch' })
  writeFileSync(join(dir, 'home.json'), '{ "format": 1 }')
  expect(await refusalOf({ dir, home: settingsOf(home, 'd') })).toMatchObject({ code: 'data-dir-invalid' })
}, 60_000)

test('a host that is closed during writes first replicates all of them to the home', async () => {
  const own = startHome()
  const cluster = await openHost(own, 'e')
  const bucket = cluster.bucket<number>('last', lastWrite)
  await bucket.put('first', 0, waiting)
  const writing = Array.from({ length: 50 }, (_, at) => bucket.put(`k${at}`, at))
  await cluster.close()
  await Promise.all(writing)
  expect(own.stored.entries).toHaveLength(51)
})

test('a host starts a new session when its home reports a lost connection', async () => {
  const settings = settingsOf(home, 'e')
  const watch = settings.home.watch.bind(settings.home)
  const interruptions: ((() => void) | undefined)[] = []
  const noted: typeof watch = (after, tell, interrupted) => {
    interruptions.push(interrupted)
    return watch(after, tell, interrupted)
  }
  Object.assign(settings.home, { watch: noted })
  const cluster = await openHost(home, 'e', { home: settings })
  await until('the host is connected', () => cluster.status().home?.connected === true)
  const before = interruptions.length
  interruptions.at(-1)?.()
  await until('another watch', () => interruptions.length > before)
  await cluster.close()
}, 60_000)

describe('invalid use of a home is refused', () => {
  const settings = () => settingsOf(startHome(), 'a')

  test.each([
    ['home without dir', () => ({ dir: undefined, home: settings() }), 'option-invalid'],
    ['a number', () => ({ home: 5 }), 'option-invalid'],
    ['null', () => ({ home: null }), 'option-invalid'],
    ['an empty host', () => ({ home: { ...settings(), host: '' } }), 'option-invalid'],
    ['a host that is not a string', () => ({ home: { ...settings(), host: 7 } }), 'option-invalid'],
    ['closeTimeoutMs -1', () => ({ home: { ...settings(), closeTimeoutMs: -1 } }), 'option-invalid'],
    ['an object that is not a home', () => ({ home: { host: 'a', home: {} } }), 'option-invalid'],
    ['a name that is not a string', () => ({ home: { ...settings(), name: 7 } }), 'option-invalid'],
    ['a misspelt setting', () => ({ home: { ...settings(), joins: true } }), 'option-unknown'],
    ['join yes', () => ({ home: { ...settings(), join: 'yes' } }), 'option-invalid'],
    ['forgetAfterMs 0', () => ({ home: { ...settings(), forgetAfterMs: 0 } }), 'option-invalid'],
    ['hostAwayMs ""', () => ({ home: { ...settings(), hostAwayMs: '' } }), 'option-invalid'],
    ['a missing module', () => ({ home: './none.mjs' }), 'option-invalid'],
    ['a module without a home', () => ({ home: 'scripts/copy-build.mjs' }), 'option-invalid'],
    ['shared, without a module', () => ({ home: settings(), shared: true }), 'option-invalid'],
  ])('%s', async (_name, options, code) => {
    const error = await refusalOf({ dir: directory(), ...(options() as object) })
    expect(error).toMatchObject({ code, outcome: 'refused' })
    expect(error.message).not.toContain('\n')
  })

  test('options and operations that a bucket with a home excludes, or that require a home', async () => {
    const refused: readonly (readonly [object, string])[] = [
      [{ home: 'used' }, 'must be one of all, none'],
      [{ home: true }, 'must be one of all, none'],
      [{ home: 'all', exact: true, conflicts: 'siblings' }, 'exact'],
      [{ home: 'all', durability: 'memory' }, 'durability'],
    ]
    for (const [options, words] of refused) {
      const error = await expectRefused(() => a.bucket('wrong', options), 'option-invalid')
      expect(error.message).toContain(words)
    }
    await expectRefused(() => a.cache('pages', { home: true } as never), 'option-invalid')
    const plain = a.bucket<number>('plain')
    await expectRefused(() => plain.put('k', 1, { home: true }), 'option-invalid')
    await expectRefused(() => plain.get('k', { home: true }), 'option-invalid')
    const homed = a.bucket('homed', { home: 'all' })
    await expectRefused(() => homed.counter('k').add(), 'option-invalid')
    await expectRefused(() => homed.map('k').put({ a: 1 }), 'option-invalid')
    await expectRefused(() => homed.set('k').add('a'), 'option-invalid')
    await expectRefused(() => homed.put('k', 1, { home: 'yes' } as never), 'option-invalid')
    await expectRefused(() => homed.put('k', 1, { home: true, timeout: 0 }), 'option-invalid')
    await expectRefused(() => homed.put('k', 1, { context: 'Aw', home: true }), 'context-invalid')
    await expectRefused(() => homed.putMany(5 as never, { home: true }), 'option-invalid')
    const { context } = await homed.put('k', 1)
    await expectRefused(() => homed.put('other', 1, { context }), 'context-mismatch')
    await expectRefused(() => homed.put('k', Buffer.alloc(512 * 1024)), 'value-too-large')
    // A bucket can leave its home.
    await a.setBucket('homed', { home: 'none' })
    expect(homed.properties.home).toBeUndefined()
    await expectRefused(() => homed.put('k', 1, { home: true }), 'option-invalid')
  })

  test('a bucket with a home in a cluster that has none', async () => {
    const cluster = await openSmall()
    await expectRefused(() => cluster.bucket('carts', { home: 'all' }), 'option-invalid')
    await expectRefused(() => cluster.bucket('carts').put('k', 1, { home: true }), 'option-unknown')
    expect(cluster.bucket('carts', { home: 'none' }).properties.home).toBeUndefined()
  })
})
