// Parses command-line arguments (`--name value`, `--name=value` and `--flag`) with node:util. An invalid
// argument throws a UsageError, which makes the process exit with code 64.

import { parseArgs } from 'node:util'
import { closest } from '../../base/closest.js'

export interface Option {
  readonly name: string
  /** The placeholder for the option's value in the help text. Undefined for a flag. */
  readonly value?: string
  readonly help: string
  readonly default?: string
  /** Whether the option may be given several times. Read its values with `listOption`. */
  readonly isRepeatable?: boolean
}

export class UsageError extends Error {}

export type Arguments = Readonly<Record<string, string | boolean | readonly string[] | undefined>>

export function readArguments(args: readonly string[], options: readonly Option[]): Arguments {
  return parse(args, options, false).given
}

/** Parses the options and at most one positional argument, such as a file name, before or after them. */
export function readWithPositional(
  args: readonly string[],
  options: readonly Option[],
): { readonly given: Arguments; readonly word: string | undefined } {
  const { given, words } = parse(args, options, true)
  const [word, second] = words
  if (second === undefined) return { given, word }
  throw new UsageError(`unexpected argument ${JSON.stringify(second)}`)
}

const bucketOption: Option = { name: 'bucket', value: 'BUCKET', help: 'replaces the operand BUCKET' }

/**
 * Parses the arguments of a command that takes a bucket, as its first operand or as --bucket. `names` are the
 * further operands, with the optional ones in brackets. `leading` are operands that precede `args`.
 */
export function readWithBucket(
  args: readonly string[],
  options: readonly Option[],
  names: readonly string[] = [],
  leading: readonly string[] = [],
): { readonly given: Arguments; readonly bucket: string; readonly words: readonly string[] } {
  const { given, words: operands } = parse(args, [bucketOption, ...options], true)
  const all = [...(given['bucket'] === undefined ? [] : [String(given['bucket'])]), ...leading, ...operands]
  const missing = ['BUCKET', ...names].slice(all.length).filter((name) => !name.startsWith('['))
  if (missing.length > 0) throw new UsageError(`missing ${missing.join(' and ')}`)
  const [bucket = '', ...words] = all
  if (words.length <= names.length) return { given, bucket, words }
  throw new UsageError(`unexpected argument ${JSON.stringify(words[names.length])}`)
}

function parse(args: readonly string[], options: readonly Option[], allowPositionals: boolean) {
  const config = Object.fromEntries(
    options.map((option) => [
      option.name,
      {
        type: option.value === undefined ? 'boolean' : 'string',
        multiple: option.isRepeatable === true,
      } as const,
    ]),
  )
  try {
    const { values, positionals } = parseArgs({
      args: [...args],
      options: config,
      strict: true,
      allowPositionals,
    })
    return { given: values as Arguments, words: positionals }
  } catch (error) {
    throw new UsageError(explain((error as Error).message, options))
  }
}

/** Shortens an error message from parseArgs to one sentence, and suggests a fix for a misspelled option. */
function explain(message: string, options: readonly Option[]): string {
  const unknown = /Unknown option '(--?[^']+)'/.exec(message)?.[1]
  if (unknown === undefined) return message.split('. ')[0] ?? message
  const names = options.map(({ name }) => name)
  const near = closest(unknown.replace(/^--?/, ''), names)
  return `there is no option ${unknown}${near === undefined ? '' : `; did you mean --${near}?`}`
}

/** Returns all values of a repeatable option. */
export function listOption(args: Arguments, name: string): readonly string[] {
  const given = args[name]
  return Array.isArray(given) ? given : []
}

export function integerOption(args: Arguments, name: string, min: number, max: number): number | undefined {
  const text = args[name]
  if (text === undefined) return undefined
  const value = Number(text)
  if (typeof text !== 'string' || !/^\d+$/.test(text) || value < min || value > max) {
    throw new UsageError(`--${name} must be an integer from ${min} to ${max}, got ${String(text)}`)
  }
  return value
}

export function choiceOption<T extends string>(
  args: Arguments,
  name: string,
  choices: readonly T[],
): T | undefined {
  const text = args[name]
  if (text === undefined) return undefined
  if (!choices.includes(text as T))
    throw new UsageError(`--${name} must be one of ${choices.join(', ')}, got ${String(text)}`)
  return text as T
}

/** Formats the options as aligned lines of help text. */
export function optionLines(options: readonly Option[]): string {
  const heads = options.map(({ name, value }) => `  --${name}${value === undefined ? '' : ` ${value}`}`)
  const width = Math.max(...heads.map((head) => head.length)) + 2
  return options
    .map((option, i) => {
      const suffix = option.default === undefined ? '' : ` (default ${option.default})`
      return `${(heads[i] as string).padEnd(width)}${option.help}${suffix}`
    })
    .join('\n')
}
