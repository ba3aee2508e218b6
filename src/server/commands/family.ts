// Commands with subcommands, such as CLIENT LIST. As in Redis, an unknown subcommand or a wrong number of
// arguments is rejected as soon as the command is queued in a transaction (`check`).

import { error, type Reply, simple } from '../resp/reply.js'
import { word } from './arguments.js'
import type { Arguments, Command } from './command.js'
import { CommandError, notSupported, unknownSubcommand, wrongArity } from './errors.js'

export interface Subcommand {
  /** The number of arguments, including the command and subcommand names. A value of -n means at least n. */
  readonly arity: number
  readonly run: Command['run']
  /** The error reply, if this is a Redis subcommand that this server does not support. */
  readonly refusal?: string
}

export type Subcommands = Readonly<Record<string, Subcommand>>

/** Defines Redis subcommands that this server refuses, all for the same reason. */
export function refusedSubcommands(family: string, names: string, reason: string): Subcommands {
  const entries = names.split(' ').map((name): [string, Subcommand] => {
    const refusal = notSupported(`${family} ${name.toLowerCase()}`, reason)
    return [name, { arity: -2, run: () => error(refusal), refusal }]
  })
  return Object.fromEntries(entries)
}

/** Builds the reply to HELP, with one line per subcommand. */
function helpOf(name: string, subcommands: Subcommands): Reply {
  const names = Object.keys(subcommands).filter((each) => subcommands[each]?.refusal === undefined)
  const title = `${name.toUpperCase()} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:`
  return [title, ...names, 'HELP'].map(simple)
}

/** Defines a command with subcommands. `name` must be lowercase, and the subcommand names uppercase. */
export function family(
  name: string,
  own: Subcommands,
  rest: Omit<Command, 'name' | 'arity' | 'run' | 'check'>,
): Command {
  const subcommands: Subcommands = { ...own, HELP: { arity: 2, run: () => helpOf(name, own) } }
  const find = (args: Arguments): Subcommand => {
    const given = word(args[1])
    const subcommand = Object.hasOwn(subcommands, given) ? subcommands[given] : undefined
    if (subcommand === undefined) {
      throw new CommandError(unknownSubcommand(name.toUpperCase(), args[1] as Buffer))
    }
    const { arity, refusal } = subcommand
    if (refusal !== undefined) throw new CommandError(refusal)
    if (arity < 0 ? args.length < -arity : args.length !== arity) {
      throw new CommandError(wrongArity(`${name}|${given.toLowerCase()}`))
    }
    return subcommand
  }
  return {
    ...rest,
    name,
    arity: -2,
    check: (args) => void find(args),
    run: (session, args) => find(args).run(session, args),
  }
}
