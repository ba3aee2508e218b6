// The CRDT laws, on histories of several nodes whose replicas merge in any order. Replicas converge, every
// increment counts exactly once, an addition to a set wins over a concurrent removal, and a value stays small
// however many nodes write.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { memberItem } from '../../../dist/core/crdt/draft.js'
import { operation } from '../../../dist/core/crdt/operation.js'
import { fieldOf, namesOf, numberOfCounter } from '../../../dist/core/crdt/read.js'
import { noEvent, replacement } from '../../../dist/core/crdt/replacement.js'
import { compareItems, dataTypes, decodeTyped, encodeTyped } from '../../../dist/core/crdt/typed-value.js'
import { merge } from '../../../dist/core/versions/merge.js'
import { conflictsOf } from '../../../dist/core/versions/mode.js'
import type { Conflicts, StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { runs } from '../../support/runs.js'
import { adding, keyHash, parts, Replicas } from './replicas.js'

const nodes = 4
const node = fc.nat(nodes - 1)
const amount = fc.integer({ min: -9, max: 9 })
const id = fc.constantFrom('', '', 'a', 'b', 'c')
const member = fc.constantFrom('x', 'y', 'z')

type Step = { readonly at: number } & (
  | { readonly kind: 'add'; readonly amount: number; readonly id: string }
  | { readonly kind: 'member'; readonly member: string; readonly isRemoval: boolean }
  | { readonly kind: 'field'; readonly member: string; readonly amount: number }
  | { readonly kind: 'put'; readonly value: string | undefined }
  | { readonly kind: 'hear'; readonly which: number }
  | { readonly kind: 'replace'; readonly member: string }
  | { readonly kind: 'expire' }
)

const hear: fc.Arbitrary<Step> = fc.record({
  at: node,
  kind: fc.constant('hear' as const),
  which: fc.nat(99),
})
const add: fc.Arbitrary<Step> = fc.record({ at: node, kind: fc.constant('add' as const), amount, id })
const inSet: fc.Arbitrary<Step> = fc.record({
  at: node,
  kind: fc.constant('member' as const),
  member,
  isRemoval: fc.boolean(),
})
const field: fc.Arbitrary<Step> = fc.record({ at: node, kind: fc.constant('field' as const), member, amount })
const put: fc.Arbitrary<Step> = fc.record({
  at: node,
  kind: fc.constant('put' as const),
  value: fc.constantFrom('5', '0', undefined),
})
const replace: fc.Arbitrary<Step> = fc.record({ at: node, kind: fc.constant('replace' as const), member })
const setOf = (name: string) => replacement(dataTypes.set, [memberItem(name, '', noEvent)])
const expire: fc.Arbitrary<Step> = fc.record({ at: node, kind: fc.constant('expire' as const) })

function play(steps: readonly Step[], conflicts?: Conflicts): Replicas {
  const replicas = new Replicas(nodes, conflicts)
  for (const step of steps) take(replicas, step)
  return replicas
}

function take(replicas: Replicas, step: Step): void {
  const { at } = step
  if (step.kind === 'add') replicas.operate(at, adding(step.amount, step.id))
  else if (step.kind === 'put') replicas.put(at, step.value)
  else if (step.kind === 'replace') replicas.operate(at, setOf(step.member))
  else if (step.kind === 'member') {
    replicas.operate(at, operation(step.isRemoval ? 'delete-members' : 'add-members', parts(step.member)))
  } else if (step.kind === 'field') {
    replicas.operate(at, operation('add-to-field', parts(step.member), { amount: BigInt(step.amount) }))
  } else if (step.kind === 'hear') {
    const { sent } = replicas
    if (sent.length > 0) replicas.store(at, sent[step.which % sent.length] as StoredObject)
  } else if (replicas.copies[at]?.siblings[0]?.type !== undefined) {
    replicas.operate(at, 'expire', replicas.wall + 1_000_000)
  }
}

const steps = (...kinds: fc.Arbitrary<Step>[]) => fc.array(fc.oneof(...kinds, hear), { maxLength: 30 })
const bytesOf = (object: StoredObject | undefined) =>
  object === undefined ? '' : Buffer.from(encodeObject(object, keyHash)).toString('hex')

describe('replicas of a CRDT', () => {
  it('merge in any order and any number of times to the same bytes', () => {
    fc.assert(
      fc.property(steps(add, inSet, field, put, replace, expire), (all) => {
        const [a, b, c] = play(all).copies
        if (a === undefined || b === undefined || c === undefined) return
        const join = (x: StoredObject, y: StoredObject) => merge(x, y, 'last-write-wins')
        expect(bytesOf(join(a, b))).toBe(bytesOf(join(b, a)))
        expect(bytesOf(join(join(a, b), c))).toBe(bytesOf(join(a, join(b, c))))
        expect(join(a, a)).toBe(a)
        const both = join(a, b)
        expect(bytesOf(join(both, a))).toBe(bytesOf(both))
      }),
      { numRuns: runs(5_000) },
    )
  })

  it('converge after any sequence of puts, operations and deletes', () => {
    fc.assert(
      fc.property(steps(add, inSet, field, put, replace, expire), fc.boolean(), (all, hasSiblings) => {
        const replicas = play(all, hasSiblings ? 'siblings' : 'last-write-wins')
        replicas.settle()
        expect(new Set(replicas.copies.map(bytesOf)).size).toBe(1)
      }),
      { numRuns: runs(5_000) },
    )
  })
})

describe('after a change of the conflict mode', () => {
  const onNode = (local: StoredObject, incoming: StoredObject) =>
    merge(local, incoming, conflictsOf(incoming, local))

  it('the first operation leaves all replicas of a counter equal', () => {
    const replicas = new Replicas(2)
    replicas.put(0, '5')
    replicas.operate(0, adding(1))
    const before = replicas.copies[0] as StoredObject
    replicas.conflicts = 'siblings'
    const after = replicas.operate(0, adding(1))?.object as StoredObject
    expect(conflictsOf(replicas.copies[0] as StoredObject)).toBe('siblings')
    expect(bytesOf(onNode(before, after))).toBe(bytesOf(replicas.copies[0]))
  })

  it('copies to which an earlier release has given different clocks converge', () => {
    const plain = new Replicas(1).operate(0, adding(1))?.object as StoredObject
    const longer = { clock: [...plain.clock, { actor: 7, counter: 1, time: 0 }], siblings: plain.siblings }
    expect(bytesOf(onNode(longer, plain))).toBe(bytesOf(onNode(plain, longer)))
  })

  it('replicas converge after any sequence of puts, operations and deletes', () => {
    const phases = fc.array(steps(add, inSet, put, expire), { minLength: 2, maxLength: 3 })
    fc.assert(
      fc.property(phases, (all) => {
        const replicas = new Replicas(nodes)
        for (const [at, phase] of all.entries()) {
          replicas.conflicts = at % 2 === 0 ? 'last-write-wins' : 'siblings'
          for (const step of phase) take(replicas, step)
        }
        let copies = replicas.copies.filter((copy) => copy !== undefined)
        for (let round = 0; round < 3; round++) copies = copies.map((copy) => copies.reduce(onNode, copy))
        expect(new Set(copies.map(bytesOf)).size).toBeLessThan(2)
      }),
      { numRuns: runs(2_000) },
    )
  })
})

describe('a bucket that keeps siblings', () => {
  it('does not bring back a value that operations have replaced', () => {
    const replicas = new Replicas(2, 'siblings')
    replicas.put(1, '5')
    replicas.store(0, replicas.copies[1] as StoredObject)
    // The second node misses the increment, and receives only the put that follows it.
    replicas.operate(0, adding(1))
    replicas.put(0, '7')
    replicas.store(1, replicas.copies[0] as StoredObject)
    expect(replicas.copies[1]?.siblings.map(({ value }) => String(value))).toEqual(['7'])
  })
})

describe('a counter', () => {
  it('sums all increments, and counts those with the same ID once', () => {
    fc.assert(
      fc.property(steps(add), (all) => {
        const amounts = new Map<string, number>()
        const replicas = play(
          all.map((step) => {
            if (step.kind !== 'add' || step.id === '') return step
            // A retried increment has the same amount.
            const same = amounts.get(step.id) ?? step.amount
            amounts.set(step.id, same)
            return { ...step, amount: same }
          }),
        )
        const unnamed = all.reduce(
          (sum, step) => sum + (step.kind === 'add' && step.id === '' ? step.amount : 0),
          0,
        )
        const total = [...amounts.values()].reduce((sum, each) => sum + each, unnamed)
        const object = replicas.settle()
        const found =
          object === undefined ? 0 : Number(numberOfCounter(object.siblings[0]?.value as Uint8Array))
        expect(found).toBe(total)
      }),
      { numRuns: runs(5_000) },
    )
  })

  it('continues from a number that was put, even when all nodes increment concurrently', () => {
    const replicas = new Replicas(3)
    replicas.put(0, '1000')
    for (const at of [1, 2]) replicas.store(at, replicas.copies[0] as StoredObject)
    for (let time = 0; time < 50; time++) replicas.operate(time % 3, adding(-1))
    const object = replicas.settle()
    expect(numberOfCounter(object?.siblings[0]?.value as Uint8Array)).toBe(950n)
  })

  it('stays small with many increment IDs, and shrinks once they expire', () => {
    const replicas = new Replicas(3)
    for (let time = 0; time < 500; time++) {
      replicas.operate(time % 3, adding(1, `name ${time}`))
      if (time % 9 === 0) replicas.settle()
    }
    const settled = replicas.settle() as StoredObject
    expect(numberOfCounter(settled.siblings[0]?.value as Uint8Array)).toBe(500n)
    expect(settled.siblings[0]?.value.length).toBeLessThan(3 * 65 * 80)
    // Let the IDs expire.
    replicas.wall += 700_000
    for (const at of [0, 1, 2]) replicas.operate(at, adding(1))
    const later = replicas.settle() as StoredObject
    expect(numberOfCounter(later.siblings[0]?.value as Uint8Array)).toBe(503n)
    expect(later.siblings[0]?.value.length).toBeLessThan(150)
  })
})

describe('a set', () => {
  it('keeps an addition that a removal has not seen, and no removed member', () => {
    fc.assert(
      fc.property(steps(inSet), (all) => {
        const replicas = new Replicas(nodes)
        // The model: for each replica, the add events that it has seen, and those that it knows were removed.
        const seen = Array.from({ length: nodes }, () => new Set<string>())
        const removed = Array.from({ length: nodes }, () => new Set<string>())
        const sentSets: (readonly [Set<string>, Set<string>])[] = []
        let events = 0
        for (const step of all) {
          const before = replicas.sent.length
          const [own, gone] = [seen[step.at] as Set<string>, removed[step.at] as Set<string>]
          const live = (name: string) => [...own].filter((each) => each.startsWith(name) && !gone.has(each))
          if (step.kind === 'member') {
            if (step.isRemoval) for (const each of live(step.member)) gone.add(each)
            else if (live(step.member).length === 0) own.add(`${step.member}${++events}`)
          } else if (step.kind === 'hear' && before > 0) {
            const [others, dead] = sentSets[step.which % before] as readonly [Set<string>, Set<string>]
            for (const each of others) own.add(each)
            for (const each of dead) gone.add(each)
          }
          take(replicas, step)
          while (sentSets.length < replicas.sent.length) sentSets.push([new Set(own), new Set(gone)])
        }
        const dead = new Set(removed.flatMap((each) => [...each]))
        const left = seen.flatMap((each) => [...each]).filter((each) => !dead.has(each))
        const object = replicas.settle()
        const found = object === undefined ? [] : namesOf(object.siblings[0]?.value as Uint8Array)
        expect(found).toEqual([...new Set(left.map((each) => each[0] as string))].sort())
      }),
      { numRuns: runs(5_000) },
    )
  })
})

describe('a map', () => {
  it('keeps its items sorted and canonically encoded after any change', () => {
    const names = fc.uniqueArray(fc.string({ maxLength: 2 }), { minLength: 1, maxLength: 6 })
    const change = fc.tuple(fc.constantFrom('put-fields', 'delete-fields', 'add-members-to-field'), names)
    fc.assert(
      fc.property(fc.array(change, { maxLength: 12 }), (changes) => {
        const replicas = new Replicas(1)
        const expected = new Set<string>()
        for (const [action, texts] of changes) {
          const bytes = parts(...texts)
          if (action === 'put-fields') {
            replicas.operate(
              0,
              operation(
                action,
                bytes.flatMap((each) => [each, Buffer.from([0, 1])]),
              ),
            )
            for (const each of bytes) expected.add(each.toString('latin1'))
          } else if (action === 'delete-fields') {
            replicas.operate(0, operation(action, bytes))
            for (const each of bytes) expected.delete(each.toString('latin1'))
          } else replicas.operate(0, operation(action, [Buffer.from('~set'), ...bytes]))
          if (action === 'add-members-to-field') expected.add('~set')
        }
        const value = replicas.copies[0]?.siblings[0]?.value
        if (value === undefined) return
        expect(namesOf(value)).toEqual([...expected].sort())
        const decoded = decodeTyped(value)
        expect(decoded.items).toEqual([...decoded.items].sort(compareItems))
        expect(Buffer.compare(encodeTyped(decoded), value)).toBe(0)
      }),
      { numRuns: runs(3_000) },
    )
  })

  it('keeps writes to different fields, the later of two writes to one field, and all increments', () => {
    const replicas = new Replicas(3)
    const put = (at: number, name: string, value: string) =>
      replicas.operate(at, operation('put-fields', [...parts(name), Buffer.from(`\0${value}`)]))
    put(0, 'city', 'Oslo')
    put(1, 'city', 'Rome')
    put(2, 'age', '33')
    for (const at of [0, 1, 2])
      replicas.operate(at, operation('add-to-field', parts('visits'), { amount: 2n }))
    const value = replicas.settle()?.siblings[0]?.value as Uint8Array
    expect(namesOf(value)).toEqual(['age', 'city', 'visits'])
    expect(fieldOf(value, 'city')).toMatchObject({ type: 'value', bytes: Buffer.from('Rome') })
    expect(fieldOf(value, 'visits')).toEqual({ type: 'number', number: 6n })
    expect(fieldOf(value, 'nothing')).toBeUndefined()
    replicas.operate(0, operation('delete-fields', parts('age', 'city', 'visits')))
    expect(replicas.settle()?.siblings[0]).toMatchObject({ deleted: true })
  })

  it('increments a field that holds a numeric string, and refuses other strings', () => {
    const replicas = new Replicas(1)
    const field = (text: string) => operation('put-fields', [...parts('n'), Buffer.from(`\0${text}`)])
    const one = operation('add-to-field', parts('n'), { amount: 1n })
    replicas.operate(0, field('41'))
    replicas.operate(0, one)
    const value = replicas.copies[0]?.siblings[0]?.value as Uint8Array
    expect(fieldOf(value, 'n')).toEqual({ type: 'number', number: 42n })
    replicas.operate(0, field('many'))
    expect(replicas.operate(0, one)).toBeUndefined()
  })
})

describe('a replacement', () => {
  it.each(['last-write-wins', 'siblings'] as const)(
    'survives the late arrival of any earlier write (%s)',
    (mode) => {
      fc.assert(
        fc.property(steps(add, inSet, field, put, replace, expire), node, (earlier, at) => {
          const replicas = play(earlier, mode)
          fc.pre(replicas.operate(at, setOf('new')) !== undefined)
          for (const late of [...replicas.sent]) replicas.store(at, late)
          expect(replicas.settle()?.siblings.map(({ value }) => namesOf(value))).toEqual([['new']])
        }),
        { numRuns: runs(2_000) },
      )
    },
  )
})
