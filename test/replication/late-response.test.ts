// Tests a response to a put that arrives after the watch has delivered a later entry for the same key.

import { expect, it } from 'vitest'
import type { Stored } from '../../build/simulation/home/simulated-home.js'
import { homeKeyOf } from '../../dist/replication/entry.js'
import type { Home, HomeKey, Revision } from '../../dist/replication/home.js'
import { put, Scenario } from './scripted-scenario.js'

const key = 'names\0ann'

it('a late response to a put does not hide that a later entry is missing the write', async () => {
  const scene = new Scenario()
  const { stored } = scene.home
  let isTwice = false
  /**
   * Simulates a home that accepts a second put for the same revision from another host. The first put is
   * replaced at once, so the watch never delivers it.
   */
  const twice = async (name: HomeKey, bytes: Uint8Array): Promise<Revision> => {
    isTwice = false
    const last = stored.lastOf(`key ${name}`) as Stored
    const revision = stored.store(`key ${name}`, bytes, scene.home.clock.wall())
    stored.store(`key ${name}`, last.bytes, scene.home.clock.wall())
    await new Promise<void>((resolve) => scene.time.after(3_000, resolve))
    return revision
  }
  const connect = (): Home => {
    const home = scene.home.connect('one')
    const putTo = home.put.bind(home)
    home.put = (name, bytes, expected) => (isTwice ? twice(name, bytes) : putTo(name, bytes, expected))
    return home
  }
  const one = scene.add('one', connect)
  await scene.wait(one.begin())
  await scene.time.pass(3_000)
  put(one, key, 'milk', 'last-write-wins')
  await scene.time.pass(1_000)
  expect(stored.lastOf(`key ${homeKeyOf(key)}`)).toBeDefined()
  isTwice = true
  put(one, key, 'bread', 'last-write-wins')
  await scene.time.pass(2_000)
  expect([isTwice, scene.inHome(key)]).toEqual([false, ['milk']])
  await scene.time.pass(10_000)
  expect(scene.inHome(key)).toEqual(['bread'])
})
