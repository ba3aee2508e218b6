// Listings and transactions that a change of holder has interrupted do no needless work afterwards.

import { expect, onTestFinished, test, vi } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import type { Key } from '../../dist/base/units.js'
import type { ClusterCore } from '../../dist/client/cluster/core.js'
import { TransactionWaitlist } from '../../dist/client/transactions/waitlist.js'
import type { Bucket } from '../../dist/index.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { createLeases, Leases } from '../../dist/runtime/threads/leases.js'
import { openShared } from './helpers.js'

const cluster = await openShared()
const { current } = (cluster as LocalCluster).core
const patient = { timeout: 30_000 }

const listings = {
  async loop(bucket: Bucket<number>) {
    const values = []
    for await (const { value } of bucket.entries(patient)) values.push(value)
    return values
  },
  page: async (bucket: Bucket<number>) => (await bucket.scan(patient)).entries.map(({ value }) => value),
}

test.each(Object.entries(listings))(
  'a %s whose count has expired skips the empty partitions',
  async (name, list) => {
    const bucket = cluster.bucket<number>(name, { conflicts: 'last-write-wins' })
    await bucket.put('key', 1, { ...patient, w: bucket.properties.n })
    const send = current.requests.send.bind(current.requests)
    const sent = vi
      .spyOn(current.requests, 'send')
      .mockImplementation((message) => send(message, patient.timeout, undefined))
      .mockRejectedValueOnce(new RingspunError('expired', 'no nodes were up before the deadline'))
    onTestFinished(() => sent.mockRestore())
    expect(await list(bucket)).toEqual([1])
    const types = sent.mock.calls.map(([{ type }]) => type)
    expect(types[0]).toBe('tally')
    expect(types.filter((type) => type === 'scan').length).toBeLessThanOrEqual(3)
  },
)

test('a transaction queues for the key that it has lost to another writer', async () => {
  const bucket = cluster.bucket<number>('lost', { exact: true })
  const taken = vi.spyOn(current.caches.leases, 'take')
  onTestFinished(() => taken.mockRestore())
  const keys = ['a', 'b', 'total'].map((key) => [bucket, key] as const)
  const change = async ([, , total]: unknown[]) => {
    if (total === undefined) await bucket.put('total', 1, patient)
    return [1, 1, 2]
  }
  await cluster.update(keys, change, patient)
  const joined = taken.mock.calls.flatMap(([{ isLine, low }]) => (isLine ? low : []))
  expect(joined.slice(0, 2)).toEqual(['a', 'total'].map((key) => current.hash(`lost\0${key}` as Key)))
})

/** A transaction on its own key and on `total`, in a thread of its own. */
function contender(thread: number, memory: SharedArrayBuffer) {
  const core = {} as ClusterCore
  const waitlist = new TransactionWaitlist(core, [`account ${thread}`, 'total'] as Key[])
  const attach = (table: SharedArrayBuffer) => {
    core.current?.caches.leases.close()
    const leases = new Leases(table, thread, 1, () => true)
    // No place may expire on a busy machine.
    leases.take = (key) => Leases.prototype.take.call(leases, key, patient.timeout)
    core.current = {
      hash: (key: Key) => current.hash(key),
      caches: { leases, contested: new Map() },
    } as never
  }
  attach(memory)
  onTestFinished(() => core.current.caches.leases.close())
  return { waitlist, attach, wait: () => waitlist.waitUntilFirst(() => true) }
}

const isPending = (promise: Promise<void>) =>
  Promise.race([promise.then(() => false), new Promise((resolve) => setTimeout(resolve, 5, true))])
const nextMillisecond = () => new Promise((resolve) => setTimeout(resolve, 3))

test('transactions take turns on a contended key that is not their first', async () => {
  const memory = createLeases()
  const [earlier, later] = [contender(1, memory), contender(2, memory)]
  await earlier.wait()
  expect(later.waitlist.isContested).toBe(false)
  earlier.waitlist.noteConflict('total' as Key)
  await earlier.wait()
  await nextMillisecond()
  expect(later.waitlist.isContested).toBe(true)
  const turn = later.wait()
  expect(await isPending(turn)).toBe(true)
  earlier.waitlist.leave()
  await turn
})

test('a waiting transaction moves to the new holder, and stays ahead of later ones', async () => {
  const [before, after] = [createLeases(), createLeases()]
  const [gone, interrupted, later] = [contender(1, before), contender(2, before), contender(3, after)]
  for (const { waitlist } of [gone, later]) waitlist.noteConflict('total' as Key)
  await gone.wait()
  await nextMillisecond()
  const resumed = interrupted.wait()
  expect(await isPending(resumed)).toBe(true)
  await later.wait()
  interrupted.attach(after)
  await resumed
  const turn = later.wait()
  expect(await isPending(turn)).toBe(true)
  interrupted.waitlist.leave()
  await turn
})
