// Read-your-writes: a thread sees its own last write through every kind of read, even when r + w <= n, and
// while nodes die or are blocked.

import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { RingspunError } from '../../../dist/index.js'
import { openCluster } from '../../runtime/threads/cluster-helpers.js'

type Harm = 'nothing' | 'kill' | 'stall'

test.each([
  [2, 1, 'nothing'],
  [2, 1, 'kill'],
  [2, 1, 'stall'],
  [3, 2, 'nothing'],
] as [number, number, Harm][])(
  'a thread reads its own writes with n = %i, r = 1 and w = %i (fault: %s)',
  async (n, w, harm) => {
    const cluster = await openCluster({ n, r: 1, w, dw: 0, durability: 'memory' })
    const bucket = cluster.bucket<number>('cache', { conflicts: 'last-write-wins' })
    const random = seededRandom(n + w)
    const last = new Map<string, number | undefined>()
    const missed: string[] = []
    const see = (how: string, key: string, value: number | undefined) => {
      if (value !== last.get(key)) missed.push(`${how} of ${key}: ${value} in place of ${last.get(key)}`)
    }
    let read = 0
    let harms = harm === 'nothing' ? 3 : 0
    const areUp = () => cluster.status().nodes.every(({ state }) => state === 'up')
    for (let i = 0; harms < 3 || read < 1_000; i++) {
      if (harms < 3 && read > (harms + 1) * 200 && areUp()) {
        const node = 1 + harms++
        if (harm === 'kill') cluster.faults.kill(node)
        else void cluster.faults.stall(node, 200)
      }
      const key = `k${randomBelow(random, 50)}`
      try {
        const what = randomBelow(random, 10)
        last.delete(key)
        if (what === 0) await bucket.delete(key)
        else await bucket.put(key, i, what === 1 ? { ttl: 1 } : {})
        if (what === 1) await new Promise((resolve) => setTimeout(resolve, 3))
        last.set(key, what < 2 ? undefined : i)
        for (const each of [key, [...last.keys()][randomBelow(random, last.size)] as string]) {
          const found = bucket.getSync(each)
          if (found !== undefined) see('getSync', each, found.value)
          see('get', each, (await bucket.get(each)).value)
          for (const { value } of await bucket.getMany([each])) see('getMany', each, value)
          read++
        }
      } catch (error) {
        // The outcome is unknown.
        expect(error).toBeInstanceOf(RingspunError)
        await new Promise((resolve) => setTimeout(resolve, 5))
      }
    }
    expect(missed).toEqual([])
  },
)
