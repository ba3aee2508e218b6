// Blocking and background changes are mixed at random. They must run one at a time, in call order.

import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { DiskQueue } from '../../dist/storage/disk-steps.js'
import { readJson, unwatchJson, writeJsonSteps } from '../../dist/storage/json-files.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'

test.each([1, 2, 3])(
  'no change is lost or reordered, and the file is always readable: seed %i',
  async (seed) => {
    const random = seededRandom(seed)
    const path = join(temporary(), 'count.json')
    const queue = new DiskQueue()
    let acknowledged = 0
    function* increment(unwatches: boolean) {
      const next = Number(readJson(path) ?? 0) + 1
      if (unwatches) yield* unwatchJson(path)
      yield* writeJsonSteps(path, next, true)
      acknowledged = next
      return next
    }
    const results: (number | Promise<number>)[] = []
    for (let call = 0; call < 30; call++) {
      const steps = increment(call === 20)
      results.push(random() < 0.3 ? queue.runNow(steps) : queue.run(steps))
      while (random() < 0.9) {
        await nextTurn()
        // A process that is killed now leaves this value behind.
        expect([acknowledged, acknowledged + 1]).toContain(readJson(path) ?? 0)
      }
    }
    expect(await Promise.all(results)).toEqual(results.map((_, at) => at + 1))
  },
)

test('a change stops before its rename if the directory was lost during the fsync', async () => {
  const path = join(temporary(), 'lost.json')
  const queue = new DiskQueue(() => {
    throw new Error('the directory is gone')
  })
  await expect(queue.run(writeJsonSteps(path, 1, true))).rejects.toThrow('the directory is gone')
  expect(readJson(path)).toBeUndefined()
})
