// The default log: lines on standard error.
//
// Invariant: a reader that has ended, or that reads no more, neither ends the application, nor blocks it, nor fills its memory.

import { printable, stackLines } from '../base/printable.js'

/** Bytes that may wait for the reader. Further lines are dropped. */
const waitingBytesMax = 64 * 1024

function ignore(): void {}

/** Escapes the line, because log messages quote keys and what clients have sent. */
export function writeError(line: string): void {
  const { stderr } = process
  if (stderr.writableLength > waitingBytesMax) return
  try {
    stderr.write(`${stackLines(line).map(printable).join('\n')}\n`, (error) => {
      // The stream emits this error next. Without a listener it would end the process.
      if (error && !stderr.listeners('error').includes(ignore)) stderr.once('error', ignore)
    })
  } catch {
    // A file on a full disk throws at once.
  }
}

/** RINGSPUN_LOG=decisions: the log tells every decision of every thread. */
export function areDecisionsLogged(): boolean {
  return process.env['RINGSPUN_LOG'] === 'decisions'
}
