// Checks that the life-cycle matrix has a row for every public method. The methods are read from the API
// reference, which test/docs/readme.test.ts keeps equal to the package's type declarations.

import { expect, test } from 'vitest'
import { completeReference } from '../docs/api-page.js'
import { rows } from './rows/all.mjs'

/** The types whose methods the application implements, and the error class. */
const notCalled = ['ByteStream', 'Home', 'HomeMessages', 'HomeWatch', 'Tier', 'RingspunError']

function publicMethods(): string[] {
  const reference = completeReference()
  const main = reference.split(/^## /m).find((section) => section.startsWith('ringspun\n')) as string
  return main.split(/^### /m).flatMap((section) => {
    const type = section.slice(0, section.indexOf('\n'))
    const methods = section.matchAll(/^- `(\w+)(?:: )?[(<](?!\()/gm)
    return notCalled.includes(type) ? [] : Array.from(methods, ([, method]) => `${type}.${method}`)
  })
}

test('every public method has a row in the life-cycle matrix, and no row names a missing method', () => {
  const covered = Object.values(rows).flatMap(({ covers = [] }) => covers)
  expect(new Set(covered)).toEqual(new Set(publicMethods()))
})
