// The file DIR/processes/exits, from which a holder learns that its predecessor was killed or has crashed.
// Nothing is fsynced, so a power failure may go uncounted.
//
// Invariant: only the process that has locked the directory writes the file.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../base/system/attempt.js'

export interface Exits {
  /** How many holders have exited without starting a graceful shutdown. */
  readonly crashes: number
  /** The ID of the previous holder process, if it was one of them. */
  readonly crashed: number | undefined
}

/** Records that this process is the holder. */
export function recordStart(folder: string): Exits {
  const { running, crashes } = Object(attempt(() => JSON.parse(readFileSync(join(folder, 'exits'), 'utf8'))))
  const crashed = Number.isSafeInteger(running) ? (running as number) : undefined
  const earlier = Number.isSafeInteger(crashes) ? (crashes as number) : 0
  const exits = { crashes: crashed === undefined ? earlier : earlier + 1, crashed }
  write(folder, { running: process.pid, crashes: exits.crashes })
  return exits
}

export function recordShutdown(folder: string, { crashes }: Exits): void {
  write(folder, { crashes })
}

function write(folder: string, record: { readonly running?: number; readonly crashes: number }): void {
  // A holder must also start and stop on a full disk.
  attempt(() => writeFileSync(join(folder, 'exits'), JSON.stringify(record), { mode: 0o600 }))
}
