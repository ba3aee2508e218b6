// Tests the keys that memoized functions derive from their arguments.

import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { keyOfArguments } from '../../../dist/client/cache/memoize/argument-key.js'

const keyOf = (...args: unknown[]) => Object.values(keyOfArguments(args)).join('')
const dataOf = (...args: unknown[]) => keyOfArguments(args).data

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
    'an inherited getter': Object.create(Object.defineProperty({}, 'id', { get: () => 1 })),
    'a symbol as a key': { [Symbol('greater')]: 1 },
    'an inherited symbol': Object.create({ [Symbol('greater')]: 1 }),
    'a non-enumerable getter': Object.defineProperty({}, 'id', { get: () => 1 }),
    'a non-enumerable function': Object.defineProperty({}, 'id', { value: () => 1 }),
    'an array with a symbol as a key': Object.assign([], { [Symbol('greater')]: 1 }),
    'hidden state in a named property of an array': Object.assign([], { id: new Secret() }),
    'hidden state in the result of toJSON': { toJSON: () => new Secret() },
    'a subclass of Uint8Array, which may have fields': new (class extends Uint8Array {})(1),
    'a cycle': circular,
  }),
)('an argument with %s has no key', (_name, where) => {
  expect(() => keyOf(1, { where })).toThrow('arguments[1].where')
})

test('instances with methods have other keys than plain data and than instances of other classes', () => {
  const urls = [new URL('a:1'), new URL('a:2')]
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

test('named, non-enumerable and inherited data properties are part of the key', () => {
  const strings = (parts: TemplateStringsArray) => parts
  const withId = (id: unknown) => [
    { id },
    Object.create({ id }),
    Object.assign(Object.create({ id }), { id: 0 }),
    Object.assign([], { id }),
    Object.defineProperty([], 'id', { value: id }),
    Object.defineProperty({}, 'id', { value: id }),
    Object.defineProperty({}, '__esModule', { value: id }),
    [Object.assign([], { id }), []],
    [[], Object.assign([], { id })],
  ]
  const arrays = [[], ['a'], strings`a`, strings`\x61`, /a/.exec('a'), /a/.exec('ab'), /(?<x>a)/d.exec('a')]
  const keys = () => [{}, ...arrays, ...[1, 2, null, undefined].flatMap(withId)].map((each) => keyOf(each))
  expect([...new Set(keys())]).toEqual(keys())
})

test('the key of an instance follows the data in its prototype', () => {
  class Query extends UserId {}
  const keys = [{}, { table: 'users' }, { table: 'orders' }].map((data) => {
    Object.assign(Query.prototype, data)
    return keyOf(new Query())
  })
  expect(new Set(keys).size).toBe(3)
})

test('plain data from any realm has the key that earlier releases give it', () => {
  const key = Buffer.from('929182a16101a162910290', 'hex').toString('base64url')
  const data = { b: [2], a: 1 }
  for (const each of [data, Object.assign(Object.create(null), data), runInNewContext('({ b: [2], a: 1 })')])
    expect(keyOf(each, undefined)).toBe(key)
})

const instanceOf = (members: string): unknown => runInNewContext(`new (class { id = 1\n${members} })`)

test('an instance with toJSON, or without methods, has the same data key as its plain data', () => {
  expect(dataOf({ at: new URL('a:1') })).toBe(keyOf({ at: 'a:1' }))
  const query = Object.assign(Object.create(Object.create(null)), { id: 1 })
  for (const each of [query, instanceOf(''), instanceOf('#id = 1; toJSON() { return { id: this.#id } }')])
    expect(dataOf(each)).toBe(keyOf({ id: 1 }))
})

test.each([
  'save(options) { return repository.save(this, options) }',
  'with(changes) { return Object.assign({}, this, changes) }',
  'load() { return __awaiter(this, void 0, void 0, function* () {}) }',
  'save() { return repositoryOf(this).save() }',
  'check() { const errors = validate(this); return errors.length }',
  'save() { const table = tableOf(this); return table.save(this) }',
  'size() { return Object.keys(this).length }',
  'format() { return "#,##0.##" }',
  '// See User.#validate.\n',
])('a class with the member %j has a key', (member) => {
  expect(dataOf(instanceOf(member))).toBe(dataOf(instanceOf(member)))
})

test.each([
  '__classPrivateFieldGet(this, _id, "f")',
  '_classPrivateFieldGet(_id, this)',
  '_class_private_field_get(this, _id)',
  '__privateGet(this, _id)',
  'r(this,t)',
  'const { id } = stateOf(this); return id',
  'const state = stateOf(this); return state.id',
  'internal(this).id = 1',
  'return internal(this).id',
  'return internal(this)?.id',
  'return internal(this)[name]',
])('a class that reaches its private state with %s has no key', (code) => {
  expect(() => keyOf(instanceOf(`run() { ${code} }`))).toThrow('may have private state')
})

test('arrays, dates and bytes differ from their subclasses', () => {
  class Path extends Array {}
  class Day extends Date {}
  const zoned = (zone: string) => Object.assign(new Day(0), { zone })
  const all = () => [
    [],
    new Path(),
    new Date(0),
    new Day(0),
    zoned('a'),
    zoned('b'),
    Buffer.of(1),
    Uint8Array.of(1),
  ]
  const keys = () => all().map((each) => keyOf(each))
  expect([...new Set(keys())]).toEqual(keys())
  expect(keyOfArguments([Buffer.of(1), runInNewContext('[new Date(0)]')]).classes).toBe('')
})

test.each(
  Object.entries({
    'a field': (tenant: string) => `new (class A { tenant = '${tenant}'; toJSON() { return 1 } })`,
    'a field of a plain object': (tenant: string) => `({ tenant: '${tenant}', toJSON: () => 1 })`,
    'an inherited field': (tenant: string) =>
      `Object.assign(Object.create({ tenant: '${tenant}' }), { toJSON: () => 1 })`,
    'a non-enumerable field': (tenant: string) =>
      `Object.defineProperty({ toJSON: () => 1 }, 'tenant', { value: '${tenant}' })`,
    'an object with its own toJSON': (tenant: string) =>
      `({ of: { toJSON: () => '${tenant}' }, toJSON: () => 1 })`,
  }),
)('%s that toJSON omits is part of the variant, but not of the data', (_name, sourceOf) => {
  const [north, south] = ['north', 'south'].map((tenant) => runInNewContext(sourceOf(tenant)))
  // One prototype for both, so that only the state differs.
  if (north.constructor.name === 'A') Object.setPrototypeOf(south, Object.getPrototypeOf(north))
  const [one, again, other] = [north, north, south].map((viewer) => keyOfArguments([{ viewer }]))
  expect(one).toEqual(again)
  expect([other?.data, other?.failure]).toEqual([one?.data, undefined])
  expect(other?.variant).not.toBe(one?.variant)
})

test.each([
  '#tenant = 1; tenant() { return this.#tenant }',
  'roles = new Set()',
  'self = this',
  'tenant = () => 1',
])('an instance whose toJSON hides %j has a key only for deletes', (member) => {
  const { data, failure } = keyOfArguments([instanceOf(`toJSON() { return 1 }\n${member}`)])
  expect([data, failure?.message]).toEqual([dataOf(1), expect.stringContaining('arguments[0]')])
})
