// Keeps other users of this machine away from a loopback port that has no password.
//
// Invariant: where the system names the owners of sockets, a client whose user is unknown is refused.

import type { Socket } from 'node:net'
import { listsSockets, SocketOwners } from '../base/system/socket-owners.js'

/** Resolves to whether the client runs as this process's user or as root. */
export type OwnUserCheck = (socket: Socket) => Promise<boolean>

/** Returns the check for the clients of this listening port, or undefined if this system allows none. */
export function ownUserCheck(port: number, warn: (text: string) => void): OwnUserCheck | undefined {
  if (!listsSockets(port)) {
    warn(
      `this system does not identify local clients, so all its users can use port ${port}. Set --password-file`,
    )
    return undefined
  }
  const owners = new SocketOwners()
  const trusted: readonly (number | undefined)[] = [0, process.geteuid?.() ?? 0]
  return async (socket) => trusted.includes(await owners.peerOf(socket))
}

/** `flag` is the option of `ringspun serve` that opens this port to everyone. */
export function strangerRefusal(flag: string): string {
  return `without a password, this server accepts only its own user and root. Start it with --password-file FILE, or with ${flag} to accept every client`
}
