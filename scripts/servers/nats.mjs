// Starts NATS servers with JetStream on loopback, for checks and benchmarks.

import { writeFileSync } from 'node:fs'
import { mkdir } from 'node:fs/promises'
import { freePorts, optional, startProgram, until } from './program.mjs'

/**
 * Starts one server or a cluster, and connects to it. The returned `connect` opens further connections, and
 * `options` applies to all of them. Returns undefined if the server or the client is not installed.
 */
export async function startNats(dir, count, options = {}) {
  const [transport, jetstream] = [
    await optional('@nats-io/transport-node'),
    await optional('@nats-io/jetstream'),
  ]
  if (!transport || !jetstream) return undefined
  const ports = await freePorts(2 * count)
  const [clients, routes] = [ports.slice(0, count), ports.slice(count)]
  const servers = []
  for (let at = 0; at < count; at++) {
    const home = `${dir}/nats-${at}`
    await mkdir(home, { recursive: true })
    writeFileSync(`${home}/nats.conf`, settings(at, home, clients[at], routes))
    const server = await startProgram('nats-server', ['-c', `${home}/nats.conf`], home)
    if (server === undefined) return undefined
    servers.push(server)
  }
  const addresses = clients.map((port) => `127.0.0.1:${port}`)
  const connect = () => transport.connect({ servers: addresses, ...options })
  let connection
  await until('nats-server', async () => {
    connection ??= await connect()
  })
  return {
    connection,
    connect,
    jetstream,
    pids: servers.map(({ pid }) => pid),
    close: async () => {
      await connection.close()
      await Promise.all(servers.map((server) => server.stop()))
    },
  }
}

function settings(at, home, port, routes) {
  const lines = [
    `server_name: bench${at}`,
    `listen: 127.0.0.1:${port}`,
    `jetstream { store_dir: "${home}/store" }`,
  ]
  const others = routes.filter((_, i) => i !== at).map((route) => JSON.stringify(`nats://127.0.0.1:${route}`))
  if (others.length > 0)
    lines.push(`cluster { name: bench, listen: "127.0.0.1:${routes[at]}", routes: [${others.join(', ')}] }`)
  return lines.join('\n')
}
