// Command-line arguments: `--name value`, `--name=value` and `--flag`, parsed by node:util. A mistake becomes a UsageError, and
// the process ends with exit code 64.

import { parseArgs } from 'node:util'
import { closest } from '../base/closest.js'

export interface Option {
  readonly name: string
  /** Placeholder for its value in the help; undefined for a flag. */
  readonly value?: string
  readonly help: string
  readonly default?: string
  /** It may be given several times: see `listOption`. */
  readonly isRepeatable?: boolean
}

export class UsageError extends Error {}

export type Arguments = Readonly<Record<string, string | boolean | readonly string[] | undefined>>

export function readArguments(args: readonly string[], options: readonly Option[]): Arguments {
  return parse(args, options, false).given
}

/** For a command with one word beside its options, such as a file. The word may stand before or behind them. */
export function readWithWord(
  args: readonly string[],
  options: readonly Option[],
): { readonly given: Arguments; readonly word: string | undefined } {
  const { given, words } = parse(args, options, true)
  const [word, second] = words
  if (second === undefined) return { given, word }
  throw new UsageError(`unexpected argument ${JSON.stringify(second)}`)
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

/** A message of parseArgs, in one sentence. */
function explain(message: string, options: readonly Option[]): string {
  const unknown = /Unknown option '(--?[^']+)'/.exec(message)?.[1]
  if (unknown === undefined) return message.split('. ')[0] ?? message
  const names = options.map(({ name }) => name)
  const near = closest(unknown.replace(/^--?/, ''), names)
  return `there is no option ${unknown}${near === undefined ? '' : `; did you mean --${near}?`}`
}

/** All values of a repeatable option. */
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

/** The options as aligned lines of a help page. */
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
