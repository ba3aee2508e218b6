// Finds the user at the other end of a local TCP connection, in the socket tables of Linux. Reading a table
// takes milliseconds, so it happens off the event loop, and one read serves all connections that wait for it.
//
// Invariant: a connection is looked up only in a table that was read after it was accepted, and by both of
// its addresses and ports. An earlier table could name the previous owner of a port.

import { readFile } from 'node:fs'
import { isIPv4, type Socket } from 'node:net'
import { endianness } from 'node:os'
import { promisify } from 'node:util'
import { type Family, readTableSync, socketsIn, tablePaths } from './socket-table.js'

type Ends = Pick<Socket, 'localAddress' | 'localPort' | 'remoteAddress' | 'remotePort'>

/** The kernel lists a table in pieces, and can skip a row if other sockets close in between. */
const attemptsMax = 3

/** Whether this system lists the socket that listens on this port. Linux does, but some emulations do not. */
export function listsSockets(port: number): boolean {
  const listener = new RegExp(`:${hexPort(port)} 0+:0000 0A `)
  const lists = (path: string) => listener.test(readTableSync(path))
  return process.platform === 'linux' && Object.values(tablePaths).some(lists)
}

export class SocketOwners {
  private readonly reads = new Map<Family, { current: Promise<unknown>; next: Promise<string> | undefined }>()

  constructor(
    private readonly readTable = (path: string): Promise<string> => promisify(readFile)(path, 'latin1'),
  ) {}

  /** Resolves with the user ID of the peer, or undefined if the peer is remote or has closed its socket. */
  async peerOf({ localAddress, localPort, remoteAddress, remotePort }: Ends): Promise<number | undefined> {
    if (!localAddress || !localPort || !remoteAddress || !remotePort) return undefined
    const [peer, own] = [bytesOf(remoteAddress), bytesOf(localAddress)]
    // An IPv4 connection can come from an IPv6 socket, as it does from Java.
    const families: readonly Family[] = peer.subarray(0, 12).equals(mappedPrefix) ? [4, 16] : [16]
    for (let tries = 0; tries < attemptsMax; tries++) {
      for (const family of families) {
        const ends = `: ${hexAddress(peer, family)}:${hexPort(remotePort)} ${hexAddress(own, family)}:${hexPort(localPort)} `
        const table = await this.freshTable(family)
        const at = table.indexOf(ends)
        if (at >= 0) return socketsIn(table.slice(at, table.indexOf('\n', at)))[0]?.user
      }
    }
    return undefined
  }

  /** Resolves with the result of a read that starts after this call. */
  private freshTable(family: Family): Promise<string> {
    const reads = this.reads.get(family) ?? { current: Promise.resolve(), next: undefined }
    this.reads.set(family, reads)
    reads.next ??= reads.current.then(() => {
      const table = this.readTable(tablePaths[family]).catch(() => '')
      reads.next = undefined
      reads.current = table.then(() => {})
      return table
    })
    return reads.next
  }
}

const mappedPrefix = Buffer.from('00000000000000000000ffff', 'hex')

/** Returns the 16 bytes of an address. An IPv4 address is mapped to IPv6. */
function bytesOf(address: string): Buffer {
  const [plain = ''] = address.split('%')
  // The URL parser rewrites a dotted quad as two groups.
  const canonical = new URL(`http://[${isIPv4(plain) ? `::ffff:${plain}` : plain}]`).hostname.slice(1, -1)
  const [head = '', tail = ''] = canonical.split('::').map((half) =>
    half
      .split(':')
      .map((group) => group.padStart(4, '0'))
      .join(''),
  )
  return Buffer.from(head.padEnd(32 - tail.length, '0') + tail, 'hex')
}

/** The kernel prints an address as 32-bit words in the machine's byte order. */
function hexAddress(address: Buffer, family: Family): string {
  const words = Buffer.from(address.subarray(-family))
  return (endianness() === 'LE' ? words.swap32() : words).toString('hex').toUpperCase()
}

function hexPort(port: number): string {
  return port.toString(16).toUpperCase().padStart(4, '0')
}
