// No operation makes a value grow beyond `valueBytesMax`. A value that already exceeds it, because its
// replicas were merged or the limit was lowered, can still shrink and change.

import { describe, expect, test } from 'vitest'
import { type Operation, operation } from '../../../dist/core/crdt/operation.js'
import { parts, Replicas } from './replicas.js'

const limit = 1_000
const long = 'x'.repeat(400)

function limited(replicas: Replicas, at: number, { action, parts: all, amount }: Operation): boolean {
  return replicas.operate(at, operation(action, all, { amount, valueBytesMax: limit })) !== undefined
}

const field = (name: string, value: string) => [Buffer.from(name), Buffer.from(`\0${value}`)]
const bytesAt = (replicas: Replicas) => replicas.copies[0]?.siblings[0]?.value.length as number

describe('a value that has reached the limit', () => {
  test.each<[string, (time: number) => Operation]>([
    ['append', () => operation('append', parts(long))],
    ['replace-range', (time) => operation('replace-range', parts(long), { amount: BigInt(400 * time) })],
    ['put-fields', (time) => operation('put-fields', field(`f${time}`, long))],
    ['put-new-field', (time) => operation('put-new-field', field(`f${time}`, long))],
    ['add-members', (time) => operation('add-members', parts(`${long}${time}`))],
    ['add-members-to-field', (time) => operation('add-members-to-field', parts('f', `${long}${time}`))],
  ])('cannot be made longer by %s', (_action, change) => {
    const replicas = new Replicas(1)
    expect([0, 1, 2].map((time) => limited(replicas, 0, change(time)))).toEqual([true, true, false])
    expect(bytesAt(replicas)).toBeGreaterThanOrEqual(800)
    expect(bytesAt(replicas)).toBeLessThanOrEqual(limit)
  })

  test('cannot be extended by a range far past its end, which allocates no memory', () => {
    const far = operation('replace-range', parts('x'), { amount: 2n ** 52n })
    expect(new Replicas(1).operate(0, far)).toBeUndefined()
  })
})

describe('a value that is longer than the limit', () => {
  test('as a map allows fields to be replaced, incremented and deleted, but not added', () => {
    const replicas = new Replicas(3)
    for (const at of [0, 1, 2]) replicas.operate(at, operation('put-fields', field(`f${at}`, long)))
    for (const at of [0, 1, 2])
      replicas.operate(at, operation('add-to-field', parts(`n${at}`), { amount: 9n }))
    replicas.settle()
    const before = bytesAt(replicas)
    expect(before).toBeGreaterThan(limit)
    const put = (at: number, name: string, value: string) =>
      limited(replicas, at, operation('put-fields', field(name, value)))
    expect(put(0, 'f0', long.toUpperCase())).toBe(true)
    expect(put(0, 'f0', `${long}.`)).toBe(false)
    expect(put(0, 'g', '')).toBe(false)
    // This increment adds an item, because each node that increments a field has its own.
    expect(limited(replicas, 0, operation('add-to-field', parts('n1'), { amount: 1n }))).toBe(true)
    expect(limited(replicas, 0, operation('add-to-field', parts('n3'), { amount: 1n }))).toBe(false)
    expect(limited(replicas, 0, operation('delete-fields', parts('f1')))).toBe(true)
    expect(bytesAt(replicas)).toBeLessThan(limit)
    expect(put(0, 'g', '')).toBe(true)
  })

  test('as a set allows members to be removed, but not added', () => {
    const replicas = new Replicas(3)
    replicas.operate(0, operation('add-members', parts(`${long}1`, `${long}2`)))
    replicas.operate(1, operation('add-members', parts(`${long}3`, 'a')))
    replicas.settle()
    expect(bytesAt(replicas)).toBeGreaterThan(limit)
    expect(limited(replicas, 2, operation('add-members', parts('b')))).toBe(false)
    expect(limited(replicas, 2, operation('delete-members', parts('a')))).toBe(true)
    expect(limited(replicas, 2, operation('take-members', [], { amount: 1n }))).toBe(true)
  })

  test('as a string can be overwritten in place, but not extended', () => {
    const replicas = new Replicas(1)
    replicas.put(0, 'x'.repeat(limit + 9))
    expect(limited(replicas, 0, operation('replace-range', parts('abc'), { amount: 1_006n }))).toBe(true)
    expect(limited(replicas, 0, operation('replace-range', parts('abc'), { amount: 1_007n }))).toBe(false)
    expect(limited(replicas, 0, operation('append', parts('a')))).toBe(false)
  })
})
