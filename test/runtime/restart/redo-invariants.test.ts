// Tests the invariant of the redo log. After any writes, deletions and flushes, followed by any kind of crash
// or shutdown, the next incarnation finds no version older than the last one that had to survive, and durable
// deletions stay in effect.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { runs } from '../../support/runs.js'
import { type End, RedoModel } from './redo-model.js'

const names = ['a', 'b', 'c', 'd']
const sizes = [10, 200, 5_000, 20_000]
const memories = [256 * 1024, 96 * 1024, 1024 * 1024]

const name = fc.constantFrom(...names)
const step = fc.oneof(
  {
    weight: 6,
    arbitrary: fc.record({
      what: fc.constant('write' as const),
      name,
      size: fc.constantFrom(...sizes),
      level: fc.constantFrom('memory' as const, 'os' as const, 'disk' as const),
      isVolatile: fc.boolean(),
    }),
  },
  { weight: 2, arbitrary: fc.record({ what: fc.constant('remove' as const), name }) },
  {
    weight: 1,
    arbitrary: fc.record({
      what: fc.constant('persist' as const),
      name,
      level: fc.constantFrom('os' as const, 'disk' as const),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({ what: fc.constant('run' as const), count: fc.integer({ min: 1, max: 4 }) }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ what: fc.constant('pass' as const), ms: fc.constantFrom(0, 6, 1_100, 11_000) }),
  },
  { weight: 2, arbitrary: fc.record({ what: fc.constant('flush' as const) }) },
  { weight: 1, arbitrary: fc.record({ what: fc.constant('settle' as const) }) },
  {
    weight: 2,
    arbitrary: fc.record({
      what: fc.constant('end' as const),
      kind: fc.constantFrom<End>('thread', 'process', 'power', 'close'),
      memory: fc.constantFrom(...memories),
      jobs: fc.integer({ min: 0, max: 3 }),
      keep: fc.double({ min: 0, max: 0.99, noNaN: true }),
      restarts: fc.constantFrom(0, 0, 1, 2),
    }),
  },
)

type Step = typeof step extends fc.Arbitrary<infer S> ? S : never

function take(story: RedoModel, step: Step): void {
  if (step.what === 'write') {
    story.write(step.name, step.size, step.level, step.isVolatile && step.level === 'memory')
  } else if (step.what === 'persist') story.persist(step.name, step.level)
  else if (step.what === 'remove') story.remove(step.name)
  else if (step.what === 'run') story.run(step.count)
  else if (step.what === 'pass') story.pass(step.ms)
  else if (step.what === 'flush') story.flush()
  else if (step.what === 'settle') story.settle()
  else story.end(step.kind, step.memory, step.jobs, step.keep, step.restarts)
}

describe('a deletion that is not in the store yet', () => {
  it('keeps the log of the deleted object, so that its older row is not resurrected if the thread dies', () => {
    const story = new RedoModel(memories[0] as number)
    story.write('a', 10, 'memory')
    story.settle()
    // The row of this key is written. Then a newer version is logged, and survives a power failure.
    story.write('d', 10, 'memory')
    story.flush()
    story.write('d', 10, 'disk')
    story.run(1)
    story.end('power', memories[0] as number, 2)
    // No object is unflushed, so the log is deleted without a flush.
    story.remove('d')
    story.pass(0)
    story.end('thread', memories[0] as number, 1)
    story.check()
  })
})

describe('after any sequence of operations and crashes', () => {
  it('no incarnation loses a durable write or resurrects a deleted one', () => {
    fc.assert(
      fc.property(fc.array(step, { minLength: 1, maxLength: 60, size: 'max' }), (steps) => {
        const story = new RedoModel(memories[0] as number)
        for (const each of steps) {
          take(story, each)
          story.check()
          story.checkStore()
        }
        story.end('process', memories[0] as number, 99)
        story.write('a', 10, 'os')
        story.settle()
        story.check()
        expect(story.logRows).toEqual([])
      }),
      { numRuns: runs(400), seed: 7 },
    )
  })
})
