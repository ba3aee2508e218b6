// Tests how an application can observe its own requests.

import { tracingChannel } from 'node:diagnostics_channel'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { Explanation } from '../../dist/index.js'
import { conflicts, toAllReplicas } from '../support/conflict-modes.js'
import { errorOf, expectRefused, openShared } from './helpers.js'

const cluster = await openShared({ conflicts })

describe('the channel ringspun:request', () => {
  /** Records each event on the channel as one line, until the test finishes. */
  function listen(): string[] {
    const lines: string[] = []
    const note = (step: string) => (message: object) => {
      const { operation, bucket, cache, key, keys } = message as Record<string, unknown>
      lines.push(`${step} ${operation} ${bucket ?? cache} ${key ?? keys ?? ''}`.trimEnd())
    }
    const subscribers = { start: note('start'), asyncEnd: note('end'), error: note('error') }
    const requests = tracingChannel('ringspun:request')
    requests.subscribe(subscribers as never)
    onTestFinished(() => requests.unsubscribe(subscribers as never))
    return lines
  }

  test('reports the start and end of each call', async () => {
    const orders = cluster.bucket<number>('orders')
    const lines = listen()
    await orders.put('o-1', 1)
    await orders.getMany(['o-1', 'o-2'])
    await errorOf(() => orders.put('o-1', 2, { condition: 'absent' }))
    expect(lines).toEqual([
      'start put orders o-1',
      'end put orders o-1',
      'start getMany orders o-1,o-2',
      'end getMany orders o-1,o-2',
      'start put orders o-1',
      'error put orders o-1',
      'end put orders o-1',
    ])
  })

  test('reports a range, which remains iterable', async () => {
    const orders = cluster.bucket<number>('ranged-by-key')
    await orders.put('o-1', 1)
    const lines = listen()
    for await (const { value } of orders.range()) expect(value).toBe(1)
    expect(lines).toEqual(['start range ranged-by-key', 'end range ranged-by-key'])
  })

  test('does not turn a caught error of a range loop into an unhandled rejection', async () => {
    const unhandled = vi.fn()
    process.on('unhandledRejection', unhandled)
    onTestFinished(() => void process.off('unhandledRejection', unhandled))
    listen()
    const entries = cluster.bucket('ranged-by-key').range({ index: 'none' })[Symbol.asyncIterator]()
    await expectRefused(() => entries.next(), 'option-invalid')
    await new Promise((resolve) => setImmediate(resolve))
    expect(unhandled).not.toHaveBeenCalled()
  })

  test("reports a call's inner requests as nested calls", async () => {
    const orders = cluster.bucket<number>('orders')
    await orders.put('o-3', 1)
    const lines = listen()
    await orders.update('o-3', (number = 0) => number + 1)
    expect(lines[0]).toBe('start update orders o-3')
    expect(lines).toContain('end put orders o-3')
    expect(lines.at(-1)).toBe('end update orders o-3')
  })

  test('reports a cache call, but not the bucket calls behind it', async () => {
    const lines = listen()
    await cluster.cache<number>('users').getOrSet('ann', () => 1)
    expect(lines).toEqual(['start getOrSet users ann', 'end getOrSet users ann'])
  })
})

