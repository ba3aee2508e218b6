// The linearizability checker of exact keys agrees with a search of all orders, and copes with many
// concurrent requests.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { type ExactRequest, isLinearizable } from '../../../dist/lab/sim/exact.js'
import { runs } from '../../support/runs.js'

function request(id: string, begun: number, ended: number, more: Partial<ExactRequest> = {}): ExactRequest {
  const plain = { isRead: false, isDelete: false, condition: 'none', expected: '', result: 'done' } as const
  return { ...plain, id, begun, ended, ...more }
}

const read = (id: string, begun: number, ended = begun + 1) => request(id, begun, ended, { isRead: true })
const concurrent = (count: number) =>
  Array.from({ length: count }, (_, at) => request(`v${at}`, at, 100 + at))

test('any of forty concurrent puts may be the last, but only one of them', () => {
  expect(isLinearizable([...concurrent(40), read('v0', 200)])).toBe(true)
  expect(isLinearizable([...concurrent(40), read('v0', 200), read('v39', 210)])).toBe(false)
  expect(isLinearizable([...concurrent(40), request('new', 200, 201), read('v0', 210)])).toBe(false)
})

test('a delete may follow thirty concurrent puts, of which ten are read meanwhile', () => {
  const reads = concurrent(10).map(({ id }, at) => read(id, 40 + at, 150))
  const removal = request('', 0, 99, { isDelete: true })
  expect(isLinearizable([removal, ...concurrent(30), ...reads, read('', 200)])).toBe(true)
})

/** Tries every order of the requests, and every subset of those whose outcome is unknown. */
function hasOrder(left: readonly ExactRequest[], stored: string): boolean {
  const continuesWith = (next: ExactRequest) => {
    const rest = left.filter((other) => other !== next)
    if (next.result === 'unknown' && hasOrder(rest, stored)) return true
    if (rest.some(({ ended }) => ended < next.begun)) return false
    if (next.isRead) return stored === next.id && hasOrder(rest, stored)
    const passes = next.condition === 'none' || stored === next.expected
    if (next.result === 'condition-failed') return !passes && hasOrder(rest, stored)
    return passes && hasOrder(rest, next.isDelete ? '' : next.id)
  }
  return left.length === 0 || left.some(continuesWith)
}

test('the verdict on a short random history equals that of a search of all orders', () => {
  const random = seededRandom(1)
  const pick = <T>(...items: T[]) => items[Math.floor(random() * items.length)] as T
  const verdicts = new Set<boolean>()
  for (let run = 0; run < runs(10_000); run++) {
    const history = Array.from({ length: 6 }, (_, at) => {
      const begun = random() * 10
      const [ended, seen] = [begun + random() * 6, pick('', 'v0', 'v1', 'v2')]
      const result = pick('done', 'done', 'unknown')
      const conditional = { expected: seen, result: pick(result, 'condition-failed') }
      return pick(
        request(`v${at}`, begun, ended, { result }),
        request(`v${at}`, begun, result === 'done' ? ended : Number.POSITIVE_INFINITY, { result }),
        request('', begun, ended, { isDelete: true, result }),
        request(`v${at}`, begun, ended, { ...conditional, condition: seen === '' ? 'absent' : 'unchanged' }),
        read(seen, begun, ended),
      )
    })
    const verdict = hasOrder(history, '')
    verdicts.add(verdict)
    if (isLinearizable(history) !== verdict) expect.fail(`expected ${verdict}: ${JSON.stringify(history)}`)
  }
  expect(verdicts.size).toBe(2)
})
