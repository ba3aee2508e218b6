// Decides whom `ringspun serve` lets in. An endpoint that authenticates nobody is private: it listens only on
// loopback, and accepts only the server's own user and root.
//
// Invariant: only an option makes such an endpoint public, and the refusal comes before anything listens.

import { lookup } from 'node:dns/promises'
import { BlockList } from 'node:net'
import { type Arguments, type Option, UsageError } from '../terminal/arguments.js'
import type { Access } from './access.js'

export const protectionOptions: readonly Option[] = [
  { name: 'unprotected', help: 'without a password, accept every client that can connect, on any address' },
  { name: 'http-unprotected', help: 'the same for only the dashboard and /metrics' },
]

/** Which endpoints are private. */
export interface Protection {
  readonly isPortPrivate: boolean
  readonly isSocketPrivate: boolean
  readonly isHttpPrivate: boolean
}

export function authenticates({ passwords, tls }: Access): boolean {
  return passwords !== undefined || tls?.needsClientCertificates === true
}

export function readProtection(given: Arguments, access: Access): Protection {
  const isProtected = given['unprotected'] !== true
  const isHttpProtected = given['http-unprotected'] !== true
  if (!isHttpProtected && given['http'] === undefined)
    throw new UsageError('--http-unprotected needs --http PORT')
  if (!(isProtected && isHttpProtected) && access.passwords !== undefined)
    throw new UsageError('--unprotected and --http-unprotected cannot be used with --password-file')
  const isPortPrivate = isProtected && !authenticates(access)
  return {
    isPortPrivate,
    // The Unix socket never uses TLS, so client certificates do not protect it.
    isSocketPrivate: isProtected && access.passwords === undefined,
    isHttpPrivate: isPortPrivate && isHttpProtected,
  }
}

const loopback = new BlockList()
loopback.addSubnet('127.0.0.0', 8, 'ipv4')
loopback.addAddress('::1', 'ipv6')

/** Whether other machines could reach a server on this host. An unknown name fails later, on listening. */
export async function isExposed(host: string): Promise<boolean> {
  if (host === '') return true
  const found = await lookup(host).catch(() => undefined)
  return found !== undefined && !loopback.check(found.address, found.family === 4 ? 'ipv4' : 'ipv6')
}

export const placeOf = (host: string): string => (host === '' ? 'all addresses of this machine' : host)

/** Throws unless the host of a private endpoint is on loopback. `flag` would make the endpoint public. */
export async function refuseIfExposed(host: string, flag: string): Promise<void> {
  if (!(await isExposed(host))) return
  throw new UsageError(
    `refusing to listen on ${placeOf(host)} without a password, because other machines could connect. Set --password-file FILE, or pass ${flag} to accept every client`,
  )
}
