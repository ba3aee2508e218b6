// Tests that processes derive the same memoized keys from the value classes of real packages.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'

const program = fileURLToPath(new URL('./value-classes.mjs', import.meta.url))
const keysIn = async (seed: string): Promise<Record<string, string[]>> =>
  JSON.parse((await promisify(execFile)(process.execPath, [program, seed])).stdout)
const [first, second] = await Promise.all([keysIn('1'), keysIn('2')])

const unshared = ['Versioned', 'Ticket']

test.each(Object.keys(first).filter((name) => !unshared.includes(name)))(
  'two processes share the keys for instances of %s, which depend on the value',
  (name) => {
    const [one, same, other] = first[name] as string[]
    expect(same).toBe(one)
    expect(other).not.toBe(one)
    expect(second[name]).toEqual(first[name])
  },
)

test.each(unshared)('two processes share no key if a static field of %s differs', (name) => {
  const [one, same] = first[name] as string[]
  expect(same).toBe(one)
  expect(second[name]?.[0]).not.toBe(one)
})
