// Tests caches whose nodes run in a holder process: the requests that they make, and their guarantees while
// that process is suspended.

import { setTimeout as pause } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { holderOf, sharedDirectory } from '../../processes/members.js'
import { until } from '../../runtime/threads/cluster-helpers.js'
import { openCallers, totals } from './callers.js'
import { race } from './races.js'

describe.each(['memory', 'socket'] as const)('with the transport %s', (transport) => {
  async function open() {
    const dir = sharedDirectory()
    const logged: string[] = []
    const options = {
      dir,
      shared: { lingerMs: 0, memory: transport === 'socket' ? transport : undefined },
      nodes: 1,
      partitions: 8,
      memory: 16 << 20,
    }
    const cluster = await Cluster.open({ ...options, log: (_level, text) => logged.push(text) })
    const signal = (name: NodeJS.Signals) => process.kill(holderOf(dir), name)
    onTestFinished(async () => {
      signal('SIGCONT')
      await cluster.close()
    })
    const logs = (part: string) => until(part, () => logged.some((text) => text.includes(part)))
    return { cluster, options, signal, logs }
  }

  test('a key has one loader while the holder is suspended, and a new one after a later delete', async () => {
    const { cluster, options, signal, logs } = await open()
    const { callers, origin } = await openCallers(options, 2, 'users')
    // With shared memory, only a kept cache depends on the holder.
    const cache = cluster.cache<string>('users', { keep: transport === 'memory' ? 'restart' : 'process' })
    await cache.set('hit', 'cached')
    if (transport === 'memory') await until('memory has the entry', () => cache.peek('hit') !== undefined)
    signal('SIGSTOP')
    // The signal takes effect asynchronously, so the first calls may still be served.
    for (let key = 0; cache.stats().skippedRequests === 0 && key < 1_000; key++)
      expect(await cache.getOrSet(`early ${key}`, () => 'loaded')).toBe('loaded')
    await logs('is not responding')
    expect(await cache.get('hit')).toBe(transport === 'memory' ? 'cached' : undefined)
    expect(await cache.getOrSetMany(['early 0', 'b'], (keys) => keys.map(() => 'loaded'))).toEqual([
      'loaded',
      'loaded',
    ])
    expect(await cache.getOrSet('b', () => 'forced', { mode: 'load' })).toBe('forced')

    let finish = (_value: string) => {}
    const loaded = new Promise<string>((resolve) => {
      finish = resolve
    })
    const load = vi.fn(() => loaded)
    const { joined } = cache.stats()
    const first = cache.getOrSet('ann', load)
    await until('the loader runs', () => load.mock.calls.length === 1)
    const second = cache.getOrSet('ann', load)
    await until('the second call has joined', () => cache.stats().joined > joined)
    signal('SIGCONT')
    await callers[0]?.do('delete', { key: 'ann' })
    expect(await cache.getOrSet('ann', () => 'new')).toBe('new')
    finish('old')
    // A socket client cannot know whether another process had changed the key before its second call.
    const shared = transport === 'memory' ? 'old' : 'new'
    expect([await first, await second, load.mock.calls.length]).toEqual(['old', shared, 1])
    await logs('use node 1 again')
    expect(await cache.getOrSet('ann', () => 'new')).toBe('new')
    expect(await cache.get('hit')).toBe('cached')
    const answers = await Promise.all(callers.map((caller) => caller.ask({ calls: 10 })))
    expect([totals(answers), origin.loads]).toEqual([{ 'version 0': 20 }, 1])
  })

  test('no call returns an invalidated value while the holder is suspended and resumed', async () => {
    const { options, signal } = await open()
    const { faults, loads } = await race(options, 64, 1, false, async () => {
      signal('SIGSTOP')
      await pause(3_000)
      signal('SIGCONT')
    })
    expect(faults).toEqual([])
    expect(loads).toBeGreaterThan(64)
  })

  test('after an eviction, a miss and a delete still take one request each', async () => {
    const { cluster } = await open()
    const orders = cluster.bucket('orders')
    for (let key = 0; key < 80; key++) await orders.put(`${key}`, Buffer.alloc(250_000))
    const cache = cluster.cache('users')
    for (let key = 0; key < 200; key++) {
      await cache.getOrSet(`${key}`, () => key)
      await cache.delete(`${key}`)
    }
    const total = (field: 'gets' | 'puts' | 'replications') =>
      cluster.status().nodes.reduce((sum, node) => sum + node[field], 0)
    const writes = () => total('puts') + total('replications')
    // From the cache front, a node stores only the last write of each key.
    await until('the writes are counted', () => writes() >= 270)
    // A node that is briefly slow is read by message. Each needless request would add 200.
    expect(writes() + total('gets')).toBeLessThan(480 + 150)
  })
})
