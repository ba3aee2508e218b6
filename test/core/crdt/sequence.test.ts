// A sequence of operations leaves the same version and gives the same results as its steps one by one.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import {
  decodeOperation,
  encodeOperation,
  type Operation,
  operation,
} from '../../../dist/core/crdt/operation.js'
import { decodeOutcomes, encodeSequence } from '../../../dist/core/crdt/sequence.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { type Operated, type OperateOptions, operate } from '../../../dist/core/versions/operate.js'
import { seeds } from '../../support/runs.js'

const options: OperateOptions = {
  node: 1,
  dot: { actor: 7, counter: 1 },
  stamp: 1_000,
  wall: 0,
  expires: 0,
  conflicts: 'last-write-wins',
  isVolatile: false,
  replicaCount: 3,
  isExact: false,
  clockEntriesMax: 10,
  random: () => 0,
}

function sequenceOf(steps: readonly Operation[]): Operation {
  return decodeOperation(encodeSequence(steps.map((step) => ({ value: encodeOperation(step), expires: 0 }))))
}

test.each(seeds(1, 100))('a sequence equals its steps, seed %i', (seed) => {
  const random = seededRandom(seed)
  const below = (limit: number) => Math.floor(random() * limit)
  const name = () => [Buffer.from(`m${below(4)}`)]
  const kinds = [
    () =>
      operation('add', [], { amount: BigInt(below(7) - 3), min: 0n, id: below(2) ? `id${below(90)}` : '' }),
    () => operation(below(2) ? 'add-members' : 'delete-members', name()),
    () => operation(below(2) ? 'add-to-field' : 'delete-fields', name(), { amount: 1n }),
  ]
  const steps = Array.from({ length: 128 }, (_, at) => kinds[at < 100 ? seed % 3 : below(3)]?.() as Operation)
  let object: StoredObject | undefined
  let { stamp } = options
  const expected = steps.map((step) => {
    const operated = operate(object, step, { ...options, stamp })
    if ('refused' in operated) return operated
    if (operated.object !== object) stamp++
    object = operated.object
    return { result: operated.result }
  })
  const merged = operate(undefined, sequenceOf(steps), options) as Operated
  expect(merged.object).toEqual(object)
  expect(decodeOutcomes(merged.result as Uint8Array)).toEqual(expected)
})

test('a sequence that leaves a key absent is "unchanged" only if every step is', () => {
  const removal = operation('delete-members', [Buffer.from('m')])
  const tooMuch = operation('add', [], { amount: -1n, min: 0n })
  expect(operate(undefined, sequenceOf([removal, removal]), options)).toEqual({
    refused: 'unchanged',
    count: 0n,
  })
  expect(operate(undefined, sequenceOf([removal, tooMuch]), options)).toMatchObject({
    refused: 'out-of-bounds',
  })
})
