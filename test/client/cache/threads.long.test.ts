// Tests a cache that four threads share. Each key is loaded once, whatever happens to the loading thread.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, test } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import { some } from '../../support/runs.js'
import { openShared } from '../helpers.js'
import { type Arguments, type Caller, openCallers, totals } from './callers.js'

const cluster = await openShared()
/** A generous timeout, since the machine may be busy. */
const waits = { timeout: 10_000 }

const askAll = async (callers: readonly Caller[], args: Arguments) =>
  totals(await Promise.all(callers.map((caller) => caller.ask(args))))

/** Waits until this many calls, in all threads together, have joined a load that another call started. */
async function untilJoined([caller]: readonly Caller[], joined: number): Promise<void> {
  await expect.poll(() => caller?.do('stats'), waits).toMatchObject({ joined })
}

describe('four threads that request the same key', () => {
  test('share the result of one load', async () => {
    const { callers, origin } = await openCallers(cluster, 4)
    const answers = await askAll(callers, { calls: 1000, plan: { ms: 50 } })
    expect(answers).toEqual({ 'version 0': 4000 })
    expect(origin.loads).toBe(1)
    expect(await callers[0]?.do('stats')).toMatchObject({ misses: 1, loads: 1, loadFailures: 0 })
  })

  test('share one load even if its value is not stored', async () => {
    const { callers, origin } = await openCallers(cluster, 4)
    const answers = askAll(callers, { calls: 10, plan: { isHeld: true, keep: { store: false } } })
    await untilJoined(callers, 39)
    origin.release()
    expect(await answers).toEqual({ 'version 0': 40 })
    expect(origin.loads).toBe(1)
    expect(await callers[0]?.do('peek')).toBeUndefined()
  })

  test('get the old value while one of them refreshes it', async () => {
    const { callers, origin } = await openCallers(cluster, 4)
    const options = { ttl: 60_000, stale: 60_000, jitter: 0 }
    await callers[0]?.ask({ options })
    // On a busy machine, the value may be stored shortly after the call returns.
    await expect.poll(() => callers[0]?.do('peek', { options }), waits).toBeDefined()
    origin.version = 1
    await callers[0]?.do('invalidate', { tags: 'none', options })
    await callers[0]?.do('clear', { how: 'stale', options })
    const plan = { isHeld: true }
    expect(await askAll(callers, { options, calls: 100, plan })).toEqual({ 'version 0': 400 })
    origin.release()
    await expect.poll(() => callers[0]?.do('peek', { options }), waits).toMatchObject({ state: 'fresh' })
    expect(await askAll(callers, { options, calls: 100 })).toEqual({ 'version 1': 400 })
    expect(origin.loads).toBe(2)
  })

  test.each(some(['terminate', 'exit'], 1))('get a value when the loading thread stops (%s)', async (how) => {
    const { callers, origin } = await openCallers(cluster, 4)
    const [first, ...others] = callers as [Caller, ...Caller[]]
    const lost = first.ask({ calls: 1000, plan: { isHeld: true, exitsBefore: how === 'exit' ? 1 : 0 } })
    await origin.loading()
    const answers = askAll(others, { calls: 1000 })
    await untilJoined(others, 3999)
    if (how === 'terminate') await first.worker.terminate()
    else origin.release()
    expect(await answers).toEqual({ 'version 0': 3000 })
    expect(await lost).toBe('ended')
    expect(origin.loads).toBe(2)
  })

  test('all get the error of a failed load, and retry later', async () => {
    const { callers, origin } = await openCallers(cluster, 4)
    const args = { calls: 100, plan: { throwsBefore: 1 }, options: { retryAfter: 60_000 } }
    const failed = { 'E_ORIGIN: load 0 failed': 400 }
    expect(await askAll(callers, args)).toEqual(failed)
    expect(await askAll(callers, args)).toEqual(failed)
    expect(origin.loads).toBe(1)
    clock.advance(60_000)
    expect(await askAll(callers, args)).toEqual({ 'version 0': 400 })
    expect(origin.loads).toBe(2)
  })

  test('get a timeout when the loader hangs', async () => {
    const { callers, origin } = await openCallers(cluster, 4)
    // A thread that starts late gets the stored error instead of loading again.
    const options = { timeout: 1_000, retryAfter: 60_000 }
    const answers = await askAll(callers, { plan: { hangs: true }, options })
    const message = /^loader-timeout: the loader of "key" in the cache \S+ took longer than 1000 ms$/
    expect(Object.entries(answers)).toEqual([[expect.stringMatching(message), 4]])
    expect(origin.loads).toBe(1)
  })
})

describe('a value whose origin changes while it is loaded', () => {
  const changes = {
    delete: (caller: Caller) => caller.do('delete'),
    invalidate: (caller: Caller) => caller.do('invalidate', { tags: 'tag' }),
    'invalidate as gone': (caller: Caller) => caller.do('invalidate', { tags: 'tag', how: 'gone' }),
    clear: (caller: Caller) => caller.do('clear'),
  }

  test.each(some(Object.entries(changes), 2))('is not stored after %s', async (_, change) => {
    const { callers, origin } = await openCallers(cluster, 3)
    const [first, second, third] = callers as [Caller, Caller, Caller]
    const plan = { ms: 300, keep: { tags: ['tag'] } }
    const early = Promise.all([first.ask({ plan }), second.ask({ plan })])
    await origin.loading()
    await sleep(50)
    origin.version = 1
    await change(third)
    // Calls that start from here on must not get the old value in any thread.
    const late = Promise.all(callers.map((caller) => caller.ask({ plan })))
    expect(Object.keys(totals(await late))).toEqual(['version 1'])
    const before = Object.keys(totals(await early))
    expect(['version 0', 'version 1']).toEqual(expect.arrayContaining(before))
    // On a busy machine, the value may be stored shortly after the call returns.
    await expect.poll(() => second.do('peek'), waits).toBeDefined()
    expect(await second.do('peek')).toMatchObject({ value: { version: 1 } })
  })

  test('does not replace a value that was set', async () => {
    const { callers, origin } = await openCallers(cluster, 2)
    const [first, second] = callers as [Caller, Caller]
    const early = first.ask({ plan: { ms: 200 } })
    await origin.loading()
    await second.do('set', { value: { version: 7 } })
    expect(totals([await early])).toEqual({ 'version 0': 1 })
    expect(await first.do('peek')).toMatchObject({ value: { version: 7 } })
  })
})
