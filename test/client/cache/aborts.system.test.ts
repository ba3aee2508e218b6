// Aborting a call's signal stops the call from waiting, whenever the abort happens.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { openShared, openSmall } from '../helpers.js'

const cluster = await openShared()

const slowly = () => sleep(3_000, 'loaded', { ref: false })

test.each(['getOrSet', 'getOrSetMany', 'getOrSet while another call loads'])(
  '%s rejects promptly, even if it is aborted in the same event loop turn',
  async (how) => {
    const cache = cluster.cache(how.replaceAll(' ', '-'))
    if (how.endsWith('loads')) {
      cache.getOrSet('a', slowly).catch(() => {})
      await sleep(20)
    }
    const moments = {
      sync: (abort: () => void) => abort(),
      microtask: (abort: () => void) => queueMicrotask(abort),
      tick: (abort: () => void) => process.nextTick(abort),
      immediate: (abort: () => void) => setImmediate(abort),
    }
    for (const [name, at] of Object.entries(moments)) {
      const controller = new AbortController()
      const { signal } = controller
      const begunAt = performance.now()
      const call =
        how === 'getOrSetMany'
          ? cache.getOrSetMany(['a', 'b'], () => sleep(3_000, ['A', 'B'], { ref: false }), { signal })
          : cache.getOrSet('a', slowly, { signal })
      at(() => controller.abort())
      await expect(call, name).rejects.toMatchObject({ code: 'aborted' })
      expect(performance.now() - begunAt, name).toBeLessThan(2_000)
    }
  },
)

test('a call that is waiting for an unresponsive node can be aborted', async () => {
  const cluster = await openSmall({ nodes: 1, routing: 'server' })
  const cache = cluster.cache('aborted')
  await cluster.faults.stall(1, 1_500)
  const begunAt = performance.now()
  const call = cache.getOrSet('a', () => 'loaded', { signal: AbortSignal.timeout(20) })
  await expect(call).rejects.toMatchObject({ code: 'aborted' })
  expect(performance.now() - begunAt).toBeLessThan(1_000)
})