describe('a request with explain', () => {
  test('reports which nodes were queried, and their responses', async () => {
    // Only a direct put shows the messages to the replicas.
    const orders = cluster.bucket<number>('explained', { conflicts: 'last-write-wins' })
    // Any replica may be the first to respond to the get, so all of them need the value.
    const put = await orders.put('o-1', 1, { explain: true, ...toAllReplicas })
    expect(put.explanation?.exchanges.map(({ message }) => message)).toContain(
      'replicate explained/o-1 memory',
    )
    const { value, explanation } = await orders.get('o-1', { explain: true })
    expect(value).toBe(1)
    const answers = explanation?.exchanges.filter(({ answer }) => answer?.startsWith('fetched')) ?? []
    expect(answers.length).toBeGreaterThanOrEqual(2)
    expect(answers[0]?.versions?.map(({ id }) => id)).toEqual(explanation?.versions.map(({ id }) => id))
    expect(String(explanation)).toMatch(/^get "o-1" in explained: answered, after [\d.]+ ms \(n=3 r=2\)\n/)
    expect(JSON.stringify(await orders.get('o-1'))).not.toContain('explanation')
  })

  test('explains a refusal, and each attempt of an update', async () => {
    const orders = cluster.bucket<number>('attempts')
    await orders.put('o-2', 1)
    const refusal = await errorOf(() => orders.put('o-2', 2, { condition: 'absent', explain: true }))
    expect(refusal).toMatchObject({ code: 'condition-failed', explanation: { operation: 'put', key: 'o-2' } })
    const { explanation, value } = await orders.update('o-2', (number = 0) => number + 1, { explain: true })
    expect(value).toBe(2)
    expect(explanation?.exchanges.map(({ answer }) => answer?.split(' ')[0])).toContain('put-answered')
  })

  test('reports the state of a cache entry, and whether the loader ran', async () => {
    const users = cluster.cache<number>('explained', { ttl: 60_000 })
    const told: string[] = []
    const explain = (explanation: Explanation) => void told.push(explanation.remarks.join('; '))
    for (let call = 0; call < 2; call++) {
      expect(await users.getOrSet('ann', () => 7, { explain })).toBe(7)
      // On a busy machine, the value may be stored shortly after the call returns.
      await expect.poll(() => users.peek('ann')).toBeDefined()
    }
    expect(told[0]).toMatch(/^the cache had no value: .*; the loader of this call took [\d.]+ ms$/)
    expect(told[1]).toMatch(/^the cache had a fresh value, \d+ ms old; no loader ran$/)
  })

  test('reports which nodes supplied the keys of a range', async () => {
    const orders = cluster.bucket<{ city: string }>('ranged', {
      conflicts: 'last-write-wins',
      indexes: { byCity: ['city'] },
    })
    await orders.put('o-1', { city: 'Oslo' })
    await orders.put('o-2', { city: 'Rome' }, toAllReplicas)
    const range = orders.range({ index: 'byCity', from: 'P', explain: true, keyType: 'text' })
    const { entries, explanation } = await range
    expect(entries.map(({ key }) => key)).toEqual(['o-2'])
    const asked = explanation?.exchanges.filter(({ answer }) => answer === 'entries-fetched 1 entries') ?? []
    expect(asked.length).toBeGreaterThanOrEqual(2)
    expect(asked[0]?.message).toBe('fetch-entries ranged/ by city, 128 at most')
    expect(String(explanation)).toMatch(
      /^range \{ index: 'byCity', from: 'P', .*\} in ranged: answered, after /,
    )
    const all: string[] = []
    for await (const { key } of orders.range({ limit: 1, explain: true, keyType: 'text' })) all.push(key)
    expect(all).toEqual(['o-1', 'o-2'])
    const refusal = await errorOf(() => orders.range({ index: 'byCity', explain: 1 as never }))
    expect(refusal).toMatchObject({ code: 'option-invalid' })
  })

  test('is refused by methods that do not support it, and with an invalid value', async () => {
    await expectRefused(() => cluster.bucket('explained').getMany(['a'], { explain: true }), 'option-unknown')
    await expectRefused(() => cluster.bucket('explained').get('a', { explain: 1 as never }), 'option-invalid')
  })
})

test("the verbose status lists the cluster's decisions and their reasons", async () => {
  const decisions = () => (cluster.status({ verbose: true }).decisions ?? []).map(({ text }) => text)
  cluster.faults.kill(2)
  await vi.waitFor(() => expect(decisions()).toContain('node 2 is up, start 2'), 10_000)
  expect(decisions()).toContainEqual(expect.stringMatching(/^node 2 is down, and restarts in \d+ ms: ./))
  expect(cluster.status()).not.toHaveProperty('decisions')
})
