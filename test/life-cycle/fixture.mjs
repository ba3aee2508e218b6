// The objects on which the rows make their calls. Each is created on first use, so that a row's call can be
// the first use of its bucket, cache or queue.

import { createRequire } from 'node:module'
import { load } from './build.mjs'

export const dayMs = 86_400_000

/** Properties that override every default of the cluster. */
const pinned = { n: 3, r: 2, w: 2, dw: 2, ttl: 0, durability: 'disk' }
const indexes = { byRank: ['rank'] }

const buckets = {
  plain: {},
  latest: { conflicts: 'last-write-wins' },
  exact: { exact: true, ...pinned },
  bank: { exact: true, ...pinned },
  catalog: { conflicts: 'last-write-wins', ...pinned, indexes },
  ledger: { exact: true, ...pinned, indexes },
}

/** The keys of `catalog` and `ledger`, which no row changes. A transaction has written `ledger`. */
export const listedKeys = [...'abcdefghijkl']

export class Fixture {
  #queues = new Map()
  #backend

  /**
   * @param {import('../../dist/index.js').Cluster} cluster
   * @param {import('./deployment.js').Opening} opening
   * @param {() => Promise<import('../../dist/index.js').Cluster>} openAgain
   */
  constructor(cluster, opening, openAgain) {
    this.cluster = cluster
    this.opening = opening
    this.openAgain = openAgain
  }

  /** @param {keyof typeof buckets} name */
  bucket = (name) => this.cluster.bucket(name, buckets[name])

  cache = (name = 'pages') => this.cluster.cache(name, { ttl: dayMs, timeout: 120_000, keep: 'restart' })

  /** Returns a BullMQ object, such as a `Queue`, which stays open until `closeQueues`. */
  bull = async (type, name) => {
    this.#backend ??= this.#openBackend()
    const { classes, connection } = await this.#backend
    const id = `${type} ${name}`
    if (!this.#queues.has(id)) {
      const first = { Queue: [name], Worker: [name, null], FlowProducer: [] }[type]
      const created = new classes[type](...first, { connection, skipMetasUpdate: true, lockDuration: dayMs })
      // The call that fails reports the same error.
      created.on('error', () => {})
      this.#queues.set(id, created)
    }
    return this.#queues.get(id)
  }

  async #openBackend() {
    const { bullmq, connection } = await load('adapters/bullmq.js')
    const { withBackend } = createRequire(import.meta.url)('bullmq')
    return { classes: withBackend(await bullmq(this.cluster)), connection }
  }

  async closeQueues() {
    await Promise.all([...this.#queues.values()].map((each) => each.close()))
    this.#queues.clear()
  }

  /** Creates all buckets, and writes the listed keys. */
  async fill(waits) {
    for (const name of Object.keys(buckets)) this.bucket(name)
    const entries = listedKeys.map((key, rank) => [key, { rank }])
    const keys = listedKeys.map((key) => [this.bucket('ledger'), key])
    await this.bucket('catalog').putMany(entries, waits)
    await this.cluster.update(keys, () => entries.map(([, value]) => value), waits)
  }
}
