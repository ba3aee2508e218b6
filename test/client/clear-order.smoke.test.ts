// A clear or a drop that takes effect while writes of one key are queued does not reorder them.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test, vi } from 'vitest'
import type { Writes } from '../../dist/client/bucket/parts.js'
import type { ClusterCore } from '../../dist/client/cluster/core.js'
import { transactionsOf } from '../../dist/client/transactions/ports.js'
import { plainView } from '../../dist/transactions/view.js'
import { conflicts, overwrite } from '../support/conflict-modes.js'
import { openShared } from './helpers.js'

const cluster = await openShared({ conflicts })

/** Keeps the key's later writes in its queue until `step` has finished. */
function holdQueue(name: string, step: () => Promise<unknown>): Promise<void> {
  const bucket = cluster.bucket(name) as unknown as Internals
  const { key, hash } = bucket.writes.locate('job')
  const queue = bucket.core.current.requests.writes.create(key, hash).occupy({})
  return step().then(() => queue.release())
}

interface Internals {
  readonly writes: Writes<unknown>
  readonly core: ClusterCore
}

test('a delete that was called after an update also takes effect after it', async () => {
  const jobs = cluster.bucket<string>('deleted')
  const cleared = holdQueue('deleted', () => jobs.clear())
  await Promise.all([cleared, jobs.update('job', () => 'running'), jobs.delete('job')])
  expect((await jobs.get('job')).values).toEqual([])
})

test('puts that were called after an update also take effect after it', async () => {
  const jobs = cluster.bucket<string>('replaced')
  const cleared = holdQueue('replaced', () => jobs.clear())
  const update = jobs.update('job', () => 'running')
  await Promise.all([cleared, update, jobs.put('job', 'almost'), jobs.put('job', 'done')])
  const expected = conflicts === 'siblings' ? ['running', 'almost', 'done'] : ['done']
  expect((await jobs.get('job')).values.toSorted()).toEqual(expected.toSorted())
})

test('a put survives a clear whose effect an earlier update has seen', async () => {
  const jobs = cluster.bucket<string>('declined')
  await overwrite(jobs, 'job', 'old')
  const cleared = holdQueue('declined', () => jobs.clear())
  const [update] = await Promise.all([jobs.update('job', () => undefined), jobs.put('job', 'new'), cleared])
  expect(update).toMatchObject({ written: false, value: undefined })
  expect((await jobs.get('job')).values).toEqual(['new'])
})

test('a put survives a clear whose effect an earlier delete has reported', async () => {
  const jobs = cluster.bucket<string>('reported')
  await overwrite(jobs, 'job', 'old')
  const cleared = holdQueue('reported', () => jobs.clear())
  await Promise.all([jobs.delete('job'), jobs.put('job', 'new'), cleared])
  expect((await jobs.get('job')).values).toEqual(['new'])
})

test('puts that are still queued during a clear take effect after it', async () => {
  const jobs = cluster.bucket<string>('removed')
  const cleared = holdQueue('removed', () => jobs.clear())
  const puts = await Promise.all([jobs.put('job', 'first'), jobs.put('job', 'second'), cleared])
  expect(puts).toMatchObject([{ existed: false }, { existed: true }, undefined])
  expect((await jobs.get('job')).values).toContain('second')
})

test('a put that is queued behind an update does not write to a dropped bucket', async () => {
  const jobs = cluster.bucket<string>('dropped')
  await overwrite(jobs, 'job', 'old')
  const dropped = holdQueue('dropped', () => cluster.admin.dropBucket('dropped'))
  const results = await Promise.allSettled([jobs.update('job', () => 'running'), jobs.put('job', 'done')])
  await dropped
  const refused = { status: 'rejected', reason: { code: 'bucket-dropped', outcome: 'refused' } }
  expect(results).toMatchObject([refused, refused])
  expect((await cluster.bucket('dropped').get('job')).values).toEqual([])
})

test('a clear removes the writes that its thread has in flight, even if the count is faster', async () => {
  const jobs = cluster.bucket<string>('in-flight')
  const { requests } = (jobs as unknown as Internals).core.current
  const [deliver, held] = [requests.path.deliver, []]
  const spy = vi.spyOn(requests.path, 'deliver')
  spy.mockImplementation((envelope) =>
    envelope.message.type === 'put' ? held.push(envelope) : deliver(envelope),
  )
  const calls = Promise.all([jobs.put('job', 'running'), jobs.clear()])
  await jobs.count()
  await sleep(50)
  spy.mockRestore()
  for (const envelope of held) deliver(envelope)
  await calls
  expect([held.length, await jobs.has('job')]).toEqual([1, false])
})

/** Makes a clear overtake the reads of `act`, after which the nodes have dropped only the old key a. */
async function besideClear(name, act) {
  const pair = cluster.bucket<number>(name, { exact: true })
  await Promise.all([pair.put('a', 1), pair.put('b', 1)])
  const { core, writes } = pair as unknown as Internals
  const { keys, ports } = transactionsOf(core)
  const read = keys.read.bind(keys)
  const kept = writes.locate('b').key
  const version = await read(kept, ports.now() + 30_000)
  let cleared: Promise<unknown> | undefined
  const spies = [
    vi.spyOn(ports, 'peek').mockReturnValue(undefined),
    vi.spyOn(keys, 'read').mockImplementation(async (key, deadline) => {
      cleared ??= pair.clear().then(() => pair.put('c', 2))
      await cleared
      if (!keys.isCleared(key)) return read(key, deadline)
      return key === kept ? version : undefined
    }),
  ]
  return act(pair).finally(() => {
    for (const spy of spies) spy.mockRestore()
  })
}

test("a transaction's function never sees a half-cleared bucket", async () => {
  const seen: unknown[] = []
  await besideClear('pair', (pair) => {
    const both = ['a', 'b'].map((key) => [pair, key] as const)
    return cluster.update(both, (values) => void seen.push(values))
  })
  expect(seen).toEqual([[undefined, undefined]])
})

test('a getMany beside transactions reads the new generation if a clear overtakes it', async () => {
  const view = { ...plainView, mayHaveLocks: true }
  const results = await besideClear('locked', ({ reads }) => reads.getInView(['a', 'b', 'c'], view))
  expect(results.map(({ value }) => value)).toEqual([undefined, undefined, 2])
})
