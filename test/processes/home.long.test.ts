// Tests processes that share a cluster with a home. The holder loads the home's settings from a module, and
// all processes use it.

import { execFile } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { relative } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test, vi } from 'vitest'
import { Cluster, type ClusterStatus } from '../../dist/index.js'
import { hasNats, startNats } from '../adapters/nats-servers.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { killHolder, type Member, openMembers } from './members.js'

const module = relative(process.cwd(), fileURLToPath(new URL('./home.mjs', import.meta.url)))

/** The second process uses the socket. */
async function openMixed(given: object): Promise<{ dir: string; members: [Member, Member] }> {
  const { dir, members } = await openMembers(1, given)
  const other = await openMembers(1, { ...given, dir, shared: { lingerMs: 0, memory: 'socket' } })
  return { dir, members: [members[0], other.members[0]] }
}

test("processes write to their cluster's home, before and after the holder is replaced", async () => {
  const { dir, members } = await openMixed({ home: module })
  const [one, two] = members
  await one.do('setBucket', { name: 'carts', properties: { home: 'all' } })
  await expect.poll(() => two.do('properties', { name: 'carts' })).toMatchObject({ home: 'all' })
  await two.do('put', { name: 'carts', key: 'k', value: 1, options: { home: true, timeout: 60_000 } })
  const isConnected = async () => ((await one.do('status')) as ClusterStatus).home?.connected
  await vi.waitFor(async () => expect(await isConnected()).toBe(true), { timeout: 20_000 })
  await killHolder(dir)
  const waiting = { home: true, timeout: 60_000 }
  // The get waits for the next holder. A put could be sent before the process notices that the previous
  // holder has exited.
  expect(await one.do('get', { name: 'carts', key: 'k', options: waiting })).toEqual([1])
  await one.do('put', { name: 'carts', key: 'k2', value: 2, options: waiting })
  expect(await two.do('get', { name: 'carts', key: 'k2', options: waiting })).toEqual([2])
}, 180_000)

test('processes share an exact bucket that the home decides', async () => {
  const { members } = await openMixed({ home: module, timeout: 60_000 })
  for (const member of members)
    await member.do('setBucket', { name: 'names', properties: { exact: true, home: 'all' } })
  const claims = await Promise.allSettled(
    members.map((member, value) =>
      member.do('put', { name: 'names', key: 'ann', value, options: { condition: 'absent' } }),
    ),
  )
  const winners = claims.flatMap(({ status }, at) => (status === 'fulfilled' ? at : []))
  expect(winners).toHaveLength(1)
  for (const member of members) expect(await member.do('get', { name: 'names', key: 'ann' })).toEqual(winners)
}, 180_000)

test.skipIf(!hasNats)(
  'increments and locks that the home decides continue across handovers',
  async () => {
    vi.stubEnv('TEST_NATS_SERVER', (await startNats()).servers[0])
    const home = fileURLToPath(new URL('./nats-home.mjs', import.meta.url))
    const { dir, members } = await openMembers(2, { home, timeout: 60_000 })
    for (const member of members)
      await member.do('setBucket', { name: 'stats', properties: { exact: true, home: 'all' } })
    const sums: number[] = []
    const tokens: number[] = []
    for (let handovers = 0; handovers < 2; handovers++) {
      let isReplaced = false
      const repeat = async (results: number[], call: () => Promise<unknown>) => {
        for (let after = 0; after < 3; after += Number(isReplaced)) results.push(Number(await call()))
      }
      const callers = members.flatMap((member) => [
        repeat(sums, () => member.do('add', { name: 'stats', key: 'visits' })),
        repeat(tokens, () => member.do('lock', { options: { home: 'all' } })),
      ])
      const before = tokens.length
      await expect.poll(() => tokens.length, { timeout: 60_000 }).toBeGreaterThan(before + 5)
      await killHolder(dir, 'SIGINT')
      isReplaced = true
      await Promise.all(callers)
    }
    expect(sums.sort((a, b) => a - b)).toEqual(sums.map((_, at) => at + 1))
    expect(new Set(tokens).size).toBe(tokens.length)
  },
  300_000,
)

test.skipIf(!hasNats)('`ringspun status` notes a stream with one replica', { timeout: 180_000 }, async () => {
  vi.stubEnv('TEST_NATS_SERVER', (await startNats()).servers[0])
  const { dir } = await openMembers(1, { home: fileURLToPath(new URL('./nats-home.mjs', import.meta.url)) })
  const { stdout } = await promisify(execFile)(process.execPath, ['dist/cli/main.js', 'status', '--dir', dir])
  expect(stdout).toContain('home: the stream has one replica')
})

test('the holder signs off when all processes close at once', async () => {
  const { dir, members } = await openMembers(2, { home: module, shared: { lingerMs: 5_000 } })
  const [one] = members as [Member]
  await one.do('setBucket', { name: 'carts', properties: { home: 'all' } })
  await one.do('put', { name: 'carts', key: 'k', value: 1, options: { timeout: 60_000 } })
  await Promise.all(members.map((member) => member.do('close')))
  expect(JSON.parse(readFileSync(`${dir}/home.checkpoint`, 'utf8'))).toMatchObject({ isDrained: true })
}, 180_000)

test("a holder that cannot load the home's module passes its remedy on", async () => {
  const opening = Cluster.open({ dir: temporary(), shared: true, threads: 1, home: './missing.mjs' })
  await expect(opening).rejects.toMatchObject({
    code: 'option-invalid',
    remedy: expect.stringContaining('npm install'),
  })
})
