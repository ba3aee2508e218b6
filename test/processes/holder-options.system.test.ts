// The rules for a holder's options, with real processes.

import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { stopHolder } from '../../dist/processes/reach-holder.js'
import { killHolder, openMembers, sharedDirectory } from './members.js'

const volatile = { ttl: 600_000, durability: 'memory' }
const open = async (dir: string, given = {}) =>
  (await openMembers(1, { dir, nodes: 1, threads: 0, ...given })).members[0]

test.skipIf(process.platform === 'win32')(
  'neither a newcomer after a crash nor a signal changes the options, and a stop reports its changes',
  async () => {
    const dir = sharedDirectory()
    const kept = { ttl: 0, durability: 'disk', cleanupMs: 7 }
    const application = await open(dir, { cleanupMs: 7 })
    const worker = await open(dir)
    await application.kill()
    worker.child.kill('SIGSTOP')
    await killHolder(dir)
    const tool = await open(dir, volatile)
    expect(await tool.do('options')).toMatchObject(kept)
    await killHolder(dir, 'SIGINT')
    await tool.do('putAgain', { key: 'key', value: 1 })
    expect(await tool.do('options')).toMatchObject(kept)
    const report = []
    await stopHolder(dir, (lines) => report.push(...lines))
    await tool.do('putAgain', { key: 'key', value: 2 })
    const { cleanupMs, ...others } = await tool.do('options')
    expect(others).toMatchObject({ ttl: 0, durability: 'disk' })
    expect(report).toContain(`changed: cleanupMs from 7 to ${cleanupMs}`)
    expect(report).toContain('not applied: durability is disk, not memory')
  },
)

test('a process keeps its durability beside a weaker holder, unless the bucket has its own', async () => {
  const dir = sharedDirectory()
  const tool = await open(dir, volatile)
  await tool.do('setBucket', { name: 'scratch', properties: { durability: 'memory' } })
  const application = await open(dir, { durability: 'disk' })
  expect(await application.do('properties', { name: 'scratch' })).toMatchObject({ durability: 'memory' })
  await application.do('putAgain', { key: 'key', value: 1 })
  expect(await application.do('properties')).toMatchObject({ durability: 'disk', dw: 1 })
  await Promise.all([tool.kill(), application.kill(), killHolder(dir)])
  expect(await (await open(dir)).do('get', { key: 'key' })).toEqual([1])
})

test('a durability that a bucket takes from a process causes one warning, whose call undoes it', async () => {
  const dir = sharedDirectory()
  const script = await Cluster.open({
    dir,
    shared: { lingerMs: 0 },
    conflicts: 'siblings',
    durability: 'memory',
  })
  onTestFinished(() => script.close())
  await script.bucket('orders').put('first', 1, { timeout: 60_000 })
  const lines: string[] = []
  const log = (_level: string, text: string) => lines.push(text)
  const cluster = await Cluster.open({
    dir,
    shared: { lingerMs: 0, memory: 'socket' },
    timeout: 60_000,
    log,
  })
  onTestFinished(() => cluster.close())
  cluster.bucket('scratch', { conflicts: 'siblings', durability: 'memory' })
  await Promise.all(['a', 'b'].map((key) => cluster.bucket('orders').put(key, 1)))
  await cluster.setBucket('orders', { durability: 'memory', dw: 0 })
  expect(cluster.bucket('orders').properties).toMatchObject({ durability: 'memory', dw: 0 })
  expect(lines.filter((line) => line.includes('stored setting'))).toEqual([
    expect.stringContaining("call cluster.setBucket('orders', { durability: 'memory', dw: 0 })"),
  ])
})
