// Tests that updates and transactions wait for their turn before their function runs, and that the default
// timeout of a real cluster excuses a pause.

import { expect, test, vi } from 'vitest'
import { exemptMax } from '../../../dist/client/requests/window/send-window.js'
import { windowInitial } from '../../../dist/client/requests/window/window-limit.js'
import { openSmall } from '../helpers.js'

const times = (count: number, call) => Array.from({ length: count }, (_, at) => call(at))
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)

/** Leaves no room in the window for calls, until the returned function is called. */
function occupy(cluster): () => void {
  const { window } = cluster.core.current.requests.calls
  const hasBytes = vi.spyOn(window, 'hasBytes').mockReturnValue(false)
  const enter = window.enter.bind(window)
  vi.spyOn(window, 'enter').mockImplementation((ticket, goesFirst) => {
    ticket.message.weight = exemptMax + 1
    enter(ticket, goesFirst)
  })
  return () => hasBytes.mockRestore()
}

test.each([
  ['updates', exemptMax + windowInitial],
  ['transactions', (exemptMax + windowInitial) / 4],
])(
  '%s beyond the window wait before their function runs, and slow functions make room',
  async (kind, room) => {
    const cluster = await openSmall({ timeout: 120_000 })
    const stock = cluster.bucket('stock', { exact: true })
    const update = (id, change, options = {}) =>
      kind === 'updates'
        ? stock.update(`a-${id}`, change, options)
        : cluster.update(
            [
              [stock, `a-${id}`],
              [stock, `b-${id}`],
            ],
            change,
            options,
          )
    const count = room + 10
    let ended = 0
    const endedBefore = []
    const change = () => [endedBefore.push(ended), 0]
    await Promise.all(times(count + room / 2, (id) => update(id, change).then(() => ended++)))
    expect(endedBefore.at(-1)).toBeGreaterThan(0)
    // The limit starts over, as it does after a quiet second.
    cluster.core.current.requests.calls.window.limit.requests = windowInitial
    const enter = vi.spyOn(cluster.core.current.requests.calls.window, 'enter')
    let started = 0
    let release = (_values: number[]) => {}
    const allStarted = new Promise((resolve) => {
      release = resolve
    })
    const calls = times(count, (id) =>
      update(`slow-${id}`, () => {
        if (++started === count) release([1, 1])
        return allStarted
      }),
    )
    expect((await Promise.all(calls)).every(({ written }) => written)).toBe(true)
    // A call that has made room takes a place again before it writes.
    expect(enter.mock.calls.some(([, goesFirst]) => goesFirst)).toBe(true)
    enter.mockRestore()
    const vacate = occupy(cluster)
    const unused = vi.fn()
    const late = await update('late', unused, { timeout: 1 }).catch((error) => error)
    expect([late.outcome, unused.mock.calls]).toEqual(['refused', []])
    vacate()
    await cluster.close()
    await expect.poll(() => cluster.core.current.requests.calls.window.isEmpty).toBe(true)
  },
)

test('a lane whose updates write nothing does not count as silent', async () => {
  const cluster = await openSmall({ timeout: 120_000 })
  const rows = cluster.bucket('rows')
  const calls = times(2 * (exemptMax + windowInitial), (id) => rows.update(`k${id}`, () => undefined))
  const movedOn = new Set()
  const { window } = cluster.core.current.requests.calls
  const leave = window.leave.bind(window)
  window.leave = (ticket) => {
    if (ticket.place !== undefined) movedOn.add(ticket.place.lane.progressAt >= ticket.place.since)
    leave(ticket)
  }
  await Promise.all(calls)
  expect([...movedOn]).toEqual([true])
})

test.each([
  [{}, true],
  [{ timeout: 5_000 }, false],
])('with the options %o, a pause moves the deadline of a put: %s', async (options, isMoved) => {
  const cluster = await openSmall({ timeout: undefined, ...options })
  const written = cluster.bucket('rows').put('k', 1)
  const request = cluster.core.current.requests.open.all().find((open) => open.writesTo('rows'))
  const { deadline } = request.envelope
  block(220)
  await written
  expect(request.envelope.deadline > deadline).toBe(isMoved)
})

test.each([
  ['update', (_cluster, rows, key) => rows.update(key, () => undefined)],
  ['transaction', (cluster, rows, key) => cluster.update([[rows, key]], () => undefined)],
])('a single %s shares its lane with only the first calls of a burst', async (_name, write) => {
  const cluster = await openSmall({ timeout: 120_000 })
  const rows = cluster.bucket('rows', { exact: true })
  const { window } = cluster.core.current.requests.calls
  const enter = vi.spyOn(window, 'enter')
  const burst = times(40, (id) => write(cluster, rows, `burst-${id}`))
  await Promise.resolve()
  await Promise.all([write(cluster, rows, 'single'), ...burst])
  const laneOf = (key: string) =>
    enter.mock.calls.find(([{ message }]) => message.key.endsWith(key))[0].message.kind
  const ahead = times(40, (id) => laneOf(`burst-${id}`)).filter((lane) => lane === laneOf('single'))
  expect(ahead).toHaveLength(15)
})

test('an update that is aborted while it waits for its turn holds up no later write of its key', async () => {
  const cluster = await openSmall({ timeout: 120_000 })
  const stock = cluster.bucket('stock', { exact: true })
  const vacate = occupy(cluster)
  const controller = new AbortController()
  const aborted = stock.update('lamp', () => 1, { signal: controller.signal }).catch(({ code }) => code)
  const { window } = cluster.core.current.requests.calls
  await expect.poll(() => window.waiting).toBe(1)
  controller.abort()
  await stock.put('lamp', 2, { timeout: 10_000 })
  expect([await aborted, window.waiting]).toEqual(['aborted', 0])
  vacate()
})
