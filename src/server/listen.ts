// Starts listening on a port or a Unix socket. A failure becomes an error that names the address.

import { type AddressInfo, createServer, type Server } from 'node:net'
import { RingspunError } from '../base/errors.js'

export function listen(server: Server, host: string, port: number): Promise<{ host: string; port: number }> {
  return new Promise((resolve, fail) => {
    const onError = (cause: NodeJS.ErrnoException): void => {
      const reason = `cannot listen on ${host}:${port}: ${cause.code ?? cause.message}`
      const code = cause.code === 'EADDRINUSE' ? 'address-in-use' : 'option-invalid'
      fail(new RingspunError(code, reason, { host, port }, cause))
    }
    server.once('error', onError)
    try {
      server.listen({ host, port }, () => {
        server.removeListener('error', onError)
        const address = server.address() as AddressInfo
        resolve({ host: address.address, port: address.port })
      })
    } catch (cause) {
      // `listen` throws for an invalid port.
      onError(cause as NodeJS.ErrnoException)
    }
  })
}

/** Throws if a server could not listen on these addresses. They are released again afterwards. */
export async function tryToListen(host: string, port: number, socket: string | undefined): Promise<void> {
  const stop = (server: Server) => new Promise<void>((resolve) => server.close(() => resolve()))
  // A client that connects now would keep the server open.
  const server = createServer((early) => early.destroy())
  await listen(server, host, port)
  await stop(server)
  if (socket !== undefined) {
    let onSocket: Server | undefined
    await listenOnSocket(socket, (listening) => {
      onSocket = listening.on('connection', (early) => early.destroy())
    })
    if (onSocket !== undefined) await stop(onSocket)
  }
}

/** Operating systems reject or truncate longer socket paths. */
const socketBytesMax = 103

export function listenOnSocket(path: string, serve: (server: Server) => void): Promise<void> {
  const server = createServer({ allowHalfOpen: true })
  return new Promise<void>((resolve, fail) => {
    const bytes = Buffer.byteLength(path)
    if (bytes === 0 || bytes > socketBytesMax || path.includes('\0')) {
      const reason = `the path of a socket must have 1 to ${socketBytesMax} bytes, got ${bytes}`
      return fail(new RingspunError('option-invalid', reason, { limit: socketBytesMax }))
    }
    const onError = (cause: NodeJS.ErrnoException): void => {
      const code = cause.code === 'EADDRINUSE' ? 'address-in-use' : 'option-invalid'
      const reason = `cannot listen on ${path}: ${cause.code ?? cause.message}`
      fail(new RingspunError(code, reason, { socket: path }, cause))
    }
    server.once('error', onError)
    server.listen(path, () => {
      server.removeListener('error', onError)
      serve(server)
      resolve()
    })
  })
}
