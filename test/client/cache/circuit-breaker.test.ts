// Tests when the circuit breaker of caches opens and closes. The tests run its timer's callback themselves.

import { expect, onTestFinished, test, vi } from 'vitest'
import { CircuitBreaker, holder } from '../../../dist/client/cache/thread/circuit-breaker.js'

/** Returns a breaker that is waiting for node 1, which hangs. Node 2 responds if the holder does. */
function waitingBreaker(probeHolder?: () => Promise<string>) {
  let resume = () => {}
  const resumed = new Promise<string>((resolve) => {
    resume = () => resolve('response')
  })
  onTestFinished(resume)
  const log = vi.fn()
  const probes = new Map([
    [1, () => resumed],
    [2, probeHolder ?? (async () => 'response')],
  ])
  if (probeHolder !== undefined) probes.set(holder, probeHolder)
  const breaker = new CircuitBreaker(() => probes, log)
  const pass = async (ms: number) => {
    for (let time = 0; time < ms; time += 100) await breaker['tick']()
  }
  return { breaker, log, pass, resume, read: breaker.guard(1, () => resumed) }
}

test('the breaker opens only for the silent node, and closes when that node responds', async () => {
  const { breaker, log, pass, resume, read } = waitingBreaker()
  await pass(1_800)
  expect(breaker.isOpen(1)).toBe(false)
  await pass(200)
  expect([await read, breaker.isOpen(1), breaker.isOpen(2)]).toEqual([undefined, true, false])
  expect(await breaker.guard(1, () => expect.unreachable())).toBeUndefined()
  await pass(5_000)
  resume()
  await pass(100)
  expect(await breaker.guard(1, async () => 'value')).toBe('value')
  expect(log.mock.calls.map(([level]) => level)).toEqual(['warn', 'info'])
})

test('the breaker stays closed for a busy node that answers other requests', async () => {
  const { breaker, log, pass } = waitingBreaker()
  for (let second = 0; second < 10; second++) {
    await pass(1_000)
    await breaker.guard(1, async () => 'value')
  }
  expect(log).not.toHaveBeenCalled()
})

test("a socket client does not blame a node for the holder's backlog", async () => {
  let catchUp = () => {}
  const backlog = new Promise<string>((resolve) => {
    catchUp = () => resolve('response')
  })
  const { breaker, log, pass } = waitingBreaker(() => backlog)
  for (let second = 0; second < 10; second++) {
    await pass(1_000)
    await breaker.guard(holder, async () => 'an earlier response')
  }
  expect(log).not.toHaveBeenCalled()
  catchUp()
  await pass(100)
  expect(breaker.isOpen(1)).toBe(false)
  await pass(2_000)
  expect([breaker.isOpen(1), breaker.isOpen(holder)]).toEqual([true, false])
})

test.each([
  ['responds', async () => 'response'],
  ['hangs', () => new Promise<string>(() => {})],
])('a socket client whose holder %s gives up on a silent node after two seconds', async (_, probeHolder) => {
  const { breaker, pass } = waitingBreaker(probeHolder)
  await pass(2_000)
  expect(breaker.isOpen(1)).toBe(true)
})

test('between two holders, the breaker opens for all nodes once a call has waited, and blames none', async () => {
  const { breaker, log, pass, read } = waitingBreaker()
  breaker.holderLeft(25)
  await pass(2_000)
  expect(breaker.isOpen(1)).toBe(false)
  expect([await read, breaker.isOpen(1), breaker.isOpen(2)]).toEqual([undefined, true, true])
  expect(log).not.toHaveBeenCalled()
})

test('a read that has moved to the next holder waits for its response', async () => {
  const [moved, other] = [waitingBreaker(), waitingBreaker()]
  for (const { breaker } of [moved, other]) breaker.holderLeft(25)
  moved.breaker.holderReplaced()
  await other.read
  moved.resume()
  expect(await moved.read).toBe('response')
})

test("a pause of the breaker's own thread does not count as the node's silence", async () => {
  const { breaker, pass } = waitingBreaker()
  await pass(500)
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1_500)
  await pass(100)
  expect(breaker.isOpen(1)).toBe(false)
})
