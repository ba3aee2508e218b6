// Tests call order with random sequences of writes, whose results are compared with the same calls awaited
// one by one. The simulation of processes tests it under faults.

import { describe, expect, test } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import type { Bucket, RingspunError } from '../../dist/index.js'
import { seeds } from '../support/runs.js'
import { openShared } from './helpers.js'

const lastWins = { conflicts: 'last-write-wins' } as const
const patient = { timeout: 60_000 }
const cluster = await openShared(lastWins)
const routed = await openShared({ ...lastWins, routing: 'server' })

type Call = (bucket: Bucket<unknown>, key: string) => Promise<unknown>

/** Picks a random kind of write, and reduces its result to the part that depends on the order. */
function randomCall(random: () => number, isLastWins: boolean): Call {
  const number = Math.floor(random() * 5)
  const member = `m${number}`
  const later = Date.now() + 3_600_000
  const calls: Call[] = [
    (b, key) =>
      b.update(key, (value) => (typeof value === 'number' ? value * 2 + 1 : number), patient).then(summary),
    (b, key) => b.update(key, async (value) => (value === number ? 9 : undefined), patient).then(summary),
    (b, key) => b.delete(key, patient).then(({ existed }) => existed),
    (b, key) => b.deleteMany([key], patient).then(() => 'deleted'),
    (b, key) => b.put(key, number, { ...patient, condition: 'absent' }).then(() => 'created'),
    (b, key) => b.expire(key, later, patient).then(() => 'touched'),
    (b, key) => b.counter(key).add(number - 2, { ...patient, min: 0 }),
    (b, key) => b.counter(key).add(1, { ...patient, id: member }),
    (b, key) => b.set(key).add(member, patient),
    (b, key) => b.set(key).delete(member, patient),
    (b, key) => b.map(key).put({ field: number }, patient),
    (b, key) => b.map(key).add('field', number, patient),
    (b, key) => b.map(key).delete('field', patient),
  ]
  const overwrites: Call[] = [
    (b, key) => b.put(key, number, patient).then(() => 'put'),
    (b, key) => b.put(key, member.repeat(1_000), patient).then(() => 'put'),
    (b, key) => b.putMany([[key, number]], patient).then(() => 'put'),
    (b, key) => b.put(key, number, { ...patient, returnPrevious: true }).then(({ previous }) => previous),
  ]
  const all = isLastWins ? [...calls, ...overwrites] : calls
  return all[Math.floor(random() * all.length)] as Call
}

function summary({ written, value }: { readonly written: boolean; readonly value: unknown }): unknown {
  return { written, value }
}

describe.each([
  ['last-write-wins', 'client'],
  ['last-write-wins', 'server'],
  ['siblings', 'client'],
] as const)('in a %s bucket with %s routing', (conflicts, routing) => {
  test.each(seeds(1, 30))('unawaited writes have the results of awaited ones, seed %i', async (seed) => {
    const bucket = (routing === 'client' ? cluster : routed).bucket(conflicts, { conflicts, w: 3 })
    const random = seededRandom(seed)
    const calls: Call[] = []
    while (calls.length < 150) {
      // Runs of similar calls are merged, so the test needs many of them.
      const kind = random()
      for (let left = 1 + Math.floor(random() * 4); left > 0; left--) {
        const draws = [random(), random() < 0.7 ? kind : (kind + 0.07) % 1]
        calls.push(randomCall(() => draws.shift() as number, conflicts !== 'siblings'))
      }
    }
    const outcomeOf = (call: Call, key: string) => call(bucket, key).catch(({ code }: RingspunError) => code)
    const expected: unknown[] = []
    for (const call of calls) expected.push(await outcomeOf(call, `awaited ${seed}`))
    expect(await Promise.all(calls.map((call) => outcomeOf(call, `unawaited ${seed}`)))).toEqual(expected)
    const [awaited, unawaited] = await bucket.getMany([`awaited ${seed}`, `unawaited ${seed}`])
    expect(unawaited?.values).toEqual(awaited?.values)
  })
})
