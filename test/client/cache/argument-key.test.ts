// Tests the keys that memoized functions derive from their arguments.

import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { keyOfArguments } from '../../../dist/client/cache/argument-key.js'

const keyOf = (...args: unknown[]) => keyOfArguments(args, 'users', 'find')

class Secret {
  readonly kind = 'user'
  readonly #id = 1
  static idOf(secret: Secret): number {
    return secret.#id
  }
}
class UserId {
  readonly id = 1
  copy(other: UserId): UserId {
    return Object.assign(this, other)
  }
}
class OrderId extends UserId {}

const ids = new WeakMap<object, number>()
class Token {
  readonly kind = 'user'
  get id(): number | undefined {
    return ids.get(this)
  }
}

const circular: unknown[] = []
circular.push(circular, circular)

test.each(
  Object.entries({
    'a private field beside a public one': new Secret(),
    'a private field that was compiled to a WeakMap': new Token(),
    'internal state': new URLSearchParams('a=1'),
    'an inherited property': Object.create({ id: 1 }),
    'a symbol as a key': { [Symbol('greater')]: 1 },
    'a non-enumerable property': Object.defineProperty({}, 'id', { value: 1 }),
    'an array with a named property': Object.assign([], { id: 1 }),
    'hidden state in the result of toJSON': { toJSON: () => new Secret() },
    'a cycle': circular,
  }),
)('an argument with %s is refused', (_name, where) => {
  expect(() => keyOf(1, { where })).toThrow('of find in the cache users: arguments[1].where')
})

test('instances have other keys than plain data and than instances of other classes', () => {
  const urls = ['a:1', new URL('a:1'), new URL('a:2')]
  const all = [
    { id: 1 },
    new UserId(),
    new OrderId(),
    [new UserId(), { id: 1 }],
    [{ id: 1 }, new UserId()],
    ...urls,
  ]
  expect(new Set(all.map((each) => keyOf(each))).size).toBe(all.length)
  expect(keyOf(new UserId())).toBe(keyOf(new UserId()))
})

test('plain data from any realm has the key that earlier releases give it', () => {
  const key = Buffer.from('929182a16101a162910290', 'hex').toString('base64url')
  const data = { b: [2], a: 1 }
  for (const each of [data, Object.assign(Object.create(null), data), runInNewContext('({ b: [2], a: 1 })')])
    expect(keyOf(each, undefined)).toBe(key)
})
