// Requests that meet slow nodes wait for them, or find out their outcome, instead of failing early.

import { describe, expect, it } from 'vitest'
import { nodeIn } from '../../../dist/actors/deciders.js'
import { limits } from '../../../dist/base/limits.js'
import { unlessOvertaken } from '../../../dist/client/transactions/overtaken-write.js'
import { decodeResult, encodeOperation, operation } from '../../../dist/core/crdt/operation.js'
import { encodeSequence } from '../../../dist/core/crdt/sequence.js'
import type { SimRequest, SimWrite } from '../../../dist/lab/sim/client.js'
import {
  answerOf,
  hintsOf,
  mustPut,
  partitionOfKey,
  preference,
  put,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

const plain = { conflicts: 'last-write-wins', dw: 1, timeoutMs: 300_000 } as const
const exact = { ...plain, exact: true, dw: 2, pw: 2 } as const
const buckets = [
  ['an exact', exact],
  ['a last-write-wins', plain],
  ['a siblings', { ...plain, conflicts: 'siblings' }],
] as const
const increment = encodeOperation(operation('add', [], { amount: 1n }))

/** Starts a cluster in which the counter `k` is 1. */
function scenario(options: SimWrite) {
  const world = startWorld({ seed: 3, nodes: 3, partitions: 4 })
  const partition = partitionOfKey(world, 'k')
  const add = () => world.client.put('k', increment, { ...options, change: 'operation' })
  const resultOf = (request: SimRequest) => {
    const response = answerOf(world, request)
    return 'code' in response ? response.code : Number(decodeResult(response.result).count)
  }
  const decider = () => nodeIn(world.deciders.read(partition))
  const others = () => [1, 2, 3].filter((node) => node !== decider())
  /** Stalls the decider right after it has created its next version. */
  const stallAfterWrite = (ms: number) => {
    const word = world.deciders.read(partition)
    world.runUntil(() => world.deciders.read(partition) !== word)
    world.pause(decider(), ms)
    world.pass(350)
  }
  const holdCopies = (ms: number) => {
    for (const node of others()) world.network.clog(decider(), node, ms)
  }
  const neighbor = Array.from({ length: 100 }, (_, at) => `k${at}`).find(
    (key) => partitionOfKey(world, key) === partition,
  ) as string
  expect(resultOf(add())).toBe(1)
  return { world, add, resultOf, decider, others, stallAfterWrite, holdCopies, neighbor }
}

describe.each(buckets)('in %s bucket', (_name, options) => {
  it('a write that a hung decider never started moves to its successor, and counts once', () => {
    const { world, add, resultOf, decider } = scenario(options)
    const hungAt = world.now()
    world.pause(decider(), 10_000)
    const first = add()
    world.pass(350)
    expect([add(), first].map(resultOf)).toEqual([2, 3])
    expect(world.now() - hungAt).toBeLessThan(500)
    world.pass(11_000)
    expect(resultOf(add())).toBe(4)
  })

  it('a lone write replaces a hung decider', () => {
    const { world, add, resultOf, decider } = scenario(options)
    const hungAt = world.now()
    world.pause(decider(), 10_000)
    expect(resultOf(add())).toBe(2)
    expect(world.now() - hungAt).toBeLessThan(500)
    world.pass(11_000)
    expect(resultOf(add())).toBe(3)
  })

  it.each([1_500, 20_000])('a write that blocks no other waits %i ms for its decider', (ms) => {
    const { world, add, resultOf, stallAfterWrite } = scenario(options)
    world.client.hurries = false
    const first = add()
    stallAfterWrite(ms)
    expect([resultOf(first), resultOf(add())]).toEqual([2, 3])
  })

  it('a write that has waited for long gives up as soon as it blocks another', () => {
    const { world, add, resultOf, stallAfterWrite } = scenario(options)
    world.client.hurries = false
    const first = add()
    stallAfterWrite(60_000)
    world.pass(10_000)
    expect(first.response).toBeUndefined()
    world.client.hurries = true
    world.pass(150)
    expect(first.response).toMatchObject({ code: 'coordinator-lost' })
    expect(resultOf(add())).toBe(3)
  })

  it('a hurried write that a hung decider has started is indeterminate a second after the takeover', () => {
    const { world, add, resultOf, stallAfterWrite } = scenario(options)
    const sentAt = world.now()
    const first = add()
    stallAfterWrite(60_000)
    expect([resultOf(first), resultOf(add())]).toEqual(['coordinator-lost', 3])
    expect(world.now() - sentAt).toBeLessThan(1_600)
  })

  it('a write waits for its decider while the other nodes could not serve the key either', () => {
    const { world, add, resultOf, others, stallAfterWrite } = scenario(options)
    world.pause(others()[0], 5_000)
    const first = add()
    stallAfterWrite(5_000)
    expect(resultOf(first)).toBe(2)
  })

  it('a conditional put succeeds if the next decider has built on it', () => {
    const { world, stallAfterWrite, neighbor } = scenario(options)
    const first = world.client.put(neighbor, 'first', { ...options, condition: 'absent' })
    stallAfterWrite(1_000)
    for (const value of ['second', 'third'])
      mustPut(world, neighbor, value, { ...options, condition: 'present' })
    expect(answerOf(world, first)).toMatchObject({ type: 'put-answered', existed: false })
  })

  it('an increment counts once if the next decider has missed it', () => {
    const { add, resultOf, stallAfterWrite, holdCopies } = scenario(options)
    holdCopies(1_000)
    const first = add()
    stallAfterWrite(1_000)
    expect([add(), first].map(resultOf)).toEqual([2, options === exact ? 3 : 'coordinator-lost'])
    expect(resultOf(add())).toBe(4)
  })

  it.each(['decider', 'replicas'])(
    'an increment outlasts a stall of its %s beyond the transit limit',
    (who) => {
      const { world, add, resultOf, decider, holdCopies } = scenario(options)
      if (who === 'decider') world.pause(decider(), limits.transitMsMax + 1_000)
      else holdCopies(limits.transitMsMax + 1_000)
      expect([resultOf(add()), resultOf(add())]).toEqual([2, 3])
    },
  )
})

it('the inquiry of a write that blocks no other waits for a third primary', () => {
  const { world, add, resultOf, others, stallAfterWrite } = scenario(plain)
  world.client.hurries = false
  const [third] = others()
  const first = add()
  stallAfterWrite(1_000)
  world.pass(500)
  world.pause(third, 10_000)
  expect(resultOf(first)).toBe(2)
})

it('the inquiry of a hurried write does not wait for a third primary that hangs', () => {
  const { world, add, resultOf, others, stallAfterWrite } = scenario(plain)
  const sentAt = world.now()
  const [third] = others()
  const first = add()
  stallAfterWrite(1_000)
  world.pass(500)
  world.pause(third, 60_000)
  expect(resultOf(first)).toBe('coordinator-lost')
  expect(world.now() - sentAt).toBeLessThan(2_300)
})

it('an inquiry of over a second survives a primary that is unhealthy for less than that', () => {
  const { world, add, resultOf, others, stallAfterWrite } = scenario(plain)
  const [third] = others()
  const first = add()
  stallAfterWrite(1_000)
  world.pass(600)
  world.pause(third, 1_200)
  expect(resultOf(first)).toBe(2)
})

it.each(['running', 'paused'])(
  'an increment finds the last one on a %s fallback while its primary is paused',
  (state) => {
    const { world, add, resultOf } = scenario({ ...plain, n: 2 })
    const [first, second, fallback] = preference(world, 'k')
    world.pause(second, 1_000)
    world.pass(350)
    expect(resultOf(add())).toBe(2)
    world.pause(first, 5_000)
    if (state === 'paused') world.pause(fallback, 1_500)
    world.network.clog(fallback, second, 2_000)
    world.pass(700)
    expect(resultOf(add())).toBe(3)
  },
)

it('a conditional put that lost outside an exact bucket is indeterminate, because gets may have seen it', () => {
  const { world, stallAfterWrite, holdCopies, neighbor } = scenario(plain)
  holdCopies(1_000)
  const first = world.client.put(neighbor, 'first', { ...plain, condition: 'absent' })
  stallAfterWrite(1_000)
  mustPut(world, neighbor, 'second', { ...plain, condition: 'absent' })
  expect(answerOf(world, first)).toMatchObject({ code: 'coordinator-lost' })
})

describe('an operation that does not commute', () => {
  const operate = { ...plain, change: 'operation' } as const
  const newField = (name: string) =>
    encodeOperation(operation('put-new-field', [Buffer.from(name), Buffer.of(0, 1)]))
  const sequence = encodeSequence([{ value: newField('b'), expires: 0 }])
  const bounded = encodeOperation(operation('add', [], { amount: 1n, max: 2n }))
  const renew = { ...plain, change: 'touch', expires: Date.UTC(2200, 0) } as const

  describe.each([
    ['HSETNX', newField('a'), [newField('b'), operate], [newField('b'), operate]],
    ['HSETNX in a sequence', newField('a'), [sequence, operate], [newField('b'), operate]],
    ['a bounded increment', increment, [bounded, operate], [bounded, operate]],
    ['a new expiry', increment, ['', renew], [increment, operate]],
  ] as const)('such as %s', (_name, initial, write, rival) => {
    function stalled() {
      const { world, stallAfterWrite, holdCopies, neighbor, add } = scenario(plain)
      mustPut(world, neighbor, initial, operate)
      holdCopies(1_000)
      const first = world.client.put(neighbor, ...write)
      stallAfterWrite(1_000)
      return { world, neighbor, add, first }
    }

    it('is indeterminate if the next decider wrote the key without it', () => {
      const { world, neighbor, first } = stalled()
      mustPut(world, neighbor, ...rival)
      expect(answerOf(world, first)).toMatchObject({ code: 'coordinator-lost' })
    })

    it('succeeds if the next decider wrote only other keys', () => {
      const { world, add, first } = stalled()
      for (const request of [add(), first]) expect(answerOf(world, request).type).toBe('put-answered')
    })
  })
})

it.each([
  ['stops waiting for a hung gateway', 'coordinator-lost'],
  ['waits if all nodes are slow', 'put-answered'],
])('a write of a lock or transaction %s', async (_name, expected) => {
  const { world, add, others, stallAfterWrite } = scenario({ ...exact, via: 1 })
  const responseTo = (request: SimRequest) =>
    new Promise<{ type: string }>((resolve) => {
      request.onResponse = resolve
    })
  const after = (ms: number, run: () => void) => {
    let isCancelled = false
    world.schedule(ms, () => isCancelled || run())
    return () => {
      isCancelled = true
    }
  }
  const read = () => responseTo(world.client.get('k', { ...exact, w: 2 }))
  const outcome = unlessOvertaken({ after }, responseTo(add()), read).then(
    ({ type }) => type,
    ({ code }) => code,
  )
  stallAfterWrite(3_000)
  if (expected === 'put-answered') for (const node of others()) world.pause(node, 2_650)
  for (let ms = 0; ms < 4_000; ms += 50) {
    world.pass(50)
    await new Promise(setImmediate)
  }
  expect(await outcome).toBe(expected)
})

it('a put with returnPrevious outlasts a stall of its coordinator beyond the transit limit', () => {
  const world = startWorld({ seed: 3, nodes: 3 })
  mustPut(world, 'k', 'old', { ...plain, w: 3 })
  world.pause(preference(world, 'k')[0], limits.transitMsMax + 1_000)
  const stalledAt = world.now()
  expect(put(world, 'k', 'new', { ...plain, returnPrevious: true })).toMatchObject({ existed: true })
  expect(world.now() - stalledAt).toBeGreaterThan(limits.transitMsMax)
  expect(values(world, 'k', plain)).toEqual(['new'])
})

it('a write stays indeterminate, and counts once, if a term in between has hidden its outcome', () => {
  const { world, add, resultOf, decider, stallAfterWrite } = scenario(exact)
  const first = add()
  stallAfterWrite(1_000)
  expect(resultOf(add())).toBe(3)
  world.pause(decider(), 5_000)
  expect([resultOf(first), resultOf(add())]).toEqual(['coordinator-lost', 4])
})

it('a plain put outlasts a stall of its replicas beyond the transit limit', () => {
  const world = startWorld({ seed: 3, nodes: 3 })
  for (const node of preference(world, 'k').slice(1)) world.pause(node, limits.transitMsMax + 1_000)
  mustPut(world, 'k', 'v', { timeoutMs: 100_000 })
  expect(values(world, 'k', { r: 3 })).toEqual(['v'])
})

it("a put like a cache's waits for its only primary, and leaves no hint", () => {
  const world = startWorld({ seed: 3, nodes: 3 })
  const options = { conflicts: 'last-write-wins', n: 1, w: 1, pw: 1, level: 'memory' } as const
  world.pause(preference(world, 'k')[0], 2_000)
  world.pass(350)
  expect(put(world, 'k', 'early', { ...options, timeoutMs: 500 })).toMatchObject({ code: 'deadline' })
  expect(hintsOf(world)).toEqual({})
  mustPut(world, 'k', 'v', options)
})

it('a get waits for suspected primaries that it needs for its quorum', () => {
  const world = startWorld({ seed: 3, nodes: 4 })
  mustPut(world, 'k', 'v', { w: 3 })
  const late = preference(world, 'k').slice(0, 2)
  for (const node of late) world.network.clog(node, 0, 2_000)
  world.client.get('k')
  world.pass(600)
  expect(late.map((node) => world.dispatcher.gateway.nodes[node]?.state)).toEqual(['suspected', 'suspected'])
  expect(values(world, 'k')).toEqual(['v'])
})
