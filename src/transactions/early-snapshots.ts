// A loop over a bucket without transactions needs no snapshot. If this thread then starts the bucket's first
// transaction, typically from the loop's own body, it opens a snapshot from which its loops can continue.
//
// Invariant: a snapshot is handed out only if it was open before the bucket was declared. It therefore
// includes no transaction, like the pages that the loops have read so far.

import type { Millis } from '../base/units.js'
import { receiptsBucket, type TransactionPorts } from './ports.js'
import type { Snapshot } from './snapshot.js'
import type { Snapshots } from './snapshots.js'

const timeoutMs: Millis = 60_000

/** The loops of this thread over one bucket. */
interface Loops {
  count: number
  opening?: Promise<void>
  snapshot?: Snapshot
}

export interface PlainLoop {
  /** If this is undefined although the bucket is declared, the loop cannot continue. */
  snapshot(): Snapshot | undefined
  end(): Promise<void> | undefined
}

export class EarlySnapshots {
  private readonly ports: TransactionPorts
  private readonly snapshots: Snapshots
  private readonly byBucket = new Map<string, Loops>()

  constructor(ports: TransactionPorts, snapshots: Snapshots) {
    this.ports = ports
    this.snapshots = snapshots
  }

  /** Registers a loop over a bucket that is not declared. The caller must end it. */
  startLoop(bucket: string): PlainLoop {
    const loops = this.byBucket.get(bucket) ?? { count: 0 }
    this.byBucket.set(bucket, loops)
    loops.count++
    return {
      snapshot: () => loops.snapshot,
      end: () => {
        if (--loops.count > 0) return undefined
        this.byBucket.delete(bucket)
        return loops.snapshot?.close()
      },
    }
  }

  /** Call this before a bucket is declared. Returns undefined if there is nothing to wait for. */
  prepare(bucket: string): Promise<void> | undefined {
    const loops = this.byBucket.get(bucket)
    if (loops === undefined || this.ports.isDeclared(bucket)) return undefined
    // A failure ends the loops, and does not affect the transaction.
    loops.opening ??= this.open(bucket, loops).catch(() => {})
    return loops.opening
  }

  private async open(bucket: string, loops: Loops): Promise<void> {
    // The first declaration of any bucket creates the internal buckets.
    await this.ports.declare(receiptsBucket)
    const snapshot = await this.snapshots.open(timeoutMs)
    if (loops.count > 0 && !this.ports.isDeclared(bucket)) loops.snapshot = snapshot
    else void snapshot.close()
  }
}
