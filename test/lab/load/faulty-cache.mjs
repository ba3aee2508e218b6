// A workload that plants a fault in its second client process.

import { Cluster } from '../../../dist/processes/open.js'

export const workload = {
  about: 'one client fills a key, and the other deletes it',
  parameters: { fault: 'none, stale or exit' },
  async make({ client, parameters: { fault } }) {
    if (client === 0)
      return { marks: true, draw: () => ({ type: 'fill', key: 'a', value: Buffer.alloc(20), originMs: 1 }) }
    if (fault === 'stale') {
      const cluster = await Cluster.open({ nodes: 1, threads: 0 })
      Object.getPrototypeOf(cluster.cache('any')).delete = async () => true
      await cluster.close()
    }
    return { marks: true, draw: () => (fault === 'exit' ? process.exit(3) : { type: 'delete', key: 'a' }) }
  },
}
