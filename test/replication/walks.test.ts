// The replicator scans by timestamp for writes that were never reported to it.

import { expect, it } from 'vitest'
import type { Progress } from '../../dist/replication/progress.js'
import type { Replicator } from '../../dist/replication/replicator.js'
import type { Copies } from './copies.js'
import type { Host } from './host.js'
import { put, Scenario } from './scripted-scenario.js'

it('a scan finds the writes made before all nodes were reporting, however long that took', async () => {
  const scene = new Scenario()
  const [one] = (await scene.begin('one')) as [Host]
  const copies = one.copies as Copies
  const { progress } = (one.replicator as Replicator)['parts'] as { progress: Progress }
  let tell = () => {}
  const told = new Promise<void>((resolve) => {
    tell = resolve
  })
  copies.missed(told)
  copies.isSilent = true
  const { stamp } = copies.put('carts\0ann', 'milk', false, 'siblings')
  await scene.time.pass(300_000)
  expect(scene.inHome('carts\0ann')).toBe(undefined)
  expect(progress.through).toBeLessThanOrEqual(stamp)
  copies.isSilent = false
  tell()
  await scene.time.pass(3_000)
  expect(scene.inHome('carts\0ann')).toEqual(['milk'])
  await scene.time.pass(10_000)
  expect(progress.through).toBeGreaterThan(stamp)
})

it('old keys are not fetched from the home when another bucket gets a home', async () => {
  const scene = new Scenario()
  const [one] = (await scene.begin('one')) as [Host]
  for (let count = 0; count < 500; count++) put(one, `carts\0${count}`, 'milk')
  await scene.time.pass(30_000)
  await scene.wait(one.close())
  await scene.wait(one.begin())
  await scene.time.pass(30_000)
  scene.calls.clear()
  one.replicator?.bucketJoined()
  one.copies?.missed()
  await scene.time.pass(10_000)
  expect(scene.calls.get('watch')).toBe(2)
  expect(scene.calls.get('get') ?? 0).toBe(0)
})
