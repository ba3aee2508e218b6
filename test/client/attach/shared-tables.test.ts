// Tests how attached threads use the tables that they share with the owning thread: the bucket log, the
// request table and the thread numbers.

import { EventEmitter } from 'node:events'
import { describe, expect, test } from 'vitest'
import { BucketFollower } from '../../../dist/client/attach/bucket-follower.js'
import type { BucketChange, Welcome } from '../../../dist/client/attach/handle.js'
import { PublishedRequests } from '../../../dist/client/attach/published-requests.js'
import { Buckets } from '../../../dist/client/catalog/buckets.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import { AttachedThreads } from '../../../dist/owner/attach/attached-threads.js'
import { BucketLog, createBucketLog } from '../../../dist/runtime/shared/bucket-log.js'
import { createRequestTable, RequestTable, slotOf } from '../../../dist/runtime/shared/request-table.js'
import { StatusTable } from '../../../dist/runtime/shared/status-table.js'
import { now } from '../../../dist/runtime/threads/clock.js'
import { createTables } from '../../../dist/runtime/threads/shared-state.js'
import { requestOf, settingsOf } from '../catalog/helpers.js'

describe('a change to a bucket', () => {
  function open() {
    const log = new BucketLog<BucketChange>(createBucketLog())
    const applied: string[] = []
    const follower = new BucketFollower(log, 0, ({ bucket }) => applied.push(bucket[0] as string))
    /** Appends a change to the log, and returns the message that announces it. */
    const announce = (name: string, padding = ''): BucketChange => {
      const change = { type: 'bucket', bucket: [name, {}], padding } as const
      return { ...change, logEnd: log.append(change) }
    }
    return { follower, applied, announce }
  }

  test('is applied once, whether the log or the message delivers it first', () => {
    const { follower, applied, announce } = open()
    const [a, b, c] = [announce('a'), announce('b'), announce('c')]
    follower.receive(a)
    expect(follower.catchUp()).toBe(true)
    for (const message of [b, c, announce('d')]) follower.receive(message)
    follower.catchUp()
    expect(applied).toEqual(['a', 'b', 'c', 'd'])
  })

  test('is not overtaken by later changes or by a request after the log has wrapped around', () => {
    const { follower, applied, announce } = open()
    const [a, b] = ['a', 'b', 'c', 'd'].map((name) => announce(name, ' '.repeat(100_000)))
    expect([follower.catchUp(), applied]).toEqual([false, []])
    follower.whenCaughtUp(() => applied.push('request'))
    follower.receive(a)
    expect(applied).toEqual(['a'])
    follower.receive(b)
    expect(applied).toEqual(['a', 'b', 'c', 'd', 'request'])
  })
})

describe("a thread's entry in the request table", () => {
  const thread = 70
  const put = { ...requestOf('put', 'b'), deadline: 60_000 }

  function open() {
    const table = new RequestTable(createRequestTable())
    const state = { isAttached: true }
    const isAttached = () => state.isAttached
    const published = new PublishedRequests({ table, thread, isAttached, closing: () => {} })
    return { table, state, published, isBusy: () => table.isBusy(thread, slotOf('b'), 1_000) }
  }

  test('is busy until the last write to the bucket has ended', () => {
    const { published, isBusy } = open()
    const [first, second] = [published.started(put), published.started(put)]
    published.ended(first)
    expect(isBusy()).toBe(true)
    published.ended(second)
    expect(isBusy()).toBe(false)
  })

  test('is neither cleared nor set by a thread that has detached', () => {
    const { table, state, published, isBusy } = open()
    const slot = published.started(put)
    state.isAttached = false
    published.ended(slot)
    expect(isBusy()).toBe(true)
    table.reset(thread)
    published.started(put)
    published.stayBusy(60_000)
    expect(table.isIdle(thread, 1_000)).toBe(true)
  })
})

function startOwner() {
  const shared = createTables(1)
  const status = new StatusTable(shared.status, shared.counters)
  const settings = settingsOf()
  const ring = createRing({ epoch: 1, partitions: 1, copies: 1, nodes: [1], hash: 'md5', seed: [0, 0] })
  const nothingHeld = { releaseAllOf: () => {} }
  const threads = new AttachedThreads({
    shared,
    settings,
    buckets: new Buckets(settings),
    machine: { status, introduce: () => [] },
    core: { current: { caches: { leases: nothingHeld, options: nothingHeld } } },
    housekeeping: { detach: () => {} },
    ring: () => ring,
    view: () => undefined,
  } as never)
  const attach = () => {
    const received: Welcome[] = []
    const port = Object.assign(new EventEmitter(), {
      postMessage: (sent: Welcome) => received.push(sent),
      close: () => {},
    })
    threads.attach(port as never)
    const [{ thread, generation }] = received
    return { thread, isAlive: () => status.isAlive(thread, generation), exit: () => port.emit('close') }
  }
  return { shared, status, threads, attach }
}

test("a shutdown waits for another thread's burst for as long as its writes are acknowledged", async () => {
  const [draining, hung] = ['ok', 'indeterminate'].map((outcome) => {
    const { shared, status, threads, attach } = startOwner()
    const { thread, isAlive } = attach()
    new RequestTable(shared.requests).extend(thread, slotOf('b'), now() + 600_000)
    const writer = setInterval(() => status.counters.countOperation(thread, 'put', outcome), 1)
    return { writer, isAlive, closed: threads.close(1_250) }
  })
  await hung.closed
  await new Promise((resolve) => setTimeout(resolve, 50))
  for (const { writer } of [draining, hung]) clearInterval(writer)
  expect([draining.isAlive(), hung.isAlive()]).toEqual([true, false])
  await draining.closed
})

test('a thread number is reused only after its last incarnation has been fenced', () => {
  const { attach } = startOwner()
  const [first, second] = [attach(), attach()]
  expect([second.thread === first.thread, first.isAlive()]).toEqual([false, true])
  first.exit()
  expect(first.isAlive()).toBe(false)
  const third = attach()
  // A late event of the first thread must not free the number again.
  first.exit()
  expect([third.thread, third.isAlive(), first.isAlive()]).toEqual([first.thread, true, false])
  expect([first.thread, second.thread]).not.toContain(attach().thread)
})
