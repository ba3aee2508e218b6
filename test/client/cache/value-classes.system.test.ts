// Tests that processes derive the same memoized keys from the value classes of real packages.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const program = fileURLToPath(new URL('./value-classes.mjs', import.meta.url))
const keysIn = async (seed: string): Promise<Record<string, string[]>> =>
  JSON.parse((await promisify(execFile)(process.execPath, [program, seed])).stdout)
const [first, second] = await Promise.all([keysIn('1'), keysIn('2')])

test.each(Object.keys(first).filter((name) => name !== 'Versioned'))(
  'two processes share the keys for instances of %s, which depend on the value',
  (name) => {
    const [one, same, other] = first[name] as string[]
    expect(same).toBe(one)
    expect(other).not.toBe(one)
    expect(second[name]).toEqual(first[name])
  },
)

test('two processes share no key for classes that differ only in a static constant', () => {
  expect(second.Versioned?.[0]).not.toBe(first.Versioned?.[0])
})
