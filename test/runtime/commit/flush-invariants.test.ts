// Tests the invariant of the redo log during flushes that span many batches. Thousands of keys are written,
// overwritten, deleted and made volatile, ahead of, behind and at the flush position. At every moment, the
// rows and the log together must contain every acknowledged write, so no record may be deleted before its row
// is written.

import { expect, test } from 'vitest'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import { seeds } from '../../support/runs.js'
import { type End, RedoModel } from '../restart/redo-model.js'

const MiB = 1024 * 1024
const pauses = [0, 6, 300, 1_100, 11_000]
const ends: readonly End[] = ['thread', 'process', 'power', 'close']

function oneOf<T>(random: Random, list: readonly T[]): T {
  return list[randomBelow(random, list.length)] as T
}

function write(story: RedoModel, keys: number, random: Random): void {
  const level = oneOf(random, ['memory', 'os', 'disk'] as const)
  const count = 1 + randomBelow(random, randomBelow(random, 4) === 0 ? 1_200 : 40)
  for (let i = 0; i < count; i++) {
    const isVolatile = level === 'memory' && randomBelow(random, 6) === 0
    // The rows of large objects are written immediately.
    const size = randomBelow(random, 300) === 0 ? 20_000 : 10 + randomBelow(random, 60)
    story.write(`k${randomBelow(random, keys)}`, size, level, isVolatile)
  }
}

function step(story: RedoModel, keys: number, memoryBytes: number, random: Random): void {
  const what = randomBelow(random, 20)
  if (what < 8) write(story, keys, random)
  else if (what < 9)
    for (let i = randomBelow(random, 60); i > 0; i--) story.remove(`k${randomBelow(random, keys)}`)
  else if (what < 13) story.run(1 + randomBelow(random, 4))
  else if (what < 18) {
    story.pass(oneOf(random, pauses))
    story.run(randomBelow(random, 3))
  } else if (what < 19) story.flush()
  else if (randomBelow(random, 5) === 0)
    story.end(oneOf(random, ends), memoryBytes, randomBelow(random, 3), 0.5)
}

test.each(seeds(1, 12))('no record is deleted from the log before its row is written (%i)', (seed) => {
  const random = seededRandom(seed)
  const memoryBytes = oneOf(random, [1, 2, 8]) * MiB
  const keys = oneOf(random, [300, 1_500, 4_000])
  const story = new RedoModel(memoryBytes)
  for (let i = 0; i < 150; i++) {
    step(story, keys, memoryBytes, random)
    if (i % 3 === 0) story.checkPromised()
    if (i % 10 === 0) story.checkStore()
  }
  story.end('process', memoryBytes, 99)
  story.settle()
  story.check()
  story.checkPromised()
  expect(story.logRows).toEqual([])
})
