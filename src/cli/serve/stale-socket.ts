// A killed server leaves its Unix socket behind, and no server can listen on that path until it is removed.
//
// Invariant: neither the socket of a running server nor a file that is not a socket is ever removed.

import { lstatSync, unlinkSync } from 'node:fs'
import { connect } from 'node:net'
import { RingspunError } from '../../base/errors.js'

/**
 * Removes a stale socket, and resolves when `path` is free. If another process takes the path before this one
 * listens, listening fails.
 */
export async function freeSocket(path: string): Promise<void> {
  const found = lstatSync(path, { throwIfNoEntry: false })
  if (found === undefined) return
  if (!found.isSocket()) {
    throw new RingspunError('option-invalid', `${path} exists and is not a socket`, { socket: path })
  }
  if (await isInUse(path)) {
    throw new RingspunError('address-in-use', `another server listens on ${path}`, { socket: path })
  }
  unlinkSync(path)
}

function isInUse(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path)
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    // ECONNREFUSED means that no process is listening. Any other error, such as a missing permission, is
    // treated as a socket in use.
    socket.once('error', (error: NodeJS.ErrnoException) => resolve(error.code !== 'ECONNREFUSED'))
  })
}
