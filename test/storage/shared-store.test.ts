// Tests the store of a node without a directory, whose rows outlive the node's thread.

import { expect, it } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { createLogMemory, SegmentLog } from '../../dist/storage/shared-rows/segment-log.js'
import { SharedStore } from '../../dist/storage/shared-rows/shared-store.js'
import { seeds } from '../support/runs.js'
import { commit, put, readTexts, remove, rowsOf } from './store-calls.js'
import { storeContract } from './store-contract.js'

/** Calls `step` after each allocation and each append. A step that throws stands for the thread's death. */
function open(memory = createLogMemory(), step = () => {}): SharedStore {
  const log = new SegmentLog(memory, (segment) => {
    memory.segments.push(segment)
    step()
  })
  const append = log.append.bind(log)
  log.append = (bytes) => {
    append(bytes)
    step()
  }
  return new SharedStore(log, queueMicrotask)
}

storeContract('the shared store', async () => open())

it('a successor finds exactly the completed commits, and the log stays bounded', async () => {
  const death = new Error('the thread died')
  for (const seed of seeds(1, 20)) {
    const random = seededRandom(seed)
    const memory = createLogMemory()
    const step = () => {
      if (random() < 0.02) throw death
    }
    const model = new Map<string, string>()
    let store = open(memory, step)
    let deaths = 0
    for (let batch = 0; batch < 600; batch++) {
      const [kept, gone] = [0, 1].map(() => `row${Math.floor(30 * random() ** 3)}`)
      const value = `${batch}.`.repeat(100_000 * random() ** 6)
      try {
        await commit(store, [remove(gone), put(kept, value)])
        model.delete(gone)
        model.set(kept, value)
      } catch (error) {
        expect(error).toBe(death)
        deaths++
        store = open(memory, step)
        expect(await rowsOf(store)).toEqual([...model.keys()].sort())
        expect(await readTexts(store, ...model.keys())).toEqual([...model.values()])
      }
    }
    expect(deaths).toBeGreaterThan(10)
    // Without compaction, the log would have more than 100 segments.
    expect(memory.segments.length).toBeLessThan(32)
  }
})
