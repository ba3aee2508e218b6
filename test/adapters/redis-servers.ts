// Starts Redis servers for a test, on a Unix socket or as a cluster on loopback, in temporary folders. They
// are killed after the file's last test.

import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { type AddressInfo, createServer } from 'node:net'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { Redis } from 'ioredis'
import { atEndOfFile, endProcess, folderOfFile } from '../support/end-of-file.js'

export const hasRedis = spawnSync('redis-server', ['--version']).status === 0

export interface TestRedis {
  readonly path: string
  signal(name: 'SIGSTOP' | 'SIGCONT'): void
  kill(): Promise<void>
  restart(): Promise<void>
}

async function start(args: readonly string[], folder: string): Promise<ChildProcess> {
  const child = spawn('redis-server', [...args, '--save', '', '--dir', folder], {
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  atEndOfFile(() => endProcess(child))
  await new Promise<void>((resolve, reject) => {
    child.once('exit', () => reject(new Error('redis-server has ended')))
    child.stdout.on('data', (text: Buffer) => {
      if (/Ready to accept connections|ready to accept connections/.test(text.toString())) resolve()
    })
  })
  return child
}

export async function startRedis(...more: readonly string[]): Promise<TestRedis> {
  const folder = folderOfFile('ringspun-redis-')
  const path = join(folder, 'socket')
  const args = ['--port', '0', '--unixsocket', path, ...more]
  let child = await start(args, folder)
  return {
    path,
    signal: (name) => child.kill(name),
    kill: () => endProcess(child),
    async restart() {
      child = await start(args, folder)
    },
  }
}

function freePort(): Promise<number> {
  return new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo
      server.close(() => resolve(port))
    })
  })
}

/** Starts a cluster of two primaries, each with half of the slots, and returns their ports. */
export async function startRedisCluster(): Promise<readonly number[]> {
  return (await startClusterNodes()).map(({ port }) => port)
}

/** Like `startRedisCluster`, but returns the servers, which also listen on Unix sockets. */
export async function startClusterNodes(
  ...more: readonly string[]
): Promise<readonly (TestRedis & { readonly port: number })[]> {
  const nodes: (TestRedis & { readonly port: number })[] = []
  const clients: Redis[] = []
  const buses: number[] = []
  for (const slots of [
    [0, 8191],
    [8192, 16383],
  ]) {
    const [port, bus] = [await freePort(), await freePort()]
    const bound = ['--port', String(port), '--bind', '127.0.0.1', '--cluster-port', String(bus)]
    nodes.push({ ...(await startRedis(...bound, '--cluster-enabled', 'yes', ...more)), port })
    const client = new Redis({ host: '127.0.0.1', port })
    await client.call('CLUSTER', 'ADDSLOTSRANGE', ...slots)
    buses.push(bus)
    clients.push(client)
  }
  await clients[0]?.call('CLUSTER', 'MEET', '127.0.0.1', String(nodes[1]?.port), String(buses[1]))
  for (const client of clients) {
    for (
      let text = '';
      !text.includes('cluster_state:ok') || !text.includes('cluster_known_nodes:2');
      await pause(20)
    )
      text = String(await client.call('CLUSTER', 'INFO'))
    client.disconnect()
  }
  return nodes
}
