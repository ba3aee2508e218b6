// COMMAND lists this server's commands for Redis clients and redis-cli, omitting those that are always
// refused. COMMAND DOCS is empty, because the documentation is in docs/reference/redis-protocol.md.

import { globMatches } from '../../base/glob.js'
import { error, map, type Reply } from '../resp/reply.js'
import { checkedPattern, keyRange, word } from './arguments.js'
import type { Arguments, Command, CommandTable, Session } from './command.js'
import { CommandError, refusalOf, syntaxError } from './errors.js'
import { family } from './family.js'

function describe(command: Command): Reply {
  const [first, last, step] = command.keys ?? [0, 0, 0]
  const flags = command.flags.map((text): Reply => ({ type: 'simple', text }))
  // The last four fields were added by Redis 7: categories, tips, key specifications and subcommands.
  return [command.name, command.arity, { type: 'set', items: flags }, first, last, step, [], [], [], []]
}

function find(commands: CommandTable, name: Buffer): Command | undefined {
  const command = name.length > 64 ? undefined : commands.get(name.toString('latin1').toLowerCase())
  return command?.flags.includes('refused') ? undefined : command
}

function information(session: Session, args: Arguments): Reply {
  if (args.length === 2) return supported(session).map(describe)
  return args.slice(2).map((name) => {
    const command = find(session.server.commands, name)
    return command === undefined ? null : describe(command)
  })
}

function supported(session: Session): Command[] {
  // The table holds each command under its lower-case and its upper-case name.
  return [...new Set(session.server.commands.values())].filter(({ flags }) => !flags.includes('refused'))
}

function list(session: Session, args: Arguments): Reply {
  const names = supported(session).map((command) => command.name)
  if (args.length === 2) return names
  if (args.length !== 5 || word(args[2]) !== 'FILTERBY') throw new CommandError(syntaxError)
  switch (word(args[3])) {
    case 'PATTERN':
      return names.filter((name) => globMatches(checkedPattern(args[4] as Buffer), Buffer.from(name)))
    case 'MODULE':
    case 'ACLCAT':
      return []
    default:
      throw new CommandError(syntaxError)
  }
}

/** COMMAND GETKEYS name argument ...: the arguments that are keys. */
function getKeys(session: Session, args: Arguments): Reply {
  const call = args.slice(2)
  const command = find(session.server.commands, call[0] as Buffer)
  if (command === undefined) return error('ERR Invalid command specified')
  if (refusalOf(command, call) !== undefined) {
    return error('ERR Invalid number of arguments specified for command')
  }
  const { keys, keyCountAt } = command
  if (keys === undefined && keyCountAt === undefined) return error('ERR The command has no key arguments')
  const [first, end, step] = keyRange(command, call)
  if (keyCountAt !== undefined && (end < first || String(call[keyCountAt]) !== String(end - keyCountAt)))
    return error('ERR Invalid arguments specified for command')
  return call.filter((_, at) => at >= first && at <= end && (at - first) % step === 0)
}

const subcommands = family(
  'command',
  {
    COUNT: { arity: 2, run: (session) => supported(session).length },
    INFO: { arity: -2, run: information },
    DOCS: { arity: -2, run: () => map([]) },
    LIST: { arity: -2, run: list },
    GETKEYS: { arity: -4, run: getKeys },
  },
  { flags: ['loading', 'stale'], order: 'free' },
)

export const catalogueCommands: readonly Command[] = [
  {
    ...subcommands,
    arity: -1,
    check: (args) => args.length > 1 && subcommands.check?.(args),
    run: (session, args) =>
      args.length === 1 ? supported(session).map(describe) : subcommands.run(session, args),
  },
]
