// A loopback proxy between one host and a server, which a test can cut. While it is cut, connections stay
// open but no bytes pass.

import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'

export interface Proxy {
  readonly address: string
  cut(): void
  /** Restores the link, and closes all existing connections. */
  reconnect(): void
}

export async function startProxy(server: string): Promise<Proxy> {
  const [host, port] = server.split(':') as [string, string]
  const sockets = new Set<Socket>()
  let isCut = false
  const join = (from: Socket, to: Socket) => {
    sockets.add(from)
    from.on('data', (bytes) => isCut || to.write(bytes))
    from.on('error', () => to.destroy())
    from.on('close', () => {
      sockets.delete(from)
      to.destroy()
    })
  }
  const listener = createServer((client) => {
    const upstream = connect(Number(port), host)
    join(client, upstream)
    join(upstream, client)
  })
  await new Promise<void>((resolve) => listener.listen(0, '127.0.0.1', resolve))
  const end = () => {
    for (const socket of sockets) socket.destroy()
  }
  onTestFinished(() => {
    end()
    listener.close()
  })
  return {
    address: `127.0.0.1:${(listener.address() as AddressInfo).port}`,
    cut: () => {
      isCut = true
    },
    reconnect: () => {
      isCut = false
      end()
    },
  }
}
