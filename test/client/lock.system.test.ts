// A lock has one owner at a time, outlasts its `ttl` while the work runs, and reports when it is lost.

import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { errorOf, expectRefused, openShared, openSmall, small } from './helpers.js'

const cluster = await openShared()
const patient = { timeout: 60_000 }

test('waiters run one at a time, in call order, with increasing tokens', async () => {
  let inside = 0
  const order: number[] = []
  const run = (at: number) =>
    cluster.lock(
      'order',
      async ({ token }) => {
        expect(++inside).toBe(1)
        await sleep(1)
        order.push(at)
        inside--
        return token
      },
      patient,
    )
  const tokens = await Promise.all(Array.from({ length: 20 }, (_, at) => run(at)))
  expect(order).toEqual(tokens.map((_, at) => at))
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b))
  expect(tokens.every(Number.isSafeInteger)).toBe(true)
  expect(await cluster.bucket('ringspun.locks').count()).toBe(0)
})

test('threads exclude each other while a node is killed, and their tokens increase', async () => {
  const own = await openSmall()
  const memory = new BigInt64Array(new SharedArrayBuffer(32))
  const program = `
    const { workerData: { url, handle, memory } } = require('node:worker_threads')
    import(url).then(async ({ Cluster }) => {
      const cluster = await Cluster.attach(handle)
      for (let round = 0; round < 15; round++)
        await cluster.lock('shared', async ({ token }) => {
          if (Atomics.add(memory, 0, 1n) !== 0n || Atomics.exchange(memory, 1, BigInt(token)) >= token)
            Atomics.add(memory, 2, 1n)
          await new Promise((resolve) => setTimeout(resolve, 2))
          Atomics.add(memory, 3, 1n)
          Atomics.sub(memory, 0, 1n)
        }, { timeout: 60_000 })
      await cluster.close()
    })`
  const url = new URL('../../dist/index.js', import.meta.url).href
  const workerData = { url, handle: own.handle(), memory }
  const exits = [1, 2, 3].map(() => once(new Worker(program, { eval: true, workerData }), 'exit'))
  await expect.poll(() => Atomics.load(memory, 3), { timeout: 60_000 }).toBeGreaterThan(3n)
  own.faults.kill(1)
  await Promise.all(exits)
  expect({ violations: memory[2], runs: memory[3] }).toEqual({ violations: 0n, runs: 45n })
}, 120_000)

test('a lock is renewed while the work runs, and a second caller times out', async () => {
  const locks = cluster.bucket('ringspun.locks', { exact: true })
  const work = async () => {
    const { expiresAt } = await locks.get('long')
    await expectRefused(() => cluster.lock('long', () => {}, { timeout: 20 }), 'lock-timeout')
    const expiry = async () => (await locks.get('long')).expiresAt
    await expect.poll(expiry, { timeout: 10_000 }).toBeGreaterThan(expiresAt)
    return 'done'
  }
  expect(await cluster.lock('long', work, { ttl: 2_000 })).toBe('done')
})

test('the signal is aborted when the lock is taken away, and the new owner keeps it', async () => {
  const locks = cluster.bucket('ringspun.locks', { exact: true })
  const work = async ({ signal }: { signal: AbortSignal }) => {
    await locks.put('stolen', 'another owner')
    await sleep(60_000, undefined, { signal })
  }
  const error = await errorOf(() => cluster.lock('stolen', work, { ttl: 900 }))
  expect(error).toMatchObject({ code: 'lock-lost', outcome: 'indeterminate' })
  expect((await locks.get('stolen')).value).toBe('another owner')
})

test('work that blocks the event loop for longer than the ttl fails with lock-lost', async () => {
  const block = () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 150)
  expect(await errorOf(() => cluster.lock('blocked', block, { ttl: 100 }))).toMatchObject({
    code: 'lock-lost',
  })
})

test('the lock of a dead owner is free after its ttl', async () => {
  await cluster.bucket('ringspun.locks', { exact: true }).put('dead', 'a dead owner', { ttl: 100 })
  expect(await cluster.lock('dead', () => 'mine')).toBe('mine')
})

test('an error of the work reaches the caller, and releases the lock', async () => {
  const failure = new Error('the work failed')
  expect(await errorOf(() => cluster.lock('failing', () => Promise.reject(failure)))).toBe(failure)
  expect(await cluster.lock('failing', () => 'free')).toBe('free')
})

test('a signal ends the wait without running the work', async () => {
  await cluster.lock('busy', async () => {
    const signal = AbortSignal.timeout(10)
    await expectRefused(() => cluster.lock('busy', () => expect.unreachable(), { signal }), 'aborted')
  })
})

