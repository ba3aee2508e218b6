// The library is loaded by the first open, which a test may call after it has replaced the clock.

import { execFileSync } from 'node:child_process'
import { expect, test } from 'vitest'

test('a value expires on time if Date was frozen between the import and the first open', () => {
  const program = `
    import { Cluster } from '${new URL('../../../dist/ringspun.js', import.meta.url)}'
    let now = Date.now()
    Date.now = () => now
    const cluster = await Cluster.open({ threads: 0 })
    const cache = cluster.cache('c', { ttl: 60_000, jitter: 0 })
    await cache.getOrSet('a', () => 'old')
    now += 60_001
    console.log(await cache.getOrSet('a', () => 'new'))
    await cluster.close()`
  const options = { encoding: 'utf8', timeout: 60_000 } as const
  expect(execFileSync(process.execPath, ['--input-type=module', '-e', program], options)).toBe('new\n')
})
