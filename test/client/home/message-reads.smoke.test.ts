// Tests that the replicator works for keys that it cannot read from shared memory.

import { expect, test } from 'vitest'
import { openHost, startHome } from './hosts.js'

test('a host that reads only with messages uploads and downloads its keys', async () => {
  const home = startHome()
  const open = async (host: string) => {
    const cluster = await openHost(home, host, { nodes: 1, threads: 0, routing: 'server' })
    return cluster.bucket('carts', { home: 'all' })
  }
  const [here, there] = await Promise.all([open('a'), open('b')])
  await here.put('ann', 'tea', { home: true, timeout: 20_000 })
  await expect.poll(async () => (await there.get('ann')).value, { timeout: 20_000 }).toBe('tea')
})
