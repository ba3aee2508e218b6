// One host of the tier's checker: a cluster with one cache, whose Redis client reaches each server through a
// relay. The clients have their default options.

import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { Relay } from './relay.mjs'

export const prefix = 'checked:'

/** Each function opens a cluster client, and returns it with a function that closes it. */
export const clients = {
  async ioredis(library, nodes, natMap) {
    const client = new library.Cluster(nodes, { natMap }).on('error', () => {})
    return [client, () => client.disconnect()]
  },
  async 'node-redis'(library, nodes, nodeAddressMap) {
    const rootNodes = nodes.map((socket) => ({ socket }))
    const client = library.createCluster({ rootNodes, nodeAddressMap }).on('error', () => {})
    await client.connect()
    return [client, () => (client.destroy ?? client.disconnect).call(client)]
  },
}

export async function openHost(name, build, servers, { client: kind, library, timeout }) {
  const load = (path) => import(pathToFileURL(join(build, 'dist', path)).href)
  const [{ Cluster }, { redisTier }] = [await load('index.js'), await load('adapters/redis.js')]
  const relays = await Promise.all(servers.map((server) => new Relay(server).listen()))
  const addresses = Object.fromEntries(
    relays.map(({ server, port }) => [`127.0.0.1:${server.port}`, { host: '127.0.0.1', port }]),
  )
  const [client, closeClient] = await clients[kind](
    library,
    structuredClone(Object.values(addresses)),
    addresses,
  )
  const cluster = await Cluster.open({ threads: 0, nodes: 3, partitions: 8, memory: 2 ** 24, log() {} })
  // No value expires during a run, and none is served once it is stale.
  const cache = cluster.cache('checked', { ttl: 3_600_000, tier: redisTier(client, { prefix, timeout }) })
  const host = {
    name,
    build,
    relays,
    cache,
    isOpen: true,
    async close() {
      host.isOpen = false
      await cluster.close()
      await closeClient()
      for (const relay of relays) relay.close()
    },
  }
  return host
}
