// Connects to a server of the Redis protocol: by TCP, by TLS, or by the data directory that it has open. It is for clients: the command line
// and the load generator.

import { connect, isIP, type Socket } from 'node:net'
import { connect as connectByTls } from 'node:tls'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'

/** Texts in PEM form. Plain data, so that other threads can have it. */
export interface ClientTls {
  /** The authority that has signed the server's certificate. Default: those that Node.js knows. */
  readonly ca?: string | undefined
  /** The certificate of the client and its key, for a server that demands one. */
  readonly cert?: string | undefined
  readonly key?: string | undefined
}

export interface Destination {
  readonly host: string
  readonly port: number
  /** Undefined: without TLS. */
  readonly tls?: ClientTls | undefined
  /** In place of the address: the data directory that the other process has open. It takes the commands of operators there. */
  readonly dir?: string | undefined
}

/** Of a destination, for a message. */
export function placeOf({ host, port, dir }: Destination): string {
  return dir ?? `${host}:${port}`
}

const connectMsMax: Millis = 5_000

/** Resolves when the server has also proved its name. Listen for data at once, and then call `resume`. */
export async function dial(destination: Destination): Promise<Socket> {
  if (destination.dir !== undefined) {
    // Most connections do without it.
    const { connectToOperator } = await import('../processes/reach-holder.js')
    return connectToOperator(destination.dir)
  }
  return new Promise((resolve, reject) => {
    const socket = open(destination, () => {
      clearTimeout(timer)
      resolve(socket)
    })
    const timer = setTimeout(() => socket.destroy(new Error('the server did not respond')), connectMsMax)
    socket.once('error', (error) => {
      clearTimeout(timer)
      reject(error)
    })
  })
}

function open({ host, port, tls }: Destination, connected: () => void): Socket {
  if (tls === undefined) return connect({ host, port, noDelay: true }, connected)
  // TLS has names of servers, not addresses. The certificate is compared with the host in either case.
  const servername = isIP(host) === 0 ? host : ''
  try {
    const socket = connectByTls({ host, port, servername, ...tls }, connected)
    return socket.setNoDelay(true)
  } catch (error) {
    const reason = `the files for TLS cannot be used: ${(error as Error).message}`
    throw new RingspunError('option-invalid', reason, {}, error)
  }
}

const unknownAuthority = /^(UNABLE_TO_|DEPTH_ZERO_|SELF_SIGNED_)/

/** Why the connection has failed, for a message. */
export function failureOf({ code, message }: NodeJS.ErrnoException): string {
  if (!unknownAuthority.test(code ?? '')) return message
  return `${message}: name the CA that signed the server's certificate`
}
