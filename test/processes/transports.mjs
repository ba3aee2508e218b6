// The tasks of a Piscina worker, whose event loop stops between them (transports.long.test.ts).

import { Cluster } from '../../dist/index.js'

let cluster

const calls = {
  open: async (options) => {
    cluster = await Cluster.open({ conflicts: 'siblings', ...options, log: () => {} })
  },
  close: () => cluster.close(),
  get: async (name) => (await cluster.bucket(name).get('k')).value,
  put: async (name) => {
    // The second put waits in the key's queue, with the generation of its call.
    await Promise.all([cluster.bucket(name).put('k', 0), cluster.bucket(name).put('k', 1)])
  },
  putMany: async (name) => {
    await cluster.bucket(name).putMany([...Array.from({ length: 1_500 }, (_, at) => [`${at}`, at]), ['k', 1]])
  },
  update: async (name) => (await cluster.bucket(name).update('k', (count = 0) => count + 1)).value,
  transaction: async (name) => {
    await cluster.update([[cluster.bucket(name), 'k']], ([count = 0]) => [count + 1])
  },
  drop: async (name) => {
    await cluster.admin.dropBucket(name)
  },
  count: (name) => cluster.bucket(name).count(),
  set: (name) => cluster.cache(name).set('k', 'new', { tags: ['tag'] }),
  hit: (name) => cluster.cache(name).get('k'),
  hitAcrossPause: (name) => {
    const hit = cluster.cache(name).get('k')
    // The pause is longer than the time for which a cache waits for its store.
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2_500)
    return hit
  },
}

export default ([call, argument]) => calls[call](argument)
