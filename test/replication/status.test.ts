// Tests what the replicator's status reports about the home's space.

import { expect, it } from 'vitest'
import type { Host } from './host.js'
import { put, Scenario } from './scripted-scenario.js'

it('the status lists the pause `full` for as long as the home has no room', async () => {
  const scenario = new Scenario()
  let usage = { bytes: 100, entries: 2, isFull: false }
  const host = await scenario.beginWith('one', (home) => {
    home.usage = async () => usage
  })
  const status = () => host.replicator?.status()
  expect(status()).toMatchObject({ pauses: [], storedBytes: 100, storedEntries: 2 })
  usage = { bytes: 900, entries: 9, isFull: true }
  await scenario.time.pass(6_000)
  expect(status()).toMatchObject({ pauses: [{ reason: 'full' }], storedBytes: 900, ready: true })
  usage = { ...usage, isFull: false }
  await scenario.time.pass(6_000)
  expect(status()?.pauses).toEqual([])
})

it('`purgeHeldBackBy` names an offline host until `hostAwayMs` has passed', async () => {
  const scenario = new Scenario({ forgetAfterMs: 20_000, hostAwayMs: 60_000 })
  const [one, , three] = (await scenario.begin('one', 'two', 'three')) as [Host, Host, Host]
  const state = () => [one.replicator?.status().purgeHeldBackBy, scenario.inHome('carts\0ann')]
  three.die()
  put(one, 'carts\0ann', undefined)
  await scenario.time.pass(15_000)
  expect(state()).toEqual([undefined, []])
  await scenario.time.pass(30_000)
  expect(state()).toEqual(['three', []])
  await scenario.time.pass(60_000)
  expect(state()).toEqual([undefined, undefined])
})
