// The parts of the transaction protocol that all calls of one thread share. ports.ts has an overview.

import { ExactKeys } from './exact-keys.js'
import { KeyedMutex } from './keyed-mutex.js'
import type { TransactionPorts } from './ports.js'
import { Resolver } from './resolver.js'
import { Snapshots } from './snapshots.js'

export class Transactions {
  readonly keys: ExactKeys
  readonly resolver: Resolver
  readonly snapshots: Snapshots
  /** This thread's transactions take turns on their keys, instead of conflicting with each other. */
  readonly mutex = new KeyedMutex()
  /** The number of this thread's transactions that have not returned. */
  running = 0
  /** The transactions that have returned, and are still unlocking their keys. */
  readonly unlocking = new Set<Promise<void>>()

  constructor(readonly ports: TransactionPorts) {
    this.keys = new ExactKeys(ports)
    this.resolver = new Resolver(this.keys)
    this.snapshots = new Snapshots(this.keys, this.resolver)
  }
}
