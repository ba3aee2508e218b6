// Tests when the replicator uploads a write: in batches, or immediately if a caller is waiting for it.

import { describe, expect, it } from 'vitest'
import type { Copies } from './copies.js'
import type { Host } from './host.js'
import { put, Scenario } from './scripted-scenario.js'

const key = 'carts\0ann'

it('the last writes are uploaded on close, although the nodes report them after acknowledging them', async () => {
  const scene = new Scenario()
  const [one] = (await scene.begin('one')) as [Host]
  const copies = one.copies as Copies
  copies.tellMsMax = 5
  put(one, key, 'milk')
  await scene.wait(one.close())
  expect(scene.inHome(key)).toEqual(['milk'])
})

describe('a write that no caller is waiting for', () => {
  /** Starts a host, and records the times at which its replicator starts uploading a key. */
  const begin = async (scene: Scenario) => {
    const [one] = (await scene.begin('one')) as [Host]
    const copies = one.copies as Copies
    const read = copies.read.bind(copies)
    const times: number[] = []
    copies.read = (each) => {
      times.push(scene.time.now)
      return read(each)
    }
    return { one, times }
  }

  it('is uploaded in a batch with other recent writes', async () => {
    const scene = new Scenario()
    const { one, times } = await begin(scene)
    for (let count = 0; count < 200; count++) {
      put(one, `carts\0${count}`, 'milk')
      await scene.time.pass(1)
    }
    await scene.time.pass(1_000)
    expect(scene.home.stored.entries).toHaveLength(200)
    expect(new Set(times).size).toBeLessThan(50)
  })

  it('is uploaded immediately once a caller starts waiting', async () => {
    const scene = new Scenario()
    const { one, times } = await begin(scene)
    put(one, key, 'milk')
    const begunAt = scene.time.now
    void one.replicator?.whenUploaded(key)
    await scene.time.pass(500)
    expect(times[0]).toBe(begunAt)
  })

  it('is briefly deferred while requests are late, unless a caller is waiting', async () => {
    const scene = new Scenario()
    const { one } = await begin(scene)
    const copies = one.copies as Copies
    copies.areRequestsLate = () => true
    await scene.time.pass(1_000)
    const keys = 10_000
    for (let count = 0; count < keys; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(500)
    const { length } = scene.home.stored.entries
    expect(length).toBeGreaterThan(500)
    expect(length).toBeLessThan(keys / 4)
    put(one, key, 'milk')
    await scene.wait(one.replicator?.whenUploaded(key) as Promise<void>, 100)
    expect(scene.home.stored.entries.length).toBeLessThan(keys / 4)
    await scene.time.pass(2_500)
    expect(scene.home.stored.entries).toHaveLength(keys + 1)
  })

  it("skips the backlog once a caller waits, even if the host no longer knows the key's revision", async () => {
    const scene = new Scenario()
    const { one } = await begin(scene)
    put(one, key, 'milk')
    await scene.time.pass(20_000)
    await scene.wait(one.close())
    await scene.wait(one.begin())
    await scene.time.pass(3_000)
    const copies = one.copies as Copies
    copies.areRequestsLate = () => true
    const keys = 10_000
    for (let count = 0; count < keys; count++) put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(500)
    put(one, key, 'tea')
    await scene.wait(one.replicator?.whenUploaded(key) as Promise<void>, 200)
    expect(scene.inHome(key)).toEqual(['tea'])
    expect(scene.home.stored.entries.length).toBeLessThan(keys / 2)
  })
})
