// Checks every transition between quorums of up to five replicas, including a change of target halfway.

import { expect, test } from 'vitest'
import { type BucketQuorums, jointQuorums, majorityOf } from '../../../dist/core/quorum/transition.js'

const upTo = (most: number) => Array.from({ length: most }, (_, at) => at + 1)
const starts = upTo(5).flatMap((n) => upTo(n).map((w) => ({ n, r: n - w + 1, w })))
const targets = starts.map(({ n, w }) => majorityOf(n, w))

/** All sets of `size` among the first n replicas, as bit masks. */
function setsOf(n: number, size: number): number[] {
  return upTo(2 ** n - 1).filter((set) => set.toString(2).replaceAll('0', '').length === size)
}

function sees(reader: BucketQuorums, writer: BucketQuorums): boolean {
  const [reads, writes] = [setsOf(reader.n, reader.r), setsOf(writer.n, writer.w)]
  const overlap = reads.every((read) => writes.every((write) => (read & write) !== 0))
  return overlap && reads.length > 0 && writes.length > 0
}

test('joint reads see all earlier writes, and the reads of the target see joint writes', () => {
  for (const start of starts)
    for (const first of targets)
      for (const second of targets) {
        const joint = jointQuorums(start, first)
        const next = jointQuorums(joint, second)
        const holds = [start, joint, next].every((writer) => sees(next, writer)) && sees(second, next)
        expect(holds && sees(joint, start), JSON.stringify({ start, first, second })).toBe(true)
      }
})

test('a resumed transition keeps its joint quorums', () => {
  for (const start of starts)
    for (const target of targets) {
      const joint = jointQuorums(start, target)
      expect(jointQuorums(joint, target)).toEqual(joint)
    }
})
