// The eviction and durability of a connection's database, expressed in Redis terms for INFO and CONFIG.
// docs/reference/guarantees.md gives the exact guarantees.

import { propertiesOfDatabase } from '../../owner/catalog/databases.js'
import type { Session } from './command.js'

interface Guarantees {
  /** `maxmemory-policy`. */
  readonly eviction: 'noeviction' | 'allkeys-lru'
  /** `appendonly`: whether values are written to disk. */
  readonly isLogged: boolean
  /** `appendfsync`: whether to fsync before the reply, in the background, or when the kernel decides. */
  readonly fsync: 'always' | 'everysec' | 'no'
}

export function guaranteesOf({ server, database }: Session): Guarantees {
  const { durability, dw } = propertiesOfDatabase(server.cluster, database)
  if (durability === 'memory') return { eviction: 'allkeys-lru', isLogged: false, fsync: 'no' }
  const fsync = durability === 'os' ? 'no' : dw === 0 ? 'everysec' : 'always'
  return { eviction: 'noeviction', isLogged: server.cluster.options.dir !== undefined, fsync }
}
