// Tests when expired entries leave the home, and that no older version returns afterwards.

import { expect, it, onTestFinished } from 'vitest'
import { Hosts } from '../../dist/replication/hosts.js'
import { KeySync } from '../../dist/replication/key-sync.js'
import { lastExpiryOf } from '../../dist/replication/lifetime.js'
import { unsentKeysMax } from '../../dist/replication/unsent-keys.js'
import { seeds } from '../support/runs.js'
import { type ExpiryCheck, ExpiryScenario } from './expiry-scenario.js'
import { epoch, type Host } from './host.js'
import { type PlantedBug, plant } from './planted.js'
import { at, put, Scenario } from './scripted-scenario.js'

it('expired entries are purged despite crashed hosts, and no older version returns', async () => {
  for (const seed of seeds(1, 60)) expect(await new ExpiryScenario(seed).run(), `seed ${seed}`).toEqual([])
})

const inLastExpiry = (make: PlantedBug['plant']) => ({ of: KeySync, method: 'lastExpiryFor', plant: make })

it.each<[string, ExpiryCheck, Parameters<typeof plant>[0]]>([
  [
    'a put ignores the expiry of the entry that it replaces',
    'back',
    inLastExpiry(
      (original) =>
        function (key, object, replaced) {
          return original.call(this, key, object, replaced?.lastExpiry === undefined ? replaced : undefined)
        },
    ),
  ],
  [
    'an entry without a last expiry counts as expired',
    'back',
    inLastExpiry(
      (original) =>
        function (key, object, replaced) {
          return original.call(this, key, object, { lastExpiry: replaced?.lastExpiry ?? 0 })
        },
    ),
  ],
  [
    'an upload to an emptied home claims to replace nothing',
    'back',
    inLastExpiry(() => (_key, object, replaced) => lastExpiryOf(object, replaced)),
  ],
  [
    'a crashed host keeps its share of the purges',
    'kept',
    { of: Hosts, method: 'expiredShareOf', plant: () => Hosts.prototype.shareOf },
  ],
])('the checker finds the planted bug that %s', async (_name, check, bug) => {
  onTestFinished(plant(bug))
  const found: ExpiryCheck[] = []
  for (let seed = 1; seed <= 100 && !found.includes(check); seed++)
    found.push(...(await new ExpiryScenario(seed).run()).map((each) => each.check))
  expect(found).toContain(check)
})

function putExpiring({ time }: Scenario, host: Host, key: string, ttl: number): void {
  host.copies?.put(key, 'value', false, 'last-write-wins', epoch + time.now + ttl)
}

it('a restarted host purges the entries of its previous run, and does not refill a home with them', async () => {
  const scenario = new Scenario()
  const [one] = (await scenario.begin('one')) as [Host]
  putExpiring(scenario, one, 'limits\0ann', 30_000)
  await scenario.time.pass(20_000)
  await scenario.wait(one.close())
  await scenario.wait(one.begin())
  await scenario.time.pass(20_000)
  expect(scenario.home.stored.entries).toEqual([])
  scenario.home.rollBack(0, 1_000)
  await scenario.time.pass(20_000)
  expect([scenario.calls.get('put'), one.replicator?.status().owedKeys]).toEqual([1, 0])
})

it.each(['a backup', "another host's refill"])(
  'a refill skips expired keys, but replaces an older value from %s',
  async (source) => {
    const scenario = new Scenario()
    const { home, time, calls } = scenario
    const [one, two] = (await scenario.begin('one', 'two')) as [Host, Host]
    put(one, 'limits\0ann', 'permanent', 'last-write-wins')
    await time.pass(5_000)
    const backup = home.stored.latest
    home.cutOff('two')
    for (const key of ['ann', ...Array(200).keys()]) putExpiring(scenario, one, `limits\0${key}`, 1_000)
    await time.pass(30_000)
    calls.clear()
    home.rollBack(source === 'a backup' ? backup : 0, 1_000)
    await time.pass(20_000)
    expect((calls.get('get') ?? 0) + (calls.get('put') ?? 0)).toBeLessThan(5)
    home.reconnect('two')
    await time.pass(20_000)
    expect([at(two, 'limits\0ann'), scenario.inHome('limits\0ann')]).toEqual([['value'], ['value']])
  },
)

