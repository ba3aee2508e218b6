// Tests which actions the events of a run cause, and for how long the report says that they lasted.

import { expect, test, vi } from 'vitest'
import { EventTimers } from '../../../dist/lab/load/event-timers.js'
import { type Action, parseEvent } from '../../../dist/lab/load/events.js'
import { now } from '../../../dist/runtime/threads/clock.js'

function start(events: readonly string[], refused?: Action['type']) {
  const actions: string[] = []
  const recoveries: number[] = []
  const cluster = { state: 'down', complete: false, isChanging: true, polls: 0 }
  const poll = <T>(value: T) => {
    cluster.polls++
    return value
  }
  const timers = new EventTimers(
    events.map(parseEvent),
    {
      act: async (action) => {
        if (action.type === refused) throw new Error('the connection is broken')
        actions.push(Object.values(action).join(' ').trim())
      },
      nodes: async () => poll([{ node: 2, ...cluster }]),
      isChanging: async () => poll(cluster.isChanging),
    },
    ({ eventMs }) => recoveries.push(eventMs),
  )
  timers.start(now())
  const acted = (count: number) => vi.waitFor(() => expect(actions).toHaveLength(count), 10_000)
  return { timers, actions, cluster, acted, recoveries }
}

test.each([
  ['0s kill node 2', { state: 'starting', complete: true }, { state: 'up' }],
  ['0s wipe node 2', { state: 'up' }, { complete: true }],
  ['0s stall node 2 for 10m', { state: 'slow' }, { state: 'down' }],
  ['0s join', {}, { isChanging: false }],
  ['0s leave node 2', {}, { isChanging: false }],
])('"%s" goes on while the cluster has %j, and ends with %j', async (text, during, after) => {
  const { timers, cluster, acted } = start([text])
  Object.assign(cluster, during)
  await acted(1)
  const from = now()
  await timers.stop()
  const finished = timers.finish()
  await vi.waitFor(() => expect(cluster.polls).toBeGreaterThan(2), 10_000)
  const ms = now() - from
  Object.assign(cluster, after)
  expect((await finished)[0]?.lastedMs).toBeGreaterThan(ms)
})

test('the end of one isolation leaves another in force, until the run stops', async () => {
  const { timers, actions, acted } = start(['0s isolate node 1', '5ms isolate node 2 for 20ms'])
  await acted(4)
  await timers.stop()
  expect(actions).toEqual(['isolate 1', 'isolate 2 20', 'heal', 'isolate 1', 'heal'])
  expect((await timers.finish()).map(({ second, text, lastedMs }) => [second, text, lastedMs])).toEqual([
    [0, '0s isolate node 1', expect.any(Number)],
    [0.005, '5ms isolate node 2 for 20ms', expect.any(Number)],
    [0.025, 'heal', undefined],
  ])
})

test('a node that is still kept down may restart when the run stops', async () => {
  const { timers, actions, acted } = start(['0s kill node 2 for 10m', '0s kill node 3'])
  await acted(2)
  await timers.stop()
  expect(actions).toEqual(['kill 2 600000', 'kill 3', 'kill 2 1'])
  timers.giveUp()
  expect((await timers.finish()).find(({ text }) => text.includes('node 2'))).toMatchObject({
    lastedMs: undefined,
    error: undefined,
  })
})

test('the target has recovered only when the last of several overlapping events is over', async () => {
  const { timers, cluster, acted, recoveries } = start(
    ['0s kill node 2', '1ms kill node 3', '1ms wipe node 3'],
    'wipe',
  )
  await acted(2)
  await vi.waitFor(() => expect(cluster.polls).toBeGreaterThan(2), 10_000)
  expect(recoveries).toEqual([])
  Object.assign(cluster, { state: 'up', complete: true })
  await timers.finish()
  expect(recoveries).toEqual([1])
})

test('an error is recorded, not thrown, if the server is gone before the node is reconnected', async () => {
  const { timers, acted } = start(['0s isolate node 2'], 'heal')
  await acted(1)
  await timers.stop()
  expect((await timers.finish()).map(({ error }) => error)).toEqual([undefined, 'the connection is broken'])
})
