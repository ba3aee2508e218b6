// Starts one NATS server or a cluster for a test, on loopback and in temporary folders. The servers are
// killed by pid after the file's last test.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { type AddressInfo, createServer, type Server } from 'node:net'
import { join } from 'node:path'
import { jetstreamManager } from '@nats-io/jetstream'
import { type ConnectionOptions, connect, type NatsConnection } from '@nats-io/transport-node'
import { vi } from 'vitest'
import { atEndOfFile, endProcess, folderOfFile } from '../support/end-of-file.js'

export const hasNats = spawnSync('nats-server', ['--version']).status === 0

/** The path of a nats-server that is older than the manual asks for. */
export const oldNats = process.env['RINGSPUN_OLD_NATS']

const attemptsMax = 5

export interface TestNats {
  /** The addresses of the servers. */
  readonly servers: readonly string[]
  connect(options?: ConnectionOptions): Promise<NatsConnection>
  /** Kills a server with SIGKILL. `server` is a zero-based index. */
  kill(server: number): Promise<void>
  signal(server: number, signal: 'SIGSTOP' | 'SIGCONT'): void
  restart(server: number): Promise<void>
}

/**
 * Starts `count` servers. With more than one, JetStream replicates its streams. `settings` holds extra
 * configuration lines.
 */
export async function startNats(
  count = 1,
  settings: readonly string[] = [],
  program = 'nats-server',
): Promise<TestNats> {
  // The first election of nats-server 2.10 can leave a connected server out of the JetStream group, or end
  // without a leader. Waiting does not help, so such a cluster is replaced before any test uses it.
  for (let attempt = 1; ; attempt++) {
    const nats = await startServers(count, settings, program)
    try {
      await untilReady(nats)
      return nats
    } catch (error) {
      if (attempt === attemptsMax) throw error
      await Promise.all(nats.servers.map((_, server) => nats.kill(server)))
    }
  }
}

/** A cluster is ready only once it has elected a leader that knows the other servers. */
async function untilReady(nats: TestNats): Promise<void> {
  const connection = await nats.connect()
  const probe = { name: 'probe', subjects: ['probe'], num_replicas: nats.servers.length }
  const isReady = async () => {
    const { streams } = await jetstreamManager(connection)
    await streams.add(probe)
    await streams.delete(probe.name)
  }
  await vi.waitFor(isReady, { timeout: 18_000, interval: 100 }).finally(() => connection.close())
}

async function startServers(count: number, settings: readonly string[], program: string): Promise<TestNats> {
  const folder = folderOfFile('ringspun-nats-')
  const ports = await freePorts(2 * count)
  const [clients, routes] = [ports.slice(0, count), ports.slice(count)]
  const files = clients.map((port, server) => {
    const file = join(folder, `${server}.conf`)
    const store = `jetstream { store_dir: "${join(folder, String(server))}", max_file_store: 4GB }`
    const peers = routes.filter((_, at) => at !== server).map((route) => `nats://127.0.0.1:${route}`)
    const cluster = `cluster { name: test, listen: "127.0.0.1:${routes[server]}", routes: ${JSON.stringify(peers)} }`
    const lines = [`server_name: test-${server}`, `listen: "127.0.0.1:${port}"`, store]
    writeFileSync(file, [...lines, ...settings, ...(count > 1 ? [cluster] : [])].join('\n'))
    return file
  })
  const running = await Promise.all(files.map((file) => start(program, file)))
  const servers = clients.map((port) => `127.0.0.1:${port}`)
  const open = (options: ConnectionOptions = {}) =>
    connect({ servers: [...servers], reconnectTimeWait: 100, maxReconnectAttempts: -1, ...options })
  return {
    servers,
    connect: open,
    kill: (server) => endProcess(running[server] as ChildProcess),
    signal: (server, signal) => void running[server]?.kill(signal),
    async restart(server) {
      running[server] = await start(program, files[server] as string)
    },
  }
}

/** Starts a hub whose JetStream has this domain, and a leaf node whose JetStream has another. */
export async function startLeaf(
  domain: string,
): Promise<Record<'hub' | 'leaf', () => Promise<NatsConnection>>> {
  const folder = folderOfFile('ringspun-nats-')
  const [hub, leaf, link] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`) as [
    string,
    string,
    string,
  ]
  for (const [name, address, leafnodes] of [
    [domain, hub, `listen: "${link}"`],
    ['leaf', leaf, `remotes [{ url: "nats://${link}" }]`],
  ] as const) {
    const store = `jetstream { store_dir: "${join(folder, name)}", domain: ${name} }`
    const file = join(folder, `${name}.conf`)
    writeFileSync(
      file,
      [`server_name: ${name}`, `listen: "${address}"`, store, `leafnodes { ${leafnodes} }`].join('\n'),
    )
    await start('nats-server', file)
  }
  const connection = await connect({ servers: leaf })
  await vi
    .waitFor(() => jetstreamManager(connection, { domain }), { timeout: 18_000, interval: 100 })
    .finally(() => connection.close())
  return { hub: () => connect({ servers: hub }), leaf: () => connect({ servers: leaf }) }
}

function start(program: string, file: string): Promise<ChildProcess> {
  const child = spawn(program, ['-c', file], { stdio: ['ignore', 'ignore', 'pipe'] })
  atEndOfFile(() => endProcess(child))
  return new Promise((resolve, reject) => {
    let log = ''
    child.once('exit', () => reject(new Error(`nats-server has ended: ${log}`)))
    child.stderr.on('data', (text: Buffer) => {
      if (log.includes('Server is ready')) return
      log += text.toString()
      if (log.includes('Server is ready')) resolve(child)
    })
  })
}

/** Holds all the ports open at once, so that none is returned twice. */
async function freePorts(count: number): Promise<number[]> {
  const listeners = await Promise.all(
    Array.from(
      { length: count },
      () =>
        new Promise<Server>((resolve) => {
          const server = createServer().listen(0, '127.0.0.1', () => resolve(server))
        }),
    ),
  )
  const ports = listeners.map((server) => (server.address() as AddressInfo).port)
  await Promise.all(listeners.map((server) => new Promise((resolve) => server.close(resolve))))
  return ports
}
