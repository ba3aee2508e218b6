// A repeated addition returns the number that it drew, on any node and after any merge.

import { expect, it } from 'vitest'
import { add } from '../../../dist/core/crdt/counter.js'
import { decodeResult, operation } from '../../../dist/core/crdt/operation.js'
import { decodeTyped } from '../../../dist/core/crdt/typed-value.js'
import { adding, parts, Replicas } from './replicas.js'

const numberOf = (replicas, at, wanted) => Number(decodeResult(replicas.operate(at, wanted).result).count)
const itemsOf = (replicas) => decodeTyped(replicas.settle().siblings[0].value).items

it('returns the first number on another node, for as long as the id is remembered', () => {
  const replicas = new Replicas(2)
  for (let at = 1; at <= 100; at++) replicas.operate(0, adding(1, `id ${at}`))
  replicas.settle()
  expect(numberOf(replicas, 1, adding(1))).toBe(101)
  for (let at = 37; at <= 100; at++) expect(numberOf(replicas, 1, adding(1, `id ${at}`))).toBe(at)
  expect(numberOf(replicas, 1, adding(1, 'id 36'))).toBe(102)
})

it('returns the later number if two nodes applied the addition', () => {
  for (const [first, second] of [
    [0, 1],
    [1, 0],
  ]) {
    const replicas = new Replicas(2)
    replicas.operate(first, adding(1, 'a'))
    replicas.operate(second, adding(10))
    expect(numberOf(replicas, second, adding(1, 'a'))).toBe(11)
    replicas.operate(second, adding(10))
    replicas.settle()
    expect(numberOf(replicas, first, adding(1, 'a'))).toBe(11)
  }
})

it('drops the result of an addition to a field that was replaced concurrently', () => {
  const replicas = new Replicas(2)
  const toField = (id) => operation('add-to-field', parts('f'), { amount: 1n, id })
  replicas.operate(0, toField('a'))
  replicas.operate(1, operation('put-fields', parts('f', '\x0050')))
  replicas.settle()
  expect(numberOf(replicas, 0, toField(''))).toBe(51)
  expect(itemsOf(replicas)).toHaveLength(2)
  expect(numberOf(replicas, 0, toField('a'))).toBe(52)
})

it('returns the current value if the addition was stored without a result, as by 0.9.0', () => {
  const replicas = new Replicas(1)
  replicas.operate(0, adding(1, 'a'))
  replicas.operate(0, adding(1))
  const items = itemsOf(replicas).filter(({ base }) => base === 0)
  expect(add(items, '', adding(1, 'a'), { node: 1, stamp: 1 })).toEqual({ refused: 'unchanged', number: 2n })
})

it('does not count results toward the size limit of a map', () => {
  const replicas = new Replicas(1)
  for (let at = 10; at < 60; at++)
    replicas.operate(0, operation('add-to-field', parts('f'), { amount: 1n, id: `${at}` }))
  // Without their results, the additions take 50 * 31 bytes.
  const put = (name, text) => operation('put-fields', parts(name, text), { valueBytesMax: 1_700 })
  expect(replicas.operate(0, put('small', '\x00text'))).toBeDefined()
  expect(replicas.operate(0, put('large', '\x00'.repeat(200)))).toBeUndefined()
  // Nor does dropping them make room for a larger field.
  expect(replicas.operate(0, put('f', '\x00'.repeat(2_000)))).toBeUndefined()
  expect(replicas.operate(0, put('f', '\x00'.repeat(1_000)))).toBeDefined()
})