it('a value that expires during an outage still replaces the older value in the home', async () => {
  const scenario = new Scenario()
  const [one, two] = (await scenario.begin('one', 'two')) as [Host, Host]
  put(one, 'names\0ann', 'permanent', 'last-write-wins')
  await scenario.time.pass(20_000)
  scenario.home.cutOff('one')
  putExpiring(scenario, one, 'names\0ann', 1_000)
  await scenario.time.pass(20_000)
  one.die()
  scenario.home.reconnect('one')
  await scenario.wait(one.begin())
  await scenario.time.pass(20_000)
  expect([at(two, 'names\0ann'), scenario.inHome('names\0ann')]).toEqual([['value'], ['value']])
})

it('an empty host stores only the dead entries that hide a live version, and tombstones stay in the home', async () => {
  const scenario = new Scenario()
  const [one] = (await scenario.begin('one')) as [Host]
  for (const key of ['a\0deleted', 'a\0shortened']) put(one, key, 'permanent', 'last-write-wins')
  for (const key of ['a\0expired', 'a\0logout']) putExpiring(scenario, one, key, 1_500)
  await scenario.time.pass(1_000)
  for (const key of ['a\0deleted', 'a\0logout']) put(one, key, undefined, 'last-write-wins')
  putExpiring(scenario, one, 'a\0shortened', 500)
  await scenario.time.pass(1_000)
  const [two] = (await scenario.begin('two')) as [Host]
  expect([...two.disk.keys()].sort()).toEqual(['a\0deleted', 'a\0shortened'])
  await scenario.time.pass(60_000)
  expect([scenario.home.stored.entries.length, scenario.inHome('a\0expired')]).toEqual([3, undefined])
})

it('a host that dies during its first download delays no purge, and brings nothing back', async () => {
  const scenario = new Scenario({ forgetAfterMs: 60_000 })
  const [one] = (await scenario.begin('one')) as [Host]
  for (let count = 0; count < 1_000; count++) put(one, `carts\0${count}`, 'milk')
  put(one, 'carts\0early', undefined)
  await scenario.time.pass(50_000)
  const pod = scenario.add('pod')
  await scenario.wait(pod.begin())
  while (pod.disk.size === 0) await scenario.time.pass(10)
  expect(pod.replicator?.status().ready).toBe(false)
  pod.die()
  const [key = ''] = pod.disk.keys()
  put(one, key, undefined)
  await scenario.time.pass(15_000)
  expect(scenario.inHome('carts\0early')).toBeUndefined()
  await scenario.time.pass(70_000)
  expect([scenario.inHome(key), one.disk.has(key)]).toEqual([undefined, false])
  await scenario.wait(pod.begin())
  await scenario.time.pass(20_000)
  expect([at(one, key), at(pod, key), at(pod, `carts\0${999}`)]).toEqual([[], [], ['milk']])
})

it('a resynchronization ends although its download has filled the list of unsent keys', async () => {
  const scenario = new Scenario({ hostAwayMs: 20_000 })
  const [one] = (await scenario.begin('one')) as [Host]
  put(one, 'carts\0ann', 'milk')
  await scenario.time.pass(10_000)
  one.die()
  await scenario.time.pass(30_000)
  const started = one.begin()
  Object.defineProperty(one.replicator?.parts.unsent, 'size', { value: unsentKeysMax })
  await scenario.wait(started)
  await scenario.time.pass(10_000)
  expect(one.logged.join()).toContain('offline for too long')
  expect(one.replicator?.status().ready).toBe(true)
})

it('the purger names the host that holds back a tombstone', async () => {
  const scenario = new Scenario({ forgetAfterMs: 20_000 })
  const [one, two] = (await scenario.begin('one', 'two')) as [Host, Host]
  const heldBackBy = () => one.replicator?.parts.purger.heldBackBy
  two.die()
  put(one, 'carts\0ann', undefined)
  await scenario.time.pass(15_000)
  expect(heldBackBy()).toBeUndefined()
  await scenario.time.pass(15_000)
  expect(heldBackBy()).toBe('two')
  await scenario.wait(two.begin())
  await scenario.time.pass(60_000)
  expect([heldBackBy(), scenario.inHome('carts\0ann')]).toEqual([undefined, undefined])
})
