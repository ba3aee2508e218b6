// A workload of arbitrary Redis commands, drawn by weight from templates such as `3 HSET __key__ name
// __data__`. The placeholders are those of memtier_benchmark and redis-benchmark, and quoting follows
// redis-cli.
//
// Invariant: an argument that contains `__key__` starts with the run's prefix, so that cleanup finds it.

import { splitInline } from '../../../server/resp/parser.js'
import { discrete, popularityDraw, uniform } from '../draws.js'
import { optionError } from '../option-error.js'
import { type AnyWorkload, Command, type WorkloadSettings } from '../workload.js'
import { keyParameters, sizes, valueDraw } from './common.js'
import { keyNames } from './key-names.js'
import { parameterLines, readParameters } from './parameters.js'

const parameters = {
  ...keyParameters('uniform', 'distribution of __key__'),
  size: sizes('100', 'size of __data__ in bytes'),
}

export const commandsWorkload = {
  name: 'commands',
  about: 'the Redis commands given with --command',
  parameters: parameterLines(parameters),
}

export interface Template {
  /** The template without its weight. The command is in capitals, so it differs from every operation type. */
  readonly name: string
  readonly weight: number
  readonly words: readonly Uint8Array[]
}

const placeholder = /(__key__|__rand_int__)/
const changesConnection =
  /^([PS]?(UN)?SUBSCRIBE|MONITOR|P?SYNC|MULTI|EXEC|DISCARD|WATCH|SELECT|HELLO|AUTH|RESET|QUIT|CLIENT REPLY)( |$)/i

export function parseTemplate(text: string): Template {
  const refuse = (reason: string): never => {
    throw optionError('commands', `command ${JSON.stringify(text)}: ${reason}`)
  }
  const [, weight = '1', command = '', rest = ''] =
    /^(?:(\d{1,9}(?:\.\d+)?)\s+)?([a-z][\w.-]*)(\s.*)?$/is.exec(text.trim()) ??
    refuse('write it like "GET __key__", or with a weight like "9 GET __key__"')
  if (Number(weight) === 0) refuse('the weight must be above 0')
  const name = command.toUpperCase() + rest
  const words = splitInline(Buffer.from(name)) ?? refuse('its quotes are unbalanced')
  if (changesConnection.test(words.join(' ')))
    refuse('it would change the connection that all commands share')
  if (/^(FLUSHALL|FLUSHDB|SHUTDOWN)$/i.test(command)) refuse('a run never flushes or stops a server')
  for (const word of words.map(String).filter((each) => each !== '__data__')) {
    const [unknown] =
      /__[a-z][a-z_]*__/.exec(
        word
          .split(placeholder)
          .filter((_, at) => at % 2 === 0)
          .join(' '),
      ) ?? []
    if (unknown === '__data__') refuse('__data__ must be a whole argument')
    if (unknown !== undefined)
      refuse(`there is no placeholder ${unknown}: use __key__, __data__ or __rand_int__`)
  }
  return { name, weight: Number(weight), words }
}

export function makeCommands(run: WorkloadSettings, templates: readonly Template[]): AnyWorkload {
  const { random } = run
  const { keys, exponent, size } = readParameters(commandsWorkload.name, parameters, run.parameters)
  const nextValue = valueDraw(random, size)
  const nameOf = keyNames('key', run.keys)
  const drawKey = popularityDraw(keys, random, run.keys, exponent, run)
  const drawInteger = uniform(random, run.keys)
  /** All hash tags of one command are equal, so that its keys are in the same slot of a Redis Cluster. */
  let tag: string | undefined

  function expand(part: string, before: string): string {
    if (part === '__rand_int__') return String(drawInteger())
    if (part !== '__key__') return part
    const isInTag = before.lastIndexOf('{') > before.lastIndexOf('}')
    if (!isInTag) return nameOf(drawKey())
    tag ??= nameOf(drawKey())
    return tag
  }

  function compileWord(word: Buffer): () => string | Uint8Array {
    const text = word.toString()
    if (text === '__data__') return nextValue
    if (!placeholder.test(text)) return () => word
    const parts = text.split(placeholder).filter((part) => part !== '')
    return () => parts.reduce((all, part) => all + expand(part, all), '')
  }

  const commands = templates.map((template) => {
    const words = template.words.map((word) => Buffer.from(word))
    const keysAt = words.flatMap((word, at) => (word.includes('__key__') ? [at] : []))
    const compiled = words.map(compileWord)
    return () =>
      new Command(
        template.name,
        compiled.map((next) => next()),
        keysAt,
      )
  })
  const pick = discrete(
    random,
    templates.map(({ weight }) => weight),
  )
  return {
    draw() {
      tag = undefined
      return (commands[pick()] as () => Command)()
    },
  }
}
