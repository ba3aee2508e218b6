// CONFIG GET returns the settings that Redis clients ask for, expressed in Redis terms. Only keyspace
// notifications can be changed at run time. For every other setting, CONFIG SET accepts only the current
// value.

import { globMatches } from '../../base/glob.js'
import { databasesMax } from '../../client/arguments/keys.js'
import { error, map, ok, type Reply } from '../resp/reply.js'
import { checkedPattern } from './arguments.js'
import { type Arguments, type Command, type Session, trackedKeysMax } from './command.js'
import { CommandError, printable, wrongArity } from './errors.js'
import { family } from './family.js'
import { guaranteesOf } from './guarantees.js'

function settings(session: Session): readonly (readonly [string, string])[] {
  const { server } = session
  const { cluster } = server
  const { eviction, isLogged, fsync } = guaranteesOf(session)
  return [
    ['save', ''],
    ['appendonly', isLogged ? 'yes' : 'no'],
    ['appendfsync', fsync],
    ['maxmemory', String(cluster.options.memory * cluster.options.nodes)],
    ['maxmemory-policy', eviction],
    ['maxclients', String(server.settings.connectionsMax)],
    ['databases', String(databasesMax)],
    ['timeout', '0'],
    ['tcp-keepalive', String(server.settings.keepAliveMs / 1000)],
    ['bind', server.settings.host],
    ['port', String(server.settings.port)],
    ['proto-max-bulk-len', String(server.settings.valueBytesMax)],
    ['cluster-enabled', 'no'],
    ['notify-keyspace-events', server.notifications.flags],
    ['tracking-table-max-keys', String(trackedKeysMax)],
  ]
}

function get(session: Session, args: Arguments): Reply {
  const patterns = args
    .slice(2)
    .map((pattern) => Buffer.from(checkedPattern(pattern).toString('latin1', 0, 128).toLowerCase()))
  return map(
    settings(session).filter(([name]) => patterns.some((pattern) => globMatches(pattern, Buffer.from(name)))),
  )
}

const invalidNotifications =
  "ERR CONFIG SET failed (possibly related to argument 'notify-keyspace-events') - Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
const notifications = 'notify-keyspace-events'

async function set(session: Session, args: Arguments): Promise<Reply> {
  if (args.length % 2 !== 0) throw new CommandError(wrongArity('config|set'))
  const known = new Map(settings(session))
  for (let i = 2; i < args.length; i += 2) {
    const name = printable(args[i] as Buffer)
    const value = known.get(name.toLowerCase())
    if (value === undefined) {
      return error(`ERR Unknown option or number of arguments for CONFIG SET - '${name}'`)
    }
    const wanted = (args[i + 1] as Buffer).toString('latin1')
    if (name.toLowerCase() === notifications) {
      if (!(await session.server.notifications.set(wanted))) return error(invalidNotifications)
    } else if (value !== wanted) {
      return error(
        `ERR CONFIG SET failed (possibly related to argument '${name}') - can't set immutable config`,
      )
    }
  }
  return ok
}

function resetStatistics({ server: { statistics, commandStats } }: Session): Reply {
  commandStats.reset()
  for (const name of Object.keys(statistics) as (keyof typeof statistics)[]) statistics[name] = 0
  return ok
}

export const configCommands: readonly Command[] = [
  family(
    'config',
    {
      GET: { arity: -3, run: get },
      SET: { arity: -4, run: set },
      RESETSTAT: { arity: 2, run: resetStatistics },
      REWRITE: { arity: 2, run: () => error('ERR The server is running without a config file') },
    },
    { flags: ['admin', 'loading', 'stale'], order: 'free' },
  ),
]
