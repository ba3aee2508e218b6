// Tests that no client depends on the event loop of an idle one, and that the idle one misses no change.

import { monitorEventLoopDelay } from 'node:perf_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { Piscina } from 'piscina'
import { describe, expect, it, onTestFinished } from 'vitest'
import { holderOf, sharedDirectory } from '../processes/members.js'
import { openSmall } from './helpers.js'

const patient = { timeout: 60_000 }
const latest = { conflicts: 'last-write-wins' } as const

async function start(route: string) {
  const shared = { lingerMs: 0, memory: route === 'a socket' ? 'socket' : undefined }
  const options = { threads: 1, ...(route !== 'a handle' && { dir: sharedDirectory(), shared }) }
  const cluster = await openSmall(options)
  const filename = new URL('idle-worker.mjs', import.meta.url).href
  const pool = new Piscina({ filename, minThreads: 1, maxThreads: 1 })
  onTestFinished(() => pool.destroy())
  await pool.run(route === 'a handle' ? { handle: cluster.handle() } : { options })
  return { cluster, dir: options.dir, run: (name: string, task: unknown) => pool.run(task, { name }) }
}

describe.each(['a handle', 'shared memory', 'a socket'])('an idle worker that uses %s', (route) => {
  it('loses its loads to waiting calls, and cannot store their values afterwards', async () => {
    const { cluster, run } = await start(route)
    // The leases outlast the test.
    const pages = cluster.cache('pages', { ttl: 600_000, stale: 600_000, timeout: 600_000 })
    await pages.set('stale', 'old', { ttl: 1 })
    await sleep(50)
    for (const key of route === 'a handle' ? ['stale', 'missing'] : ['stale']) {
      await run('leaveLoad', key)
      expect(await pages.getOrSet(key, () => 'new', { mode: 'load' })).toBe('new')
      await expect.poll(() => pages.get(key)).toBe('new')
      await run('stayAwake', 300)
      expect(await pages.get(key)).toBe('new')
    }
  })

  it('does not prevent a conversion or a drop, and its next task sees them', async () => {
    const { cluster, run } = await start(route)
    const name = 'users'
    // A worker without shared memory is disconnected, and needs its event loop to attach again.
    const expectPut = (task: object, result: string) =>
      route === 'a socket'
        ? expect.poll(() => run('put', { name, ...task }), patient).toBe(result)
        : expect(run('put', { name, ...task })).resolves.toBe(result)
    await expectPut({ options: latest, value: 1 }, 'ordinary')
    await cluster.admin.makeExact(name)
    await expectPut({ value: 2 }, 'exact')
    await run('leavePut', { name, timeout: 600_000 })
    expect(await cluster.admin.dropBucket(name)).toBe(true)
    expect(await cluster.bucket(name).count(patient)).toBe(0)
    await expectPut({ value: 3 }, 'bucket-dropped')
    if (route === 'a socket') return
    await cluster.admin.dropBucket(name)
    await expectPut({ options: { exact: true }, value: 4 }, 'exact')
    expect((await cluster.bucket(name).get('k', patient)).values).toEqual([4])
  })
})

it('a slow refresh keeps its lease while its event loop runs', async () => {
  const { cluster, run } = await start('a handle')
  const pages = cluster.cache('pages', { ttl: 600_000, stale: 600_000 })
  // A busy machine can pause this event loop for long enough to lose the lease. Such a run proves nothing.
  const loadDuringRefresh = async (attempt: number) => {
    const key = `k${attempt}`
    const delay = monitorEventLoopDelay()
    delay.enable()
    await pages.set(key, 'old', { ttl: 1, stale: 1_000 })
    await sleep(10)
    void pages.getOrSet(key, () => sleep(3_000, 'slow'))
    await sleep(1_500)
    const loaded = await run('load', key)
    await sleep(20)
    delay.disable()
    return delay.max / 1e6 > 700 && attempt < 3 ? loadDuringRefresh(attempt + 1) : loaded
  }
  expect(await loadDuringRefresh(1)).toBe('slow')
})

it('a conversion waits only for the writes that an idle worker may still send to that bucket', async () => {
  const { cluster, run } = await start('a handle')
  for (const name of ['users', 'orders']) await run('put', { name, options: latest, value: 1 })
  await run('leavePut', { name: 'users', timeout: 500 })
  await run('leavePut', { name: 'orders', timeout: 600_000 })
  await cluster.admin.makeExact('users')
  await cluster.bucket('users').put('k', 'exact', patient)
  const converted = cluster.admin.makeExact('orders')
  expect(await Promise.race([converted, sleep(1_000, 'waiting')])).toBe('waiting')
  await run('put', { name: 'orders', value: 2 })
  await converted
  expect((await cluster.bucket('users').get('k', patient)).value).toBe('exact')
})

it('a worker that has missed more changes than the bucket log holds still obeys a drop', async () => {
  const { cluster, run } = await start('a handle')
  await run('put', { name: 'users', options: latest, value: 1 })
  for (let ttl = 1; ttl <= 10_000; ttl++) cluster.bucket('other', { ttl })
  await cluster.admin.dropBucket('users')
  expect(await run('put', { name: 'users', value: 2 })).toBe('bucket-dropped')
  expect(await run('put', { name: 'users', options: { exact: true }, value: 3 })).toBe('exact')
})

it('a worker that was idle during a handover writes to the next holder, even to a reopened name', async () => {
  const { cluster, dir, run } = await start('shared memory')
  await run('put', { name: 'users', options: {}, value: 1 })
  await cluster.admin.dropBucket('users')
  await cluster.setBucket('users', {})
  const holder = holderOf(dir)
  process.kill(holder, 'SIGINT')
  await expect.poll(() => [0, holder].includes(holderOf(dir)), patient).toBe(false)
  expect(await run('put', { name: 'users', value: 2 })).toBe('ordinary')
  expect((await cluster.bucket('users').get('k', patient)).values).toEqual([2])
})
