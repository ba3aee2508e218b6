// Updates of one key that are queued in one thread run in call order and share a write. Each has its own
// outcome.

import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { conflicts, overwrite, toAllReplicas } from '../support/conflict-modes.js'
import { errorOf, expectRefused, openShared } from './helpers.js'

const cluster = await openShared({ conflicts })
const numbers = cluster.bucket<number>('numbers')
const increment = (value = 0) => value + 1

/** Creates a function for `update` that returns only when the test releases it. */
function gated<T>() {
  let finish = (_value: T) => {}
  let started = () => {}
  const hasStarted = new Promise<void>((resolve) => (started = resolve))
  const result = new Promise<T>((resolve) => (finish = resolve))
  const change = () => {
    started()
    return result
  }
  return { change, hasStarted, finish }
}

test('updates that are called together run once each, in order, and share their writes', async () => {
  let puts = 0
  const start = ({ operation }: { operation: string }) => (puts += operation === 'put' ? 1 : 0)
  const requests = tracingChannel('ringspun:request')
  requests.subscribe({ start } as never)
  onTestFinished(() => requests.unsubscribe({ start } as never))
  const results = await Promise.all(Array.from({ length: 640 }, () => numbers.update('together', increment)))
  expect(results.map(({ value, tries }) => [value, tries])).toEqual(results.map((_, at) => [at + 1, 1]))
  expect(puts).toBeGreaterThan(0)
  expect(puts).toBeLessThan(64)
})

test('only the context of the last merged update is current', async () => {
  const bucket = cluster.bucket<number>('contexts')
  const [first, second, third] = await Promise.all(
    [increment, increment, () => undefined].map((change) => bucket.update('k', change)),
  )
  expect(third).toMatchObject({ written: false, value: 2 })
  const replace = (context: string | undefined) => bucket.put('k', 9, { condition: 'unchanged', context })
  await expectRefused(() => replace(first?.context), 'condition-failed')
  await replace(second?.context)
  expect((await bucket.get('k')).values).toEqual([9])
})

test('modifying the argument affects neither the result nor another update', async () => {
  const stock = cluster.bucket<{ left: number }>('stock')
  await stock.put('lamp', { left: 4 })
  const take = (item = { left: 0 }) => {
    item.left -= 3
    return item.left < 0 ? undefined : item
  }
  const results = await Promise.all([take, take, take].map((change) => stock.update('lamp', change)))
  results.push(await stock.update('lamp', take))
  expect(results.map(({ written }) => written)).toEqual([true, false, false, false])
  for (const { value } of results) expect(value).toEqual({ left: 1 })
  expect(new Set(results.map(({ value }) => value)).size).toBe(4)

  const bytes = cluster.bucket<Uint8Array>('bytes')
  await bytes.put('k', Buffer.from([1]))
  expect((await bytes.update('k', (value) => void value?.fill(2))).value).toEqual(Buffer.from([1]))
})

test('an update that throws or returns an invalid value fails alone', async () => {
  const wrong = new Error('wrong')
  const outcomes = await Promise.allSettled([
    numbers.update('errors', increment),
    numbers.update('errors', () => Promise.reject(wrong)),
    numbers.update('errors', () => new Map() as never),
    numbers.update('errors', increment, { ttl: -1 }),
    numbers.update('errors', increment),
  ])
  expect(outcomes).toMatchObject([
    { value: { value: 1 } },
    { reason: wrong },
    { reason: { code: 'value-invalid' } },
    { reason: { code: 'expiry-invalid' } },
    { value: { value: 2 } },
  ])
})

test('the change of an update that is aborted before the shared write is not stored', async () => {
  // Updates share a write only if their functions run within 20 ms, which a stall of this thread prevents.
  for (let round = 0; round < 100; round++) {
    const key = `aborted ${round}`
    const controller = new AbortController()
    const calledAt = performance.now()
    let isShared = false
    const [first, second, third] = await Promise.all([
      numbers.update(key, increment),
      errorOf(() => numbers.update(key, (value = 0) => value + 100, { signal: controller.signal })),
      numbers.update(key, (value = 0) => {
        isShared ||= performance.now() - calledAt < 20
        controller.abort()
        return value + 10
      }),
    ])
    if (!isShared) continue
    expect(second).toMatchObject({ code: 'aborted', outcome: 'refused' })
    expect([first.value, third.value]).toEqual([1, 11])
    expect((await numbers.get(key)).value).toBe(11)
    return
  }
  expect.fail('the three functions never ran within 20 ms')
})

