// Connects the transaction protocol (src/transactions) to a thread's requests, clock and shared memory.

import { bucketOf, bucketPrefix } from '../../base/internal-key.js'
import { timeLeft } from '../../base/retry.js'
import { randomBytes } from '../../base/system/entropy.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { Scan, ScanResponse } from '../../core/protocol/pages.js'
import type { Range, RangeResponse } from '../../core/protocol/range.js'
import type { Get, GetResponse } from '../../core/protocol/read.js'
import type { Put, PutFailed, PutResponse } from '../../core/protocol/write.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { transactionIdBytes } from '../../core/versions/lock-version.js'
import { clearTimeout, now, setTimeout, wall } from '../../runtime/threads/clock.js'
import type { Activity } from '../../transactions/activity.js'
import type { Quorums, TransactionEvent, TransactionPorts, Waitlist } from '../../transactions/ports.js'
import { Transactions } from '../../transactions/transactions.js'
import { userKey } from '../arguments/keys.js'
import { BucketKeys } from '../bucket/bucket-keys.js'
import { countPartitions, partitionsFrom } from '../bucket/partition-counts.js'
import { type FoundObject, readUnconfirmed } from '../bucket/read-object.js'
import type { ClusterCore } from '../cluster/core.js'
import { unlessOvertaken } from './overtaken-write.js'
import { TransactionWaitlist } from './waitlist.js'

const byCore = new WeakMap<ClusterCore, Transactions>()

/** Creates the protocol's state at its first use. It holds `core`, but never `core.current`. */
export function transactionsOf(core: ClusterCore): Transactions {
  return byCore.getOrInsertComputed(core, () => new Transactions(new ClientPorts(core)))
}

/** Longer timers are timeouts and cleanups, which must not keep the process alive after a close. */
const awaitedMsMax: Millis = 1_000
const counterBytes = 6

class ClientPorts implements TransactionPorts {
  readonly now = now
  readonly wall = wall
  readonly activity: Activity
  private readonly keys = new Map<string, BucketKeys>()
  /** A random prefix, followed by a counter. */
  private readonly id = randomBytes(transactionIdBytes)
  private ids = 0

  constructor(private readonly core: ClusterCore) {
    this.activity = core.activity
  }

  after(ms: Millis, run: () => void): () => void {
    const timer = setTimeout(run, Math.max(0, Math.ceil(ms)))
    if (ms > awaitedMsMax) timer.unref()
    return () => clearTimeout(timer)
  }

  newId(): string {
    this.id.writeUIntBE(++this.ids, transactionIdBytes - counterBytes, counterBytes)
    return this.id.toString('latin1')
  }

  get(message: Get, deadline: Millis): Promise<GetResponse> {
    return this.core.current.requests.sendRaw(message, deadline) as Promise<GetResponse>
  }

  put(message: Put, deadline: Millis): Promise<PutResponse | PutFailed> {
    const write = this.core.current.requests.sendRaw(message, deadline) as Promise<PutResponse | PutFailed>
    // A thread that reads shared memory has its own gateway, which leaves a hung decider by itself.
    if (this.core.current.shared !== undefined) return write
    return unlessOvertaken(this, write, () => transactionsOf(this.core).keys.read(message.key, deadline))
  }

  range(message: Range, deadline: Millis): Promise<RangeResponse> {
    return this.core.current.requests.sendRaw(message, deadline) as Promise<RangeResponse>
  }

  /** Unlike the other requests, it is refused during a shutdown, which therefore ends a search for locks. */
  scan(message: Scan, deadline: Millis): Promise<ScanResponse> {
    return this.core.current.requests.send(
      message,
      timeLeft(this, deadline),
      undefined,
    ) as Promise<ScanResponse>
  }

  async usedPartitions(prefix: string, n: number): Promise<Partition[]> {
    const { core } = this
    const properties = { ...core.current.propertiesOf(bucketOf(prefix as Key)), r: n }
    const { live, unknown } = await countPartitions(
      { prefix, properties },
      core,
      partitionsFrom(0, core.current.partitions),
      {},
    )
    return [...live, ...unknown]
  }

  checkOpen(): void {
    this.core.current.requests.check(undefined)
  }

  peek(key: Key): FoundObject | undefined {
    const bucket = bucketOf(key)
    const keys = this.keys.getOrInsertComputed(bucket, () => new BucketKeys(this.core, bucket))
    // After a clear, the words are those of another generation.
    if (keys.internal(keys.prepare(userKey(key))) !== key) return undefined
    return readUnconfirmed(this.core, this.core.current.propertiesOf(bucket), keys.words)
  }

  hash(key: Key): number {
    return this.core.current.hash(key)
  }

  partitionOf(key: Key): Partition {
    return partitionOf(this.core.current.observed.gateway().ring as Ring, this.hash(key))
  }

  quorumsOf(bucket: string): Quorums {
    return this.core.current.propertiesOf(bucket)
  }

  prefixOf(bucket: string): string {
    return bucketPrefix(bucket, this.core.current.generations.of(bucket))
  }

  declare(bucket: string): Promise<void> | undefined {
    return this.core.current.declareTransactional(bucket)
  }

  hasIndexes(bucket: string): boolean {
    return this.core.current.propertiesOf(bucket).indexes !== undefined
  }

  waitlistOf(keys: readonly Key[]): Waitlist {
    return new TransactionWaitlist(this.core, keys)
  }

  count(event: TransactionEvent): void {
    this.core.current.meter.countTransaction(event)
  }
}
