// `ringspun top`: shows the dashboard's metrics in a terminal until the user presses q or Ctrl+C. If the
// output is not a terminal, it prints them once.
//
// Invariant: the terminal is restored when the command exits.

import { setTimeout as pause } from 'node:timers/promises'
import { RingspunError } from '../../base/errors.js'
import { printable } from '../../base/printable.js'
import type { Sample } from '../../monitor/source.js'
import { Pipe } from '../../redis-client/pipe.js'
import { ReplyError } from '../../redis-client/reply-reader.js'
import { parseReport, unexpectedReply } from '../connect/reply-shapes.js'
import { errorOf, type Server, sendCommand, serverOf, serverOptions } from '../connect/send-command.js'
import { optionLines, readArguments } from '../terminal/arguments.js'
import { fitTable, foldText } from '../terminal/fit.js'
import {
  drawFullScreen,
  enterFullScreen,
  leaveFullScreen,
  print,
  printJson,
  screenWidth,
} from '../terminal/output.js'
import { onStopSignal } from '../terminal/signals.js'

const help = `Usage: ringspun top [OPTIONS]

Shows the requests, buckets, caches and nodes of a running application or server, updated every second.
Press q or Ctrl+C to exit.

Options:
${optionLines(serverOptions)}

Examples:
  ringspun top --dir ./data`

type Metrics = Sample & { readonly title: string }

const sampleMs = 1_000
/** After this time without a reply, the screen says so instead of showing outdated figures. */
const silentMsMax = 5_000
/** The key codes of q, Ctrl+C and Escape. */
const exitKeys = [0x71, 0x03, 0x1b]
/** The columns that a narrow terminal leaves out, in this order. */
const optionalColumns = [
  'background work',
  'gets with siblings',
  'timed out',
  'mean load time',
  'loads per second',
  'failed loads',
  'other requests per second',
  'keys found',
  'replicas',
  'objects in memory',
  'replica writes per second',
  'writes per second',
  'gets per second',
  'calls per second',
]

async function showTop(args: readonly string[]): Promise<number> {
  const given = readArguments(args, serverOptions)
  const server = serverOf(given)
  // This reports a wrong address or password in the same words as every other command.
  await sendCommand(server, ['RS.NODES'])
  const pipe = await Pipe.open({ ...server, username: '', database: 0, connections: 1 })
  try {
    if (given['json'] !== true && process.stdout.isTTY) await follow(pipe, server)
    else {
      await read(pipe)
      await pause(sampleMs)
      const metrics = await read(pipe)
      if (given['json'] === true) printJson(metrics)
      else print(linesOf(metrics))
    }
  } finally {
    pipe.close()
  }
  return 0
}

async function read(pipe: Pipe): Promise<Metrics> {
  const reply = await pipe.send(['RS.FIGURES']).catch((error: Error) => {
    if (error instanceof ReplyError) throw errorOf(error.message)
    throw new RingspunError('server-unreachable', error.message, {}, error)
  })
  const metrics = parseReport('RS.FIGURES', reply)
  if (metrics === undefined) throw new RingspunError('server-unreachable', unexpectedReply)
  return metrics as Metrics
}

async function follow(pipe: Pipe, server: Server): Promise<void> {
  const { stdin } = process
  const ended = new AbortController()
  const end = () => ended.abort()
  const press = (keys: Buffer) => {
    if (keys.some((key) => exitKeys.includes(key))) end()
  }
  onStopSignal(end, () => {
    leaveFullScreen()
    process.exit(130)
  })
  if (stdin.isTTY) stdin.setRawMode(true).on('data', press)
  enterFullScreen()
  try {
    while (!ended.signal.aborted) {
      const problem = (text: string) => foldText(`${server.dir ?? server.host}: ${text}`, screenWidth())
      const silent = setTimeout(() => drawFullScreen(problem('the server is not responding')), silentMsMax)
      // An error does not end the loop, because the connection is reopened if the application restarts.
      const lines = await Promise.race([
        read(pipe).then(
          (metrics) => linesOf(metrics, screenWidth()),
          (error: Error) => problem(error.message),
        ),
        new Promise<string[]>((resolve) => {
          ended.signal.onabort = () => resolve([])
        }),
      ])
      clearTimeout(silent)
      drawFullScreen(lines)
      await pause(sampleMs, undefined, { signal: ended.signal }).catch(() => {})
    }
  } finally {
    leaveFullScreen()
    if (stdin.isTTY) stdin.setRawMode(false).off('data', press).pause()
  }
}

function linesOf({ title, notices, tiles, tables }: Metrics, width = Number.POSITIVE_INFINITY): string[] {
  const metrics = tiles.map(({ label, value }) => `${label}: ${value}`)
  const fold = (text: string) => foldText(printable(text), width)
  const fitted = tables.map(({ columns, rows }) => {
    const cells = rows.map((row) => row.cells.map(printable))
    return fitTable(columns, cells, width, optionalColumns)
  })
  const isNarrow = fitted.some(({ hidden }) => hidden.length > 0)
  return [
    ...[title, ...notices.map((text) => `! ${text}`), '', ...metrics].flatMap(fold),
    ...fitted.flatMap(({ lines }) => ['', ...lines]),
    ...(isNarrow ? fold('Widen the terminal to see more columns.') : []),
  ]
}

export const top = { run: showTop, help }
