// Lists the methods of the main entry point as `Type.method`. They are read from the API reference, which
// readme.test.ts keeps equal to the package's type declarations.

import { completeReference } from './api-page.js'

/** The types whose methods the application implements, and the error class. */
const notCalled = ['ByteStream', 'Home', 'HomeMessages', 'HomeWatch', 'Tier', 'RingspunError']

export function publicMethods(): string[] {
  const reference = completeReference()
  const main = reference.split(/^## /m).find((section) => section.startsWith('ringspun\n')) as string
  return main.split(/^### /m).flatMap((section) => {
    const type = section.slice(0, section.indexOf('\n'))
    const methods = section.matchAll(/^- `(\w+)(?:: )?[(<](?!\()/gm)
    return notCalled.includes(type) ? [] : Array.from(methods, ([, method]) => `${type}.${method}`)
  })
}
