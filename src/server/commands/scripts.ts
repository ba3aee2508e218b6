// SCRIPT and FUNCTION. There is no scripting engine, so clients can only list and flush an empty set of
// scripts. Subcommands that need an engine are refused.

import { error, ok, type Reply } from '../resp/reply.js'
import { word } from './arguments.js'
import type { Arguments, Command } from './command.js'
import { family, refusedSubcommands } from './family.js'

export const reason = 'needs a scripting engine, which this server does not have'
const notBusy = error('NOTBUSY No scripts in execution right now.')

/** SCRIPT FLUSH and FUNCTION FLUSH, with an optional SYNC or ASYNC. */
function flush(refusal: string): Command['run'] {
  return (_session, args) => {
    const isFine = args.length === 2 || (args.length === 3 && ['SYNC', 'ASYNC'].includes(word(args[2])))
    return isFine ? ok : error(refusal)
  }
}

const exists = (_session: unknown, args: Arguments): Reply => args.slice(2).map(() => 0)

export const scriptingCommands: readonly Command[] = [
  family(
    'script',
    {
      FLUSH: { arity: -2, run: flush('ERR SCRIPT FLUSH only support SYNC|ASYNC option') },
      EXISTS: { arity: -3, run: exists },
      KILL: { arity: 2, run: () => notBusy },
      ...refusedSubcommands('script', 'LOAD DEBUG', reason),
    },
    { flags: ['noscript'], order: 'free' },
  ),
  family(
    'function',
    {
      FLUSH: { arity: -2, run: flush('ERR FUNCTION FLUSH only supports SYNC|ASYNC option') },
      LIST: { arity: -2, run: () => [] },
      DELETE: { arity: 3, run: () => error('ERR Library not found') },
      KILL: { arity: 2, run: () => notBusy },
      ...refusedSubcommands('function', 'LOAD DUMP RESTORE STATS', reason),
    },
    { flags: ['noscript'], order: 'free' },
  ),
]
