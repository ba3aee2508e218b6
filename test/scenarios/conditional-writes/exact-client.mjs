// One of several threads that write to the same exact buckets. A command selects the workload, and the
// response holds the outcomes.

import { parentPort, workerData } from 'node:worker_threads'

const { url, handle, name } = workerData
const { Cluster } = await import(url)
const cluster = await Cluster.attach(handle)

/** Calls `one` for each number below `count`, with `atOnce` calls in flight. */
async function each(count, atOnce, one) {
  let next = 0
  const run = async () => {
    while (next < count) await one(next++)
  }
  await Promise.all(Array.from({ length: atOnce }, run))
}

const orders = {
  /**
   * Tries to take each lock: '1' for won, '0' for lost, '?' for unknown, '-' for refused for another reason.
   */
  async locks({ races, atOnce }) {
    const locks = cluster.bucket('locks')
    const outcomes = new Array(races)
    await each(races, atOnce, async (race) => {
      try {
        await locks.put(`lock ${race}`, name, { condition: 'absent', timeout: 10_000 })
        outcomes[race] = '1'
      } catch ({ code, outcome }) {
        outcomes[race] = code === 'condition-failed' ? '0' : outcome === 'indeterminate' ? '?' : '-'
      }
    })
    return outcomes.join('')
  },
  /** Buys one item at a time until none is left. */
  async buy() {
    const stock = cluster.bucket('stock')
    const seen = { bought: 0, unknown: 0, refused: 0 }
    for (;;) {
      try {
        const { written } = await stock.update('lamp', (left) => (left > 0 ? left - 1 : undefined))
        if (!written) return seen
        seen.bought++
      } catch ({ outcome }) {
        if (outcome === 'indeterminate') seen.unknown++
        else seen.refused++
        await new Promise((resolve) => setTimeout(resolve, 5))
      }
    }
  },
}

parentPort.on('message', async ({ order, ...what }) => parentPort.postMessage(await orders[order](what)))
parentPort.postMessage('attached')
