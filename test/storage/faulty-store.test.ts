// Tests the fault-injecting store. Every fault in a plan happens where it is planned, and nowhere else.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import type { Millis } from '../../dist/base/units.js'
import { createFaultyStore, type Fault } from '../../dist/storage/faulty-store.js'
import { createMemoryStore } from '../../dist/storage/memory-store.js'
import { commit, put, readTexts, walk } from './store-calls.js'

function open(...plan: Fault[]) {
  const inner = createMemoryStore((task) => queueMicrotask(task))
  const delays: Millis[] = []
  const store = createFaultyStore(inner, plan, {
    random: seededRandom(3),
    after: (delay, task) => {
      delays.push(delay)
      queueMicrotask(task)
    },
  })
  return { store, delays }
}

const failed = (reason: string) => ({ code: 'storage-failed', outcome: 'indeterminate', details: { reason } })

describe('a row that cannot be read', () => {
  it('yields an error while other rows yield their values, and fails a walk over it', async () => {
    const { store } = open({ type: 'unreadable', rows: 'b', chance: 1 })
    await commit(store, [put('a', '1'), put('b', '1'), put('c', '1')])
    const values = await readTexts(store, 'a', 'b', 'c', 'missing')
    expect(values).toEqual(['1', expect.objectContaining({ code: 'storage-failed' }), '1', undefined])
    await expect(walk(store, '', 'z', 9)).rejects.toMatchObject(failed('EIO'))
    expect(await walk(store, 'b', 'z', 9)).toHaveLength(1)
  })
})

describe('a slow disk', () => {
  it('responds after the sum of the planned delays, and applies commits in order', async () => {
    const { store, delays } = open(
      { type: 'delay', call: 'commit', when: { chance: 1 }, delay: 200 },
      { type: 'delay', call: 'commit', when: { chance: 1 }, delay: 50 },
      { type: 'delay', call: 'commit', when: { chance: 0 }, delay: 1 },
      { type: 'delay', call: 'read', when: { chance: 1 }, delay: 7 },
    )
    for (const value of ['1', '2', '3']) await commit(store, [put('a', value)])
    expect(await readTexts(store, 'a')).toEqual(['3'])
    expect(delays).toEqual([250, 250, 250, 7])
  })
})
