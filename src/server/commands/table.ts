// The table of all commands, indexed by their lower-case and upper-case names. `findCommand` also accepts
// mixed case, at the cost of a second lookup.

import { adminCommands } from './admin.js'
import { clientCommands } from './client.js'
import type { Command, CommandTable } from './command.js'
import { configCommands } from './config.js'
import { authCommands, connectionCommands } from './connection.js'
import { counterCommands } from './counters.js'
import { hashCommands } from './hashes.js'
import { infoCommands } from './info.js'
import { inspectCommands } from './inspect.js'
import { catalogueCommands } from './introspection.js'
import { expiryCommands, keyspaceCommands, objectCommands } from './keyspace.js'
import { pubsubCommands } from './pubsub.js'
import { refusedCommands } from './refused.js'
import { ringspunCommands } from './ringspun.js'
import { scriptingCommands } from './scripts.js'
import { setCommands } from './sets.js'
import { stringCommands } from './strings.js'
import { transactionCommands } from './transaction.js'

const families: readonly (readonly Command[])[] = [
  authCommands,
  connectionCommands,
  clientCommands,
  catalogueCommands,
  infoCommands,
  configCommands,
  stringCommands,
  counterCommands,
  hashCommands,
  setCommands,
  expiryCommands,
  keyspaceCommands,
  objectCommands,
  pubsubCommands,
  transactionCommands,
  scriptingCommands,
  ringspunCommands,
  adminCommands,
  inspectCommands,
  refusedCommands,
]

export function commandTable(): CommandTable {
  return tableOf(families)
}

/** Returns the commands for operators, who inspect and administer a cluster but are not data clients. */
export function operatorTable(): CommandTable {
  const bucketCommand = ringspunCommands.filter(({ name }) => name === 'rs.bucket')
  return tableOf([connectionCommands, adminCommands, inspectCommands, bucketCommand])
}

function tableOf(chosen: typeof families): CommandTable {
  const table = new Map<string, Command>()
  for (const command of chosen.flat()) {
    if (table.has(command.name)) throw new Error(`two commands are named ${command.name}`)
    table.set(command.name, command)
    table.set(command.name.toUpperCase(), command)
  }
  return table
}

/** The maximum length of a command name. */
const nameBytesMax = 64

export function findCommand(table: CommandTable, name: string): Command | undefined {
  return table.get(name) ?? (name.length > nameBytesMax ? undefined : table.get(name.toLowerCase()))
}
