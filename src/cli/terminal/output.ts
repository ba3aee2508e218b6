// Everything that the command line prints for people goes through this file.
//
// Invariant: each line is escaped by `printable`, so user data can neither control the terminal nor add a
// line of its own.

import { syncBuiltinESMExports } from 'node:module'
import { printable } from '../../base/printable.js'

const clearLine = '\r\x1b[K'

function textOf(lines: readonly string[]): string {
  return `${lines.map(printable).join('\n')}\n`
}

let reserved: NodeJS.WriteStream | undefined

/** Keeps standard output for `print`. Other code, including threads that start later, gets standard error. */
export function reserveOutput(): void {
  reserved ??= process.stdout
  Object.defineProperty(process, 'stdout', { value: process.stderr })
  syncBuiltinESMExports()
}

/** Prints to standard output. */
export function print(lines: readonly string[]): void {
  const output = reserved ?? process.stdout
  output.write(textOf(lines))
}

/** Prints to standard error. */
export function printError(lines: readonly string[]): void {
  process.stderr.write(textOf(lines))
}

export function printJson(value: unknown): void {
  print(JSON.stringify(value, null, 2).split('\n'))
}

/** Calls `next` once everything printed so far has been written to standard output. */
export function afterOutput(next: () => void): void {
  const output = reserved ?? process.stdout
  output.write('', next)
}

/** Whether standard error is a terminal, where `showProgress` can redraw a line. */
export function canShowProgress(): boolean {
  return process.stderr.isTTY === true
}

/** Replaces the progress line. It does nothing when standard error is not a terminal. */
export function showProgress(text: string): void {
  const width = (process.stderr.columns || 80) - 1
  if (canShowProgress()) process.stderr.write(`${clearLine}${printable(text).slice(0, width)}`)
}

export function clearProgress(): void {
  showProgress('')
}

/** Switches to the terminal's alternate screen and hides the cursor. */
export function enterFullScreen(): void {
  process.stdout.write('\x1b[?1049h\x1b[?25l')
}

export function leaveFullScreen(): void {
  process.stdout.write('\x1b[?25h\x1b[?1049l')
}

/** A terminal that does not know its size reports 0 columns. */
export function screenWidth(): number {
  return process.stdout.columns || 80
}

/** Redraws the alternate screen with as much of the lines as fits. */
export function drawFullScreen(lines: readonly string[]): void {
  // Each line is cleared before it is written, because clearing after a full line erases its last character.
  const shown = lines
    .slice(0, (process.stdout.rows || 24) - 1)
    .map((line) => `\x1b[K${printable(line).slice(0, screenWidth())}\n`)
  process.stdout.write(`\x1b[H${shown.join('')}\x1b[J`)
}
