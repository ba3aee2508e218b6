// One host of the linearizability check. It runs the calls that its parent sends, and reports their results.

import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from '@nats-io/transport-node'
import { jetstream } from '../../../dist/adapters/jetstream.js'
import { Cluster } from '../../../dist/ringspun.js'

const { host, dir, servers, skipsSequenceCheck } = JSON.parse(process.argv[2])
// The servers advertise their own addresses, which would lead around the test's proxies.
const options = {
  servers,
  ignoreClusterUpdates: true,
  noRandomize: true,
  reconnectTimeWait: 100,
  maxReconnectAttempts: -1,
}
const settings = jetstream({ name: 'exact', host, connect: () => connect(options) })
if (skipsSequenceCheck) {
  const { home } = settings
  const put = home.put.bind(home)
  home.put = async (key, bytes) => put(key, bytes, (await home.get(key))?.revision ?? 0)
}
const cluster = await Cluster.open({
  dir,
  home: settings,
  nodes: 1,
  threads: 0,
  partitions: 4,
  log: () => {},
})
const bucket = cluster.bucket('registers', { exact: true, home: 'all' })
const time = () => Number(process.hrtime.bigint() / 1_000n)

async function hold({ token }) {
  const from = time()
  await sleep(5)
  return { token, from, until: time() }
}

const calls = {
  get: (key) => bucket.get(key).then(({ value, context }) => ({ value, context })),
  put: (key, value, how) => bucket.put(key, value, how).then(({ context }) => ({ context })),
  delete: (key, how) => bucket.delete(key, how).then(() => ({})),
  add: (key) => bucket.counter(key).add(1),
  update: (key) => bucket.update(key, (count = 0) => count + 1).then(({ value }) => value),
  lock: (name) => cluster.lock(name, hold, { home: 'all', ttl: 5_000 }),
}

process.on('disconnect', () => process.exit(1))
process.on('message', ({ id, method, args }) =>
  calls[method](...args).then(
    (result) => process.send({ id, result }),
    ({ code, outcome, message }) => process.send({ id, error: { code, outcome, message } }),
  ),
)
process.send({})
