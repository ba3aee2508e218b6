// Connects to a Redis protocol server via TCP, TLS, a Unix socket, or the data directory that the server has
// open. It is used by the command line and the load generator.

import { connect, isIP, type Socket } from 'node:net'
import { checkServerIdentity, connect as connectByTls, type PeerCertificate } from 'node:tls'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'

/** TLS settings as PEM strings. They are plain data, so that they can be passed to other threads. */
export interface ClientTls {
  /** The CA that signed the server's certificate. By default, Node.js uses its built-in CAs. */
  readonly ca?: string | undefined
  /** The client's certificate and key, for a server that requires one. */
  readonly cert?: string | undefined
  readonly key?: string | undefined
  /** A name for which the server's certificate may be issued instead of the host. */
  readonly servername?: string | undefined
}

export interface Destination {
  readonly host: string
  readonly port: number
  /** An alternative to the host and port: the path of a Unix socket. */
  readonly path?: string | undefined
  /** Undefined for an unencrypted connection. */
  readonly tls?: ClientTls | undefined
  /**
   * An alternative to the address: the data directory that the other process has open, where it accepts
   * operator commands.
   */
  readonly dir?: string | undefined
}

/** Describes a destination for use in a message. */
export function describeDestination({ host, port, dir }: Destination): string {
  return dir ?? `${host}:${port}`
}

const connectMsMax: Millis = 5_000

/**
 * Resolves once connected, and with TLS once the server's identity is verified. Add a data listener
 * immediately, and then call `resume`.
 */
export async function dial(destination: Destination): Promise<Socket> {
  if (destination.dir !== undefined) {
    // Imported lazily, because most connections do not need it.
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

function open({ host, port, path, tls }: Destination, connected: () => void): Socket {
  if (path !== undefined) return connect({ path }, connected)
  if (tls === undefined) return connect({ host, port, noDelay: true }, connected)
  // SNI allows only host names, not addresses. The certificate is checked in either case.
  const name = tls.servername ?? host
  const servername = isIP(name) === 0 ? name : ''
  const findMismatch = (_: string, certificate: PeerCertificate) =>
    checkServerIdentity(host, certificate) && checkServerIdentity(name, certificate)
  try {
    const socket = connectByTls(
      { host, port, ...tls, servername, checkServerIdentity: findMismatch },
      connected,
    )
    return socket.setNoDelay(true)
  } catch (error) {
    const reason = `cannot use the TLS files: ${(error as Error).message}`
    throw new RingspunError('option-invalid', reason, {}, error)
  }
}

const unknownAuthority = /^(UNABLE_TO_|DEPTH_ZERO_|SELF_SIGNED_)/

/** Describes why the connection failed, for use in a message. */
export function failureOf({ code, message }: NodeJS.ErrnoException): string {
  if (!unknownAuthority.test(code ?? '')) return message
  return `${message}: name the CA that signed the server's certificate`
}
