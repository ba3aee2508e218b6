// The options and the in-memory values that survive a change of holder, in real processes.

import { expect, test } from 'vitest'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { holderOf, killHolder, openMembers, sharedDirectory } from './members.js'

const patient = { timeout: 60_000 }
const open = async (dir: string, given = {}) => (await openMembers(1, { dir, nodes: 1, ...given })).members[0]

test.skipIf(process.platform === 'win32')(
  'a worker restarts the holder with the options of the process beside it, until that process exits',
  async () => {
    const dir = sharedDirectory()
    const volatile = { ttl: 600_000, durability: 'memory' }
    const primary = await open(dir, volatile)
    const worker = await open(dir)
    expect(await worker.do('log')).toContainEqual(expect.stringMatching(/^warn .*memory, not disk/))
    primary.child.kill('SIGSTOP')
    await killHolder(dir)
    await worker.do('putAgain', { key: 'key', value: 1 })
    expect(await worker.do('options')).toMatchObject(volatile)
    // The worker has created this bucket, so it has the worker's defaults.
    expect(await worker.do('properties')).toMatchObject({ ttl: 0, durability: 'disk' })
    await primary.kill()
    await stopHolder(dir)
    await worker.do('putAgain', { key: 'key', value: 2 })
    expect(await worker.do('options')).toMatchObject({ ttl: 0, durability: 'disk', dw: 1 })
  },
)

test.skipIf(process.platform !== 'linux')(
  'an in-memory bucket keeps the keys since its last clear across handovers',
  async () => {
    const dir = sharedDirectory()
    const member = await open(dir, { durability: 'memory' })
    await member.do('putAgain', { key: 'cleared', value: 1 })
    for (const key of ['first', 'second']) {
      await member.do('clear')
      await member.do('putAgain', { key, value: 1 })
      await stopHolder(dir)
      expect(await member.do('get', { key, options: patient })).toEqual([1])
      expect(await member.do('keys')).toEqual([key])
    }
  },
)

test("a process without a lingerMs does not shorten the application's", async () => {
  const dir = sharedDirectory()
  const application = await open(dir, { shared: { lingerMs: 600_000 } })
  const holder = holderOf(dir)
  const job = await open(dir)
  for (const member of [application, job]) await member.do('close')
  await open(dir)
  expect(holderOf(dir)).toBe(holder)
})
