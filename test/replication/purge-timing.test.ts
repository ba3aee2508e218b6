// Tests in virtual time how purges adapt to a home with slow purges, or with a single replica.

import { expect, it } from 'vitest'
import { recountsOnPurge } from '../../dist/adapters/jetstream-home/server-warning.js'
import type { Home } from '../../dist/replication/home.js'
import { postponeMsMax, yieldMsMax } from '../../dist/replication/purge-pace.js'
import { epoch, type Host } from './host.js'
import { put, Scenario } from './scripted-scenario.js'

function putExpiring({ time }: Scenario, host: Host, count: number, ttl = 1_000): void {
  for (let key = 0; key < count; key++)
    host.copies?.put(`limits\0${key}`, 'value', false, 'last-write-wins', epoch + time.now + ttl)
}

/** Starts a host that purges nothing, and whose watch stays far behind until the result is called. */
async function startDownload(scenario: Scenario): Promise<() => void> {
  let isBehind = true
  await scenario.time.pass(200)
  await scenario.beginWith('pod', (home) => {
    const watch = home.watch.bind(home)
    home.watch = (after, tell, interrupted) =>
      watch(after, (news) => tell(isBehind ? { ...news, pending: 100_000 } : news), interrupted)
    home.forget = () => Promise.reject(new Error('this pod leaves its purges to the others'))
    const beat = home.beat.bind(home)
    home.beat = (text, ...rest) =>
      beat(JSON.stringify({ ...JSON.parse(text), purgesExpired: false }), ...rest)
  })
  return () => {
    isBehind = false
  }
}

/** Starts a host whose purges take this long, and counts how many of them overlap. */
async function startPurging(scenario: Scenario, purgeMs: number, traits: Partial<Home> = {}, name = 'one') {
  const purges = { running: 0, most: 0 }
  const host = await scenario.beginWith(name, (home) => {
    const forget = home.forget.bind(home)
    Object.assign(home, { hasSlowPurges: true, ...traits })
    home.forget = async (key, revision) => {
      purges.most = Math.max(purges.most, ++purges.running)
      await new Promise<void>((resolve) => scenario.time.after(purgeMs, resolve))
      purges.running--
      return forget(key, revision)
    }
  })
  return { host, purges }
}

async function entriesAfter({ time, home }: Scenario, ms: number): Promise<number> {
  await time.pass(ms)
  return home.stored.entries.length
}

const full: Partial<Home> = { usage: async () => ({ bytes: 1, entries: 1, isFull: true }) }

it('only servers before 2.10.28, and 2.11 before 2.11.2, count as having slow purges', () => {
  const versions = ['2.9.10', '2.10.27', '2.10.28', '2.11.0-dev', '2.11.1', '2.11.2', '2.12.0', '3.0.0']
  expect(versions.filter(recountsOnPurge)).toEqual(['2.9.10', '2.10.27', '2.11.0-dev', '2.11.1'])
})

it.each([
  ['slow purges wait for a download', {}, 50],
  ['fast purges do not wait for a download', { hasSlowPurges: false }, 0],
  ['the purges of a full home do not wait for a download', full, 0],
])('%s', async (_title, traits, kept) => {
  const scenario = new Scenario()
  putExpiring(scenario, (await startPurging(scenario, 1, traits)).host, 50)
  const finish = await startDownload(scenario)
  expect(await entriesAfter(scenario, 40_000)).toBe(kept)
  finish()
  expect(await entriesAfter(scenario, 5_000)).toBe(0)
})

it('a host takes over the postponed purges of a host that a deployment has replaced', async () => {
  const scenario = new Scenario()
  await startPurging(scenario, 1)
  const { host } = await startPurging(scenario, 1, {}, 'replaced')
  putExpiring(scenario, host, 50)
  const finish = await startDownload(scenario)
  expect(await entriesAfter(scenario, 40_000)).toBe(50)
  finish()
  host.die()
  expect(await entriesAfter(scenario, 15_000)).toBe(0)
})

it('during an endless download, purges resume one at a time, and at last at full speed', async () => {
  const scenario = new Scenario()
  const { host, purges } = await startPurging(scenario, 2_000)
  putExpiring(scenario, host, 250)
  await startDownload(scenario)
  expect(await entriesAfter(scenario, postponeMsMax + 30_000)).toBeLessThan(250)
  expect(purges.most).toBe(1)
  expect(await entriesAfter(scenario, yieldMsMax - postponeMsMax)).toBe(0)
})

it('slow purges pause even if no heartbeat announces a download', async () => {
  const scenario = new Scenario()
  const { host, purges } = await startPurging(scenario, 1_000)
  putExpiring(scenario, host, 100)
  while (purges.most === 0) await scenario.time.pass(500)
  expect(await entriesAfter(scenario, 4_000)).toBe(100 - purges.most)
  expect(await entriesAfter(scenario, 30_000)).toBe(0)
})

it.each([
  ['one replica keeps a dead entry until the value that it hides has expired', { replicas: 1 }, 2],
  ['three replicas keep a dead entry only for `forgetAfterMs`', { replicas: 3 }, 0],
  ['a full home with one replica keeps a dead entry only for `forgetAfterMs`', { replicas: 1, ...full }, 0],
])('%s', async (_title, traits, kept) => {
  const scenario = new Scenario({ forgetAfterMs: 20_000 })
  const { host } = await startPurging(scenario, 1, traits)
  putExpiring(scenario, host, 2, 100_000)
  await scenario.time.pass(1_000)
  // One value is replaced by a short-lived one, and the other is deleted.
  putExpiring(scenario, host, 1)
  put(host, `limits\0${1}`, undefined, 'last-write-wins')
  expect(await entriesAfter(scenario, 18_000)).toBe(2)
  expect(await entriesAfter(scenario, 78_000)).toBe(kept)
  expect(await entriesAfter(scenario, 20_000)).toBe(0)
})
