// Reads the tables in which Linux lists its TCP sockets.

import { readFileSync } from 'node:fs'
import { attempt } from './attempt.js'

/** By the length of an address in bytes. */
export const tablePaths = { 4: '/proc/net/tcp', 16: '/proc/net/tcp6' } as const
export type Family = keyof typeof tablePaths

/** Both addresses, the state, both queues, two fields about timers, the user, a timeout and the inode. */
const row = /: \w+:(\w{4}) \w+:(\w{4}) \w\w (\w{8}):(\w{8}) \S+ \S+ +(\d+) +\S+ +(\d+)/g

/** Returns '' if the system has no such table. */
export function readTableSync(path: string): string {
  return attempt(() => readFileSync(path, 'latin1')) ?? ''
}

export function socketsIn(table: string) {
  const hex = (digits = '') => Number.parseInt(digits, 16)
  return Array.from(table.matchAll(row), ([, localPort, remotePort, sending, received, user, inode]) => ({
    ports: `${hex(localPort)} ${hex(remotePort)}`,
    sending: hex(sending),
    received: hex(received),
    // Linux lists a closed socket with user 0 and inode 0. That does not mean that root opened it.
    user: user === '0' && inode === '0' ? undefined : Number(user),
  }))
}
