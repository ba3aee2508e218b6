// The model of staleness against closed forms and the figures of the PBS paper (Bailis et al., VLDB 2012,
// section 5), with its fits of latencies at LinkedIn and Yammer.

import { describe, expect, it } from 'vitest'
import { type Random, seededRandom } from '../../../dist/base/random.js'
import { staleShareMax, staleShares } from './four-delays.js'

const pareto = (random: Random, least: number, shape: number) => least / (1 - random()) ** (1 / shape)
const exponential = (random: Random, rate: number) => -Math.log(1 - random()) / rate

/** In milliseconds: a Pareto body with an exponential tail. */
interface Fit {
  readonly body: number
  readonly least: number
  readonly shape: number
  readonly rate: number
}

const ssd: Fit = { body: 0.9122, least: 0.235, shape: 10, rate: 1.66 }
const disk: Fit = { body: 0.38, least: 1.05, shape: 1.51, rate: 0.183 }
const yammerWrites: Fit = { body: 0.939, least: 3, shape: 3.35, rate: 0.0028 }
const yammer: Fit = { body: 0.982, least: 1.5, shape: 3.8, rate: 0.0217 }

function freshShares(
  [write, rest]: readonly [Fit, Fit],
  quorums: { readonly r: number; readonly w: number },
  afterMs: readonly number[],
): readonly number[] {
  const random = seededRandom(7)
  const one = ({ body, least, shape, rate }: Fit) =>
    random() < body ? pareto(random, least, shape) : exponential(random, rate)
  const three = (fit: Fit) => [one(fit), one(fit), one(fit)]
  const draw = () => ({
    write: three(write),
    acknowledge: three(rest),
    request: three(rest),
    response: three(rest),
  })
  return staleShares(draw, quorums, afterMs, 50_000).map((share) => 1 - share)
}

describe('with three replicas', () => {
  it.each([
    ['LNKD-SSD', [ssd, ssd], { r: 1, w: 1 }, 0, 0.974],
    ['LNKD-DISK', [disk, ssd], { r: 1, w: 1 }, 0, 0.439],
    ['LNKD-DISK', [disk, ssd], { r: 1, w: 1 }, 10, 0.925],
    ['YMMR', [yammerWrites, yammer], { r: 1, w: 1 }, 0, 0.893],
    ['YMMR', [yammerWrites, yammer], { r: 1, w: 1 }, 1364, 0.999],
    ['YMMR', [yammerWrites, yammer], { r: 2, w: 1 }, 202, 0.999],
  ] as const)(
    '%s %#: the share of fresh reads is the published one',
    (_name, fits, quorums, ms, published) => {
      const [fresh] = freshShares(fits, quorums, [ms])
      expect(Math.abs((fresh as number) - published)).toBeLessThan(published > 0.99 ? 0.0005 : 0.01)
    },
  )

  it('no read is stale with r + w > n', () => {
    for (const quorums of [
      { r: 1, w: 3 },
      { r: 2, w: 2 },
      { r: 3, w: 1 },
    ])
      expect(freshShares([disk, ssd], quorums, [0])).toEqual([1])
  })
})

describe('the worst case', () => {
  it.each([
    [3, 1, 1, 2 / 3],
    [3, 1, 2, 1 / 3],
    [3, 2, 1, 1 / 3],
    [3, 2, 2, 0],
    [5, 2, 2, 3 / 10],
    [1, 1, 1, 0],
  ])('n=%i r=%i w=%i', (n, r, w, share) => {
    expect(staleShareMax({ n, r, w })).toBeCloseTo(share, 12)
  })

  it('is what the model gives when replicas store the write only long after the acknowledgement', () => {
    const random = seededRandom(3)
    // The w fastest replicas acknowledge instantly, and the others take forever.
    const draw = () => {
      const order = [random(), random(), random(), random(), random()]
      const late = [...order].sort((a, b) => a - b)[2] as number
      const write = order.map((at) => (at < late ? 0 : 1e6))
      const zeros = order.map(() => 0)
      return { write, acknowledge: zeros, request: zeros, response: order.map(() => random()) }
    }
    const [stale] = staleShares(draw, { r: 2, w: 2 }, [0], 50_000)
    expect(stale).toBeCloseTo(staleShareMax({ n: 5, r: 2, w: 2 }), 1)
  })
})
