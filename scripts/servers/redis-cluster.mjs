// Runs a Redis Cluster on loopback, with three shards of one primary and one replica each. The servers have
// no persistence, so a killed server restarts empty. Each also listens on a Unix socket.

import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { startProgram, until } from './program.mjs'

const shardCount = 3
const slotCount = 16_384
const nodeTimeoutMs = 2_000

const firstSlotOf = (shard) => Math.floor((shard * slotCount) / shardCount)

const assignedPorts = new Set()

/** Avoids the ephemeral ports, any of which an outgoing connection could take while its server is down. */
async function unusedPort() {
  const port = randomInt(12_000, 32_000)
  if (assignedPorts.has(port)) return unusedPort()
  assignedPorts.add(port)
  const isFree = await new Promise((resolve) => {
    const probe = createServer().once('error', () => resolve(false))
    probe.listen(port, '127.0.0.1', () => probe.close(() => resolve(true)))
  })
  return isFree ? port : unusedPort()
}

class Server {
  isRunning = false

  constructor(program, dir, [port, busPort]) {
    Object.assign(this, { program, dir, port, busPort, path: join(dir, 'socket') })
    this.admin = new Redis({ path: this.path, retryStrategy: () => 50, maxRetriesPerRequest: 2 })
    this.admin.on('error', () => {})
  }

  async start() {
    const settings = {
      bind: '127.0.0.1',
      port: this.port,
      unixsocket: this.path,
      save: '',
      dbfilename: `${Date.now()}.rdb`,
      'cluster-enabled': 'yes',
      'cluster-port': this.busPort,
      'cluster-node-timeout': nodeTimeoutMs,
      'cluster-replica-validity-factor': 0,
      'repl-diskless-sync-delay': 0,
    }
    const args = Object.entries(settings).flatMap(([name, value]) => [`--${name}`, String(value)])
    this.process = await startProgram(this.program, args, this.dir)
    if (this.process === undefined) throw new Error(`${this.program} is not installed`)
    await until(this.program, () => this.admin.ping())
    this.isRunning = true
  }

  signal(name) {
    process.kill(this.process.pid, name)
  }

  async kill() {
    if (this.isRunning) this.signal('SIGKILL')
    this.isRunning = false
    await this.process?.stop()
  }

  /** Returns one field of `INFO replication`. */
  async replication(field) {
    return new RegExp(`^${field}:(\\w+)`, 'm').exec(await this.admin.info('replication'))?.[1]
  }

  async isPrimary() {
    return (await this.replication('role')) === 'master'
  }
}

export class RedisCluster {
  servers = []
  /** Each shard's primary and replica, as of the last `settle`. */
  shards = []

  async start(program, dir) {
    const { servers } = this
    while (servers.length < 2 * shardCount) {
      servers.push(
        new Server(program, join(dir, String(servers.length)), [await unusedPort(), await unusedPort()]),
      )
      await servers.at(-1).start()
    }
    for (let shard = 0; shard < shardCount; shard++) {
      const [primary, replica] = servers.slice(2 * shard)
      await primary.admin.cluster('SET-CONFIG-EPOCH', shard + 1)
      await primary.admin.cluster('ADDSLOTSRANGE', firstSlotOf(shard), firstSlotOf(shard + 1) - 1)
      this.shards.push({ primary, replica })
    }
    for (const [at, { admin }] of servers.entries())
      for (const { port, busPort } of servers.slice(0, at))
        await admin.cluster('MEET', '127.0.0.1', port, busPort)
    for (const { primary, replica } of this.shards) {
      const id = await primary.admin.cluster('MYID')
      await until('a replica', () => replica.admin.cluster('REPLICATE', id))
    }
    await this.settle()
  }

  /** Waits until every shard has a primary and a connected replica, and no server suspects another. */
  async settle() {
    await until('the cluster', async () => {
      for (const shard of this.shards) {
        if (await shard.replica.isPrimary()) [shard.primary, shard.replica] = [shard.replica, shard.primary]
        if ((await shard.replica.replication('master_link_status')) !== 'up') return false
      }
      for (const { admin } of this.servers) {
        const nodes = await admin.cluster('NODES')
        if (nodes.includes('fail') || nodes.match(/slave/g)?.length !== shardCount) return false
        if (!(await admin.cluster('INFO')).includes('cluster_state:ok')) return false
      }
      return true
    })
  }

  /** Waits until the shard's replica has every write that its primary has accepted so far. */
  async replicate({ primary, replica }) {
    const offset = Number(await primary.replication('master_repl_offset'))
    await until('replication', async () => Number(await replica.replication('slave_repl_offset')) >= offset)
  }

  async shardOf(key) {
    const slot = await this.servers[0].admin.cluster('KEYSLOT', key)
    return this.shards.find((_, shard) => slot < firstSlotOf(shard + 1))
  }

  async stop() {
    for (const { admin } of this.servers) admin.disconnect()
    await Promise.all(this.servers.map((server) => server.kill()))
  }
}