test('closing the cluster aborts the work', async () => {
  const own = await openSmall()
  const work = ({ signal }: { signal: AbortSignal }) => Promise.all([once(signal, 'abort'), own.close()])
  expect(await errorOf(() => own.lock('closing', work))).toMatchObject({ code: 'lock-lost' })
})

test('invalid arguments are refused', async () => {
  const work = () => {}
  await expectRefused(() => cluster.lock('', work), 'key-empty')
  await expectRefused(() => cluster.lock(7 as never, work), 'key-invalid')
  await expectRefused(() => cluster.lock('a', undefined as never), 'option-invalid')
  await expectRefused(() => cluster.lock('a', work, { ttl: 5 }), 'option-invalid')
  await expectRefused(() => cluster.lock('a', work, { retries: 1 } as never), 'option-unknown')
})

test('a lock that is released by force is reported as lost, even if the work ends before the next renewal', async () => {
  const work = () => cluster.bucket('ringspun.locks').delete('forced', patient)
  const call = cluster.lock('forced', work, { ...patient, ttl: 600_000 })
  await expect(call).rejects.toMatchObject({ code: 'lock-lost' })
})

test('the work does not start if the signal is aborted while the lock is being written', async () => {
  const controller = new AbortController()
  let hasRun = false
  const work = () => {
    hasRun = true
  }
  const call = cluster.lock('late abort', work, { ...patient, signal: controller.signal })
  controller.abort()
  await expect(call).rejects.toMatchObject({ code: 'aborted' })
  expect(hasRun).toBe(false)
  expect(await cluster.lock('late abort', () => 'free', patient)).toBe('free')
})

test('a process without shared memory takes locks in turn, and its waiters notice close()', async () => {
  const shared = { memory: 'socket', lingerMs: 0 } as const
  const relayed = await Cluster.open({ ...small, dir: sharedDirectory(), shared })
  const tokens = await Promise.all([1, 2, 3].map(() => relayed.lock('turns', ({ token }) => token, patient)))
  expect(tokens).toEqual([...new Set(tokens)].sort((a, b) => a - b))

  await relayed.bucket('ringspun.locks').put('taken', 'another owner', patient)
  const waiter = errorOf(() => relayed.lock('taken', () => {}, patient))
  await relayed.close()
  expect(await waiter).toMatchObject({ code: 'closed' })
})

test('timeout 0 acquires a free lock, and fails with lock-timeout for a held one', async () => {
  const tryOnce = () => cluster.lock('once', () => 'mine', { timeout: 0 })
  await cluster.lock('once', () => expectRefused(tryOnce, 'lock-timeout'), patient)
  expect(await tryOnce()).toBe('mine')
  await expectRefused(() => cluster.lock('once', () => {}, { timeout: -1 }), 'option-invalid')
})

test('while the nodes stall, a wait ends with its own error, and a release continues afterwards', async () => {
  const own = await openSmall()
  const long = { ...patient, ttl: 600_000 }
  const stall = () => Promise.all([1, 2, 3].map((node) => own.faults.stall(node, 8_000)))
  let failures: Promise<unknown[]> | undefined
  const work = async () => {
    await stall()
    const waits = [{ timeout: 0 }, { signal: AbortSignal.timeout(50) }]
    const wait = (how: object, at: number) =>
      errorOf(() => own.lock(`free ${at}`, () => {}, { ...long, ...how }))
    failures = Promise.all(waits.map(wait))
  }
  await own.lock('held', work, long)
  expect(await failures).toMatchObject([
    { code: 'unavailable', cause: { name: 'RingspunError' } },
    { code: 'aborted' },
  ])
  await expect.poll(() => own.bucket('ringspun.locks').count(patient), patient).toBe(0)
}, 90_000)

test('work that returns because the cluster is closing releases its lock', async () => {
  const dir = temporary()
  const own = await openSmall({ dir })
  const work = async ({ signal }: { signal: AbortSignal }) => {
    void own.close()
    if (!signal.aborted) await once(signal, 'abort')
    await sleep(20)
  }
  await errorOf(() => own.lock('leader', work, { ...patient, ttl: 600_000 }))
  await own.close()
  expect(await (await openSmall({ dir })).bucket('ringspun.locks').count(patient)).toBe(0)
})

test('a claim from before the clock moved backwards ends after its ttl, even for callers that try once', async () => {
  const locks = cluster.bucket('ringspun.locks')
  await locks.put('future', `${randomUUID()} 100`, { ttl: 86_400_000 })
  const tryOnce = () => cluster.lock('future', () => 'mine', { timeout: 0 }).catch(({ code }) => code)
  expect(await tryOnce()).toBe('lock-timeout')
  await expect.poll(tryOnce, patient).toBe('mine')
})
