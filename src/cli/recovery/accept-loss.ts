// `ringspun accept-loss`: repairs a closed directory as far as possible, and then lets the keys that are
// still missing read as absent.

import { logToStandardError } from '../../client/arguments/options.js'
import { acceptLosses } from '../../owner/operator/accept-losses.js'
import { closedDirectoryOptions } from '../connect/data-connection.js'
import { type Option, optionLines, readArguments, UsageError } from '../terminal/arguments.js'
import { print } from '../terminal/output.js'

const options: readonly Option[] = [
  { name: 'dir', value: 'DIR', help: 'the data directory, which no process may have open' },
  { name: 'home', value: 'URL', help: 'the home, if the directory has buckets with a home' },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun accept-loss --dir DIR

Use this if requests fail with data-lost, or if a directory does not open because every store is corrupt. It
recovers all that is readable, and accepts the loss of the rest. Lost keys then read as absent, and in the corrupt
ranges, older values and deleted keys may be back. Run \`ringspun check\` first, and consider restoring a backup.

Options:
${optionLines(options)}`

async function run(args: readonly string[]): Promise<number> {
  const { dir, home } = readArguments(args, options)
  if (typeof dir !== 'string')
    throw new UsageError('name the data directory, for example: accept-loss --dir ./data')
  const partitions = await acceptLosses({
    ...closedDirectoryOptions(dir),
    log: logToStandardError,
    ...(home !== undefined && { home: String(home) }),
  })
  print([
    partitions === 0
      ? `${dir} has no loss to accept`
      : `accepted the possible loss of keys in ${partitions} of the partitions of ${dir}`,
  ])
  return 0
}

export const acceptLoss = { run, help }
