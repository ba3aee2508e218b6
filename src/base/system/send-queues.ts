// Reports how many bytes the kernel still has to deliver on a TCP connection. Linux completes a blocked write
// only once a third of the send buffer is free. That can be over a megabyte, so a slow reader would otherwise
// look like one that has stopped.
//
// Invariant: an instance reads each of the kernel's tables at most once.

import { readFileSync } from 'node:fs'
import type { Socket } from 'node:net'
import { attempt } from './attempt.js'

/** A row has the local and the remote address, the state and the send queue, all in hexadecimal. */
const row = /: \w+:(\w{4}) \w+:(\w{4}) \w\w (\w{8}):/g

export class SendQueues {
  private readonly tables = new Map<string, ReadonlyMap<string, number>>()

  /** Returns undefined for a Unix socket, and on systems other than Linux. */
  bytesOf({ localPort, remotePort, remoteFamily }: Socket): number | undefined {
    if (process.platform !== 'linux' || remotePort === undefined) return undefined
    const path = remoteFamily === 'IPv6' ? '/proc/net/tcp6' : '/proc/net/tcp'
    const table = this.tables.get(path) ?? readTable(path)
    this.tables.set(path, table)
    return table.get(`${localPort} ${remotePort}`)
  }
}

/** Connections from different hosts can have the same two ports, and then share one sum. */
function readTable(path: string): ReadonlyMap<string, number> {
  const table = new Map<string, number>()
  for (const match of (attempt(() => readFileSync(path, 'latin1')) ?? '').matchAll(row)) {
    const [localPort, remotePort, bytes = 0] = match.slice(1).map((digits) => Number.parseInt(digits, 16))
    const ports = `${localPort} ${remotePort}`
    table.set(ports, (table.get(ports) ?? 0) + bytes)
  }
  return table
}