test('a function that hangs delays neither earlier updates nor, after its timeout, later ones', async () => {
  const { change, hasStarted, finish } = gated<number>()
  const first = numbers.update('hangs', increment)
  const second = numbers.update('hangs', change)
  const hanging = expectRefused(
    () => numbers.update('hangs', gated<number>().change, { timeout: 50 }),
    'expired',
  )
  const last = numbers.update('hangs', increment)
  await hasStarted
  expect((await first).value).toBe(1)
  finish(5)
  await hanging
  expect([await second, await last]).toMatchObject([{ value: 5, tries: 1 }, { value: 6 }])
})

test('a slow update is written when it returns, ahead of the updates that are still waiting', async () => {
  const patient = { timeout: 60_000 }
  const [first, second] = [gated<number>(), gated<undefined>()]
  const updates = [first.change, second.change, increment].map((change) =>
    numbers.update('slow', change, patient),
  )
  await second.hasStarted
  first.finish(10)
  expect(await updates[0]).toMatchObject({ value: 10, tries: 1 })
  expect(await updates[2]).toMatchObject({ value: 11, tries: 1 })
  second.finish(undefined)
  expect(await updates[1]).toMatchObject({ written: false })
})

test('an update sees earlier puts, even behind a slow update that they have passed', async () => {
  const patient = { timeout: 60_000 }
  const { change, hasStarted, finish } = gated<undefined>()
  const slow = numbers.update('passed', change, patient)
  await hasStarted
  const { context } = await numbers.put('passed', 1, patient)
  // While this put is in flight, the slow update returns to the queue, ahead of the later one.
  const put = numbers.put('passed', 2, { context, ...patient })
  finish(undefined)
  const later = numbers.update('passed', () => undefined, patient)
  await Promise.all([put, slow])
  expect(await later).toMatchObject({ written: false, value: 2 })
})

test.each([
  ['at once', () => undefined],
  ['after an await', () => sleep(1)],
])('a function may write its own key %s, and then runs again', async (key, pause) => {
  const result = await numbers.update(key, async (value) => {
    if (value !== undefined) return value + 1
    const paused = pause()
    if (paused !== undefined) await paused
    await numbers.put(key, 10)
    return 1
  })
  expect(result).toMatchObject({ value: 11, tries: 2 })
})

test('functions that delete their own key after an await do not hold each other up', async () => {
  const calls = Array.from({ length: 20 }, () =>
    numbers.update('nested', async () => {
      await sleep(1)
      await numbers.delete('nested')
      return undefined
    }),
  )
  expect((await Promise.all(calls)).map(({ written }) => written)).toEqual(calls.map(() => false))
})

test('`tries` limits the calls of the function', async () => {
  let calls = 0
  const interfere = async () => {
    await overwrite(numbers, 'tries', ++calls)
    return 0
  }
  await expectRefused(() => numbers.update('tries', interfere, { tries: 3 }), 'condition-failed')
  expect(calls).toBe(3)
  const once = await Promise.all([1, 2, 3].map(() => numbers.update('tries', increment, { tries: 1 })))
  expect(once.map(({ value }) => value)).toEqual([4, 5, 6])
})

test('merged updates leave the expiry that consecutive updates would leave', async () => {
  const expiresAt = Date.now() + 600_000
  const [, , seen] = await Promise.all([
    numbers.update('expiry', increment, { expiresAt: Date.now() - 1 }),
    numbers.update('expiry', increment, { expiresAt }),
    numbers.update('expiry', increment, { keepExpiry: true }),
  ])
  expect(seen.value).toBe(2)
  expect(await numbers.get('expiry')).toMatchObject({ value: 2, expiresAt })
})

test('each function runs in the async context of its caller', async () => {
  const storage = new AsyncLocalStorage<number>()
  onTestFinished(() => storage.disable())
  const updates = [1, 2, 3].map((id) =>
    storage.run(id, () => numbers.update('context', () => storage.getStore())),
  )
  expect((await Promise.all(updates)).map(({ value }) => value)).toEqual([1, 2, 3])
})

test('a loop of updates that write nothing lets the event loop run', async () => {
  await numbers.put('idle', 1, toAllReplicas)
  let hasTurned = false
  setImmediate(() => (hasTurned = true))
  for (let call = 0; call < 2_000; call++) await numbers.update('idle', () => undefined)
  expect(hasTurned).toBe(true)
})
