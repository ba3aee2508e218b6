// Tests the search for the highest rate, against a model of a target.

import { expect, it } from 'vitest'
import { searchWith } from '../../../dist/lab/load/search.js'

const options = { target: 'empty:', sla: ['p99=5ms'] }

/** The model meets its latency target up to `limit`, and completes at most `capacity` per second. */
function model(limit, capacity = 1e7, more = () => ({})) {
  return async ({ arrivals: { rate } = { rate: 50_000 }, seconds }) => ({
    ...{ seconds, perSecond: Math.min(rate, capacity), operations: rate * seconds, unsent: 0, wrong: 0 },
    ...{ latencies: {}, generator: {}, problems: [], warnings: [] },
    verdict: rate <= limit ? 'passed' : 'failed',
    ...more(rate),
  })
}

it.each([70, 12_345, 49_999, 400_000, 1e7])(
  'finds a limit of %i per second to within 5 percent',
  async (limit) => {
    const { search, verdict, perSecond } = await searchWith(model(limit), options)
    expect([verdict, perSecond]).toEqual(['passed', search.rate])
    expect(search.rate).toBeLessThanOrEqual(limit)
    expect(search.rate * 1.05).toBeGreaterThan(limit)
    expect(search.trials.length).toBeLessThan(14)
  },
)

it('rejects a rate with which the target does not keep up, even under a generous latency target', async () => {
  const { search } = await searchWith(model(1e7, 1000), { ...options, arrivals: 300 })
  expect(search.rate / 1000).toBeCloseTo(1, 1)
})

it('fails if no rate holds, or if any trial loses a write', async () => {
  const losing = model(1e5, 1e7, (rate) => ({ check: { lost: rate > 1e5 ? 1 : 0, unreadable: 0 } }))
  for (const run of [model(0), losing])
    expect(await searchWith(run, options)).toMatchObject({ verdict: 'failed', search: { rate: undefined } })
})

it('warns if the generator limited the lowest rate that missed the target', async () => {
  const run = model(9000, 1e7, (rate) => ({ generator: { isBottleneck: rate > 9000 } }))
  expect((await searchWith(run, options)).warnings).toEqual([expect.stringMatching(/generator limited/)])
})

it.each([{ sla: [] }, { sla: ['p99=5ms@100'] }, { requests: 5 }, { arrivals: '1,2' }])('refuses %j', (more) =>
  expect(searchWith(model(1), { ...options, ...more })).rejects.toMatchObject({ code: 'option-invalid' }),
)
