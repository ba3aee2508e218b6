// Implements `ringspun accept-loss`. It opens a directory even if no store is usable, checks and repairs
// every store, and then removes the record of lost ranges.

import type { Millis } from '../../base/units.js'
import type { ClusterOptions } from '../../client/api/api.js'
import { pollUntil } from '../../runtime/threads/poll-until.js'
import { openCluster } from '../cluster/open-cluster.js'

/** How long the nodes may sync with each other. They continue when the directory is next opened. */
const syncMsMax: Millis = 600_000

/** Returns the number of partitions in which keys may have been lost. */
export async function acceptLosses(options: ClusterOptions): Promise<number> {
  const cluster = await openCluster(options, undefined, undefined, {}, true)
  try {
    const { repairs } = cluster.machine
    const isStuck = () => cluster.status().nodes.some(({ state }) => state === 'failed' || state === 'full')
    await pollUntil(() => !repairs?.ledger.record.repairs.length || isStuck(), syncMsMax)
    const { lostPartitions } = cluster.status()
    await repairs?.acceptLosses()
    return lostPartitions
  } finally {
    await cluster.close()
  }
}
