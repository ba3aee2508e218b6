// `checkMerge` finds the law that a user's merge function breaks, and shows the values that break it.

import { describe, expect, it } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { checkMerge, type Merge, mergeAll } from '../../../dist/core/versions/merge-function.js'

function broken<T>(merge: Merge<T>, samples: readonly T[]): RingspunError {
  try {
    checkMerge(merge, samples)
  } catch (error) {
    if (error instanceof RingspunError) return error
    throw error
  }
  throw new Error('nothing was found')
}

describe('checkMerge accepts', () => {
  it('the union of two carts, as in the paper', () => {
    const union = (a: string[], b: string[]) => [...new Set([...a, ...b])].sort()
    expect(() => checkMerge(union, [[], ['milk'], ['bread', 'milk'], ['eggs']])).not.toThrow()
  })

  it('the larger number, and the later of two records', () => {
    expect(() => checkMerge(Math.max, [3, 1, 2, 0, -5])).not.toThrow()
    const later = (a: { at: number }, b: { at: number }) => (a.at >= b.at ? a : b)
    expect(() => checkMerge(later, [{ at: 1 }, { at: 2 }, { at: 3 }])).not.toThrow()
  })

  it('an unordered union, if it is given a matching equality function', () => {
    const union = (a: string[], b: string[]) => [...new Set([...a, ...b])]
    const equal = (a: string[], b: string[]) => a.length === b.length && a.every((each) => b.includes(each))
    expect(() => checkMerge(union, [['x'], ['y']], { equal })).not.toThrow()
    expect(broken(union, [['x'], ['y']]).details['law']).toBe('commutative')
  })

  it('any function when there are no samples', () => {
    expect(() => checkMerge(Math.max, [])).not.toThrow()
  })
})

describe('checkMerge with a bad merge function', () => {
  it.each<[string, Merge<number>, readonly number[], string]>([
    ['a function that returns its left argument', (a) => a, [1, 2], 'commutative'],
    ['the sum', (a, b) => a + b, [1], 'idempotent'],
    ['the mean', (a, b) => (a + b) / 2, [0, 4, 8], 'associative'],
    ['rock, paper, scissors', (a, b) => (a === b ? a : [1, 2, 0][a] === b ? a : b), [0, 1, 2], 'associative'],
  ])('names the broken law for %s', (_name, merge, samples, law) => {
    const error = broken(merge, samples)
    expect(error.code).toBe('merge-invalid')
    expect(error.details['law']).toBe(law)
    expect(error.message).toContain(`not ${law}`)
  })

  it('shows the samples in its error', () => {
    expect(broken((a: string[]) => a, [['milk'], ['bread']]).message).toContain('["milk"], ["bread"]')
  })

  it('also shows samples that cannot be serialized as JSON', () => {
    expect(broken((a: bigint) => a, [1n, 2n]).message).toContain('on 1, 2')
    const loop: { self?: unknown; name: string } = { name: 'loop' }
    loop.self = loop
    expect(broken((a: typeof loop) => a, [loop, { name: 'other' }]).code).toBe('merge-invalid')
  })

  it('propagates an exception from the function', () => {
    const failing = () => {
      throw new TypeError('mine')
    }
    expect(() => checkMerge(failing, [1])).toThrow(TypeError)
  })

  it.each<[string, Merge<number[]>, string]>([
    ['returns nothing', (() => {}) as never, 'returned undefined'],
    ['returns a promise', (async (a: number[]) => a) as never, 'returned a promise'],
    [
      'modifies its arguments',
      (a, b) => [...new Set(a.splice(0).concat(b))].sort(),
      'modifies its arguments',
    ],
  ])('reports that the function %s', (_name, merge, reason) => {
    expect(broken(merge, [[1], [2]]).message).toContain(reason)
  })

  it('truncates long samples', () => {
    expect(broken((a: string) => a, ['x'.repeat(1e5), 'y']).message.length).toBeLessThan(500)
  })
})

describe('mergeAll', () => {
  it('merges two siblings at a time, without the extra arguments of Array.reduce', () => {
    expect(mergeAll(Math.max, [5, 7, 6], 'a')).toBe(7)
  })

  it.each<[string, Merge<number>, string]>([
    ['throws', () => JSON.parse('mine') as number, 'of bucket a threw: SyntaxError'],
    ['returns nothing', (() => {}) as never, 'of bucket a returned undefined'],
  ])('fails with merge-invalid if the function %s', (_name, merge, reason) => {
    const act = () => mergeAll(merge, [1, 2], 'a')
    expect(act).toThrow(
      expect.objectContaining({ code: 'merge-invalid', message: expect.stringContaining(reason) }),
    )
  })
})
