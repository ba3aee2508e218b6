// The queue of one key, with functions that take real time. The tests mostly sleep, so they run side by side.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, test } from 'vitest'
import { openShared } from './helpers.js'

const lines: string[] = []
const cluster = await openShared({ timeout: undefined, log: (_level, text) => void lines.push(text) })
const bucketOf = (name: string) => cluster.bucket<number>(name, { exact: true })
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ code }) => code,
  )
const times = <R>(length: number, call: (at: number) => R) => Array.from({ length }, (_, at) => call(at))

/** Each kind of call adds one to the key `k`, after `work` has resolved. */
const kinds = {
  update: (name: string, work: () => Promise<unknown>, options = {}) =>
    outcomeOf(bucketOf(name).update('k', (count = 0) => work().then(() => count + 1), options)),
  transaction: (name: string, work: () => Promise<unknown>, options = {}) =>
    outcomeOf(
      cluster.update([[bucketOf(name), 'k']], ([count = 0]) => work().then(() => [count + 1]), options),
    ),
}

describe.concurrent.each(Object.entries(kinds))('the queue of a key, for each %s,', (kind, add) => {
  test('serves all calls while it keeps growing, and is logged once', async ({ expect }) => {
    const name = `growing-${kind}`
    const calls = []
    for (let at = 0; at < 70; at++) {
      calls.push(add(name, () => sleep(200)))
      await sleep(100)
    }
    expect(new Set(await Promise.all(calls))).toEqual(new Set(['ok']))
    expect(lines.filter((line) => line.includes(`key "k" in bucket ${name}`))).toEqual([
      expect.stringContaining('pass a timeout'),
    ])
  })

  test('serves a burst that fits its timeout, although its first calls are slow', async ({ expect }) => {
    const name = `burst-${kind}`
    await add(name, () => sleep(0))
    // The functions throw, so that no turn includes a write, whose duration depends on the machine.
    const work = (at: number) => sleep(at < 2 ? 900 : 0).then(() => Promise.reject({ code: 'ran' }))
    const calls = times(4, (at) => add(name, () => work(at), { timeout: 3_150 }))
    expect(await Promise.all(calls)).toEqual(times(4, () => 'ran'))
  })

  test('starts hardly any function that has no time to finish', async ({ expect }) => {
    const name = `overloaded-${kind}`
    await add(name, () => sleep(0))
    let runs = 0
    const calls = []
    for (let at = 0; at < 120; at++) {
      calls.push(add(name, () => sleep(300, runs++), { timeout: 1_500 }))
      await sleep(50)
    }
    const stored = (await Promise.all(calls)).filter((outcome) => outcome === 'ok').length
    expect([stored > 10, runs < 1.5 * stored], `${stored} stored in ${runs} runs`).toEqual([true, true])
    expect(lines.filter((line) => line.includes(name))).toEqual([])
  })
})

describe.concurrent('a slow update', () => {
  test('gets no new timeout from the later ones that overtake it', async ({ expect }) => {
    const startedAt = performance.now()
    let isOpen = true
    const slow = kinds.update('overtaken', () => sleep(4_500)).finally(() => (isOpen = false))
    await sleep(1_200)
    const work = async () => {
      while (isOpen) await kinds.update('overtaken', () => sleep(100))
    }
    await Promise.all([work(), work()])
    expect([await slow, performance.now() - startedAt < 7_500]).toEqual(['expired', true])
  })

  test('is stored in call order with the other slow ones of its burst', async ({ expect }) => {
    const order: number[] = []
    const add = (at: number) => kinds.update('slow', () => sleep(1_200)).finally(() => order.push(at))
    expect(await Promise.all(times(6, add))).toEqual(times(6, () => 'ok'))
    expect(order).toEqual(times(6, (at) => at))
  })
})
