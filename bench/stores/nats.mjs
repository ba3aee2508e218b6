// NATS JetStream KV for comparison: a cluster of three servers and a file-backed bucket with three replicas,
// which JetStream fsyncs every two minutes. It is accessed through the official client.
// bench/compare/home.mjs runs its home on the same kind of servers.

import { startNats } from '../../scripts/servers/nats.mjs'
import { optional, until } from '../../scripts/servers/program.mjs'

export async function openNats(dir) {
  const cluster = await startNats(dir, 3)
  const kv = await optional('@nats-io/kv')
  if (!cluster || !kv) return undefined
  const { connection, jetstream, pids, close } = cluster
  const bucket = await openKv(kv, jetstream.jetstream(connection), 3)
  return {
    name: 'nats kv, 3 replicas',
    pids,
    set: (key, value) => bucket.put(key, value),
    get: async (key) => (await bucket.get(key))?.value,
    close,
  }
}

/** Creates a bucket in JetStream's own key-value store. */
export async function openKv(kv, client, replicas) {
  let bucket
  await until('JetStream', async () => {
    bucket = await new kv.Kvm(client).create('bench', { replicas, history: 1 })
  })
  return bucket
}
