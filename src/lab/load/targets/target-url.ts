// Parses the options in the URL of a target that the generator starts itself.

import { optionError } from '../option-error.js'

/** `example` is a valid URL with options. A value that consists of digits becomes a number. */
export function optionsInUrl(text: string, example: string): Record<string, string | number> {
  const [scheme] = example.split('?') as [string]
  if (text !== scheme && !text.startsWith(`${scheme}?`))
    throw optionError('target', `the target ${JSON.stringify(text)} must be ${scheme} or ${example}`)
  const given = new URLSearchParams(text.slice(scheme.length))
  return Object.fromEntries(
    [...given].map(([name, value]) => {
      if (value === given.get(name)) return [name, /^\d+$/.test(value) ? Number(value) : value]
      throw optionError('target', `the target ${JSON.stringify(text)} sets ${name} twice: remove one value`)
    }),
  )
}
