// `ringspun stop`: shuts down the process that runs the nodes of a data directory. It needs no signals, so it
// also works on Windows.

import { statSync } from 'node:fs'
import { stopHolder } from '../../processes/reach-holder.js'
import { type Option, optionLines, readArguments, UsageError } from '../terminal/arguments.js'
import { print } from '../terminal/output.js'

const options: readonly Option[] = [
  { name: 'dir', value: 'DIR', help: 'the data directory' },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun stop --dir DIR

Gracefully shuts down the holder process or the server that has DIR open, and waits until it has released the
directory. Applications that are still attached start a new holder with their options, and the command prints
which options change and which do not. An application that opened DIR without \`shared\` is not stopped. The
command succeeds if nothing is running.

Options:
${optionLines(options)}`

async function stopProcess(args: readonly string[]): Promise<number> {
  const { dir } = readArguments(args, options)
  if (typeof dir !== 'string') throw new UsageError('name the data directory, for example: stop --dir ./data')
  if (statSync(dir, { throwIfNoEntry: false })?.isDirectory() !== true)
    throw new UsageError(`${dir} is not a directory`)
  const report: string[] = []
  const stopped = await stopHolder(dir, (lines) => report.push(...lines))
  print([stopped === undefined ? `no process has ${dir} open` : `stopped process ${stopped}`, ...report])
  return 0
}

export const stop = { run: stopProcess, help }
