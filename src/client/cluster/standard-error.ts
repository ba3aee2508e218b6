// The default log, which writes lines to standard error.
//
// Invariant: a reader that has exited or stopped reading cannot crash the application, block it or exhaust
// its memory.

import { printable, stackLines } from '../../base/printable.js'

/** The maximum bytes buffered for the reader. Further lines are dropped. */
const waitingBytesMax = 64 * 1024

function ignore(): void {}

/** Writes a line, escaped because log messages quote keys and client input. */
export function writeError(line: string): void {
  const { stderr } = process
  if (stderr.writableLength > waitingBytesMax) return
  try {
    stderr.write(`${stackLines(line).map(printable).join('\n')}\n`, (error) => {
      // The stream is about to emit this error, which would terminate the process without a listener.
      if (error && !stderr.listeners('error').includes(ignore)) stderr.once('error', ignore)
    })
  } catch {
    // Writing to a file on a full disk throws synchronously.
  }
}

/** With RINGSPUN_LOG=decisions, every decision of every thread is logged. */
export function areDecisionsLogged(): boolean {
  return process.env['RINGSPUN_LOG'] === 'decisions'
}
