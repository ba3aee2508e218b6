// Parses the options in the URL of a target that the generator starts itself.
//
// Invariant: the option's type decides how a value is read, and never the look of the value. A value that
// does not fit stays a string, so that the option's own check refuses it.

import { optionError } from '../option-error.js'
import type { TargetOptions } from './connection.js'

type Value = string | number | boolean
type NumberName = {
  [Name in keyof TargetOptions]-?: number extends TargetOptions[Name] ? Name : never
}[keyof TargetOptions]

const asText = (text: string): Value => text
const asNumber = (text: string): Value => (/^-?\d+(\.\d+)?(e\d+)?$/.test(text) ? Number(text) : text)

/** All other options are numbers. */
const readers: Readonly<Record<Exclude<keyof TargetOptions, NumberName>, (text: string) => Value>> = {
  dir: asText,
  home: asText,
  hash: asText,
  store: asText,
  routing: asText,
  conflicts: asText,
  durability: asText,
  log: asText,
  shared: (text) => {
    if (text === 'true' || text === 'false') return text === 'true'
    throw optionError('target', `shared must be true or false in a target's URL, got ${JSON.stringify(text)}`)
  },
}

/** `example` is a valid URL with options. */
export function optionsInUrl(text: string, example: string): Record<string, Value> {
  const [scheme] = example.split('?') as [string]
  if (text !== scheme && !text.startsWith(`${scheme}?`))
    throw optionError('target', `the target ${JSON.stringify(text)} must be ${scheme} or ${example}`)
  const given = new URLSearchParams(text.slice(scheme.length))
  return Object.fromEntries(
    [...given].map(([name, value]) => {
      const read = Object.hasOwn(readers, name) ? readers[name as keyof typeof readers] : asNumber
      if (value === given.get(name)) return [name, read(value)]
      throw optionError('target', `the target ${JSON.stringify(text)} sets ${name} twice: remove one value`)
    }),
  )
}
