// Starts listening on a port or a Unix socket. A failure becomes an error that names the address.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { type ErrorDetails, RingspunError } from '../base/errors.js'

export async function listen(
  server: Server,
  host: string,
  port: number,
): Promise<{ host: string; port: number }> {
  await listening(() => server.listen({ host, port }), `${host}:${port}`, { host, port })
  const address = server.address() as AddressInfo
  return { host: address.address, port: address.port }
}

/** `start` throws for an invalid port, and the server emits any other error. */
async function listening(start: () => Server, address: string, details: ErrorDetails): Promise<void> {
  try {
    await once(start(), 'listening')
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    const reason = `cannot listen on ${address}: ${code ?? message}`
    throw new RingspunError(
      code === 'EADDRINUSE' ? 'address-in-use' : 'option-invalid',
      reason,
      details,
      cause,
    )
  }
}

/** Throws if a server could not listen on this port. It is released again afterwards. */
export async function tryToListen(host: string, port: number): Promise<void> {
  // A client that connects now would keep the server open.
  const server = createServer((early) => early.destroy())
  await listen(server, host, port)
  await stop(server)
}

/** Throws if a server could not listen on this Unix socket. It is removed again afterwards. */
export async function tryToListenOnSocket(path: string): Promise<void> {
  const server = await listenOnSocket(path)
  await stop(server.on('connection', (early) => early.destroy()))
}

function stop(server: Server): Promise<void> {
  return new Promise((resolve) => server.close(() => resolve()))
}

/** Operating systems reject or truncate longer socket paths. */
const socketBytesMax = 103

/** Only this user and root can connect to a private socket. The umask decides for any other. */
export async function listenOnSocket(path: string, isPrivate = false): Promise<Server> {
  const bytes = Buffer.byteLength(path)
  if (bytes === 0 || bytes > socketBytesMax || path.includes('\0')) {
    const reason = `the path of a socket must have 1 to ${socketBytesMax} bytes, got ${bytes}`
    throw new RingspunError('option-invalid', reason, { limit: socketBytesMax })
  }
  const server = createServer({ allowHalfOpen: true })
  const start = () => server.listen(path)
  await listening(isPrivate ? () => withPrivateFiles(start) : start, path, { socket: path })
  return server
}

/** Changing the socket's mode afterwards would leave a moment in which anyone can connect. */
function withPrivateFiles<T>(create: () => T): T {
  const umask = process.umask(0o077)
  try {
    return create()
  } finally {
    process.umask(umask)
  }
}

/**
 * Returns an error handler that closes the resources in order and then rethrows. An open resource would keep
 * the process alive.
 */
export function failAfterClosing(...open: readonly { close(): Promise<void> }[]) {
  return async (error: unknown): Promise<never> => {
    for (const each of open) await each.close()
    throw error
  }
}
