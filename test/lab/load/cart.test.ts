// Tests the cart workload: which carts are correct, and which users write concurrently.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import type { Operation, Workload, WorkloadKind } from '../../../dist/lab/load/workload.js'
import { workloads } from '../../../dist/lab/load/workload-source.js'
import {
  compareItems,
  decodeCart,
  encodeCart,
  type Item,
  itemsMax,
  mergeCarts,
} from '../../../dist/lab/load/workloads/services.js'

const moment = { elapsedMs: 0, durationMs: 1000 }

async function cartOf(parameters: Record<string, number>, keys = 100): Promise<Workload> {
  const run = { random: seededRandom(5), keys, client: 1, clients: 2, parameters }
  return (workloads['cart'] as WorkloadKind).make(run)
}

type Update = Operation & { type: 'get-put' }

describe('carts', () => {
  const word = fc.nat({ max: 30 })
  const items = fc
    .uniqueArray(fc.record({ order: word, client: word, number: word }), {
      maxLength: itemsMax,
      comparator: (a, b) => compareItems(a, b) === 0,
    })
    .map((all): readonly Item[] => all.sort(compareItems))

  it('have a commutative, associative and idempotent merge', () => {
    fc.assert(
      fc.property(items, items, items, (a, b, c) => {
        expect(mergeCarts([a, b])).toEqual(mergeCarts([b, a]))
        expect(mergeCarts([mergeCarts([a, b]), c])).toEqual(mergeCarts([a, mergeCarts([b, c])]))
        expect(mergeCarts([a, a])).toEqual(a)
        expect(decodeCart(7, encodeCart(7, a))).toEqual(a)
      }),
    )
  })
})

describe('the cart workload', () => {
  it('finds every item until later items displace it from the cart', async () => {
    const cart = await cartOf({ robots: 0 }, 2)
    const writes: Update[] = []
    let value: Uint8Array[] = []
    for (let i = 0; i < itemsMax + 5; i++) {
      const write = cart.draw(moment) as Update
      expect(cart.check?.(write, value)).toBeUndefined()
      value = [write.change(value)]
      cart.ended?.(write)
      writes.push(write)
      for (const each of writes) expect(cart.contains?.(value, each)).toBe(true)
    }
  })

  it('detects an item that a concurrent write has replaced', async () => {
    const cart = await cartOf({ robots: 1 })
    const [first, second] = [cart.draw(moment) as Update, cart.draw(moment) as Update]
    expect(first.key).toBe(second.key)
    const siblings = [first.change([]), second.change([])]
    expect(cart.contains?.(siblings, first)).toBe(true)
    expect(cart.contains?.(siblings.slice(1), first)).toBe(false)
    expect(cart.contains?.([], first)).toBe(false)
  })

  it('detects a value that belongs to another cart', async () => {
    const cart = await cartOf({ robots: 0 })
    const [one, other] = [cart.draw(moment) as Update, cart.draw(moment) as Update]
    expect(cart.check?.(one, [other.change([])])).toBe(
      `version 1 of 1 under ${one.key} is not a value of this cart`,
    )
  })

  it('gives each user one request at a time, and robots their share', async () => {
    const cart = await cartOf({ robots: 0.1, writers: 5 }, 10_000)
    const open: Operation[] = []
    let robots = 0
    let twice = 0
    const total = 100_000
    for (let i = 0; i < total; i++) {
      const next = cart.draw(moment) as Update
      const number = Number(next.key.slice('cart'.length))
      if (number >= 10_000) robots++
      else if (open.some((each) => (each as Update).key === next.key)) twice++
      open.push(next)
      if (open.length === 32) cart.ended?.(open.shift() as Operation)
    }
    expect(twice).toBe(0)
    expect(robots / total).toBeGreaterThan(0.09)
    expect(robots / total).toBeLessThan(0.11)
  })
})
