// Reports how many bytes the kernel still has to deliver on a TCP connection. Linux completes a blocked write
// only once a third of the send buffer is free. That can be over a megabyte, so a slow reader would otherwise
// look like one that has stopped. On loopback, the send queue itself shrinks only in steps of 64 KiB or more,
// so the receive queue of a local peer counts too.
//
// Invariant: an instance reads each of the kernel's tables at most once.

import type { Socket } from 'node:net'
import { readTableSync, socketsIn, tablePaths } from './socket-table.js'

/** The sizes of the queues, by local and remote port. */
type Table = ReadonlyMap<string, { readonly sending: number; readonly received: number }>

export class SendQueues {
  private readonly tables = new Map<string, Table>()

  /** Returns undefined for a Unix socket, and on systems other than Linux. */
  bytesOf({ localPort, remotePort, remoteFamily, remoteAddress = '' }: Socket): number | undefined {
    if (process.platform !== 'linux' || remotePort === undefined) return undefined
    const own = this.table(remoteFamily === 'IPv6').get(`${localPort} ${remotePort}`)
    // A server on `::` sees an IPv4 client at an address such as `::ffff:127.0.0.1`.
    const peer = this.table(!remoteAddress.includes('.')).get(`${remotePort} ${localPort}`)
    return own && own.sending + (peer?.received ?? 0)
  }

  private table(isIPv6: boolean): Table {
    const path = tablePaths[isIPv6 ? 16 : 4]
    const table = this.tables.get(path) ?? readTable(path)
    this.tables.set(path, table)
    return table
  }
}

/** Connections from different hosts can have the same two ports, and then share one sum. */
function readTable(path: string): Table {
  const table = new Map<string, { sending: number; received: number }>()
  for (const { ports, sending, received } of socketsIn(readTableSync(path))) {
    const sum = table.get(ports) ?? { sending: 0, received: 0 }
    table.set(ports, { sending: sum.sending + sending, received: sum.received + received })
  }
  return table
}
