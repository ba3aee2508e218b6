// A temporary cluster that measures its puts and gets: how long each takes, and when each replica stores a
// put.
//
// Invariant: the cluster holds only the measurement's keys, which are numbers.

import type { Piscina } from 'piscina'
import { bucketPrefix } from '../../base/internal-key.js'
import { sleep } from '../../base/retry.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ContextToken } from '../../client/api/api.js'
import { majorityOf } from '../../core/quorum/transition.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import type { Conflicts } from '../../core/versions/object.js'
import type { LocalCluster } from '../../owner/cluster/cluster.js'
import { Cluster } from '../../processes/open.js'
import { threadClock } from '../../runtime/threads/clock.js'
import { createPutTimes, type PutTimes } from '../../runtime/threads/put-times.js'
import { startThreads } from '../load/thread-pool.js'
import { AcknowledgedWrites } from './acknowledged-writes.js'
import { keys, PutRun, type RunTimings } from './put-run.js'
import type { Setting } from './settings.js'
import type { ReadResults, StaleReadsTask } from './stale-reads.js'

export interface Measured extends RunTimings {
  /** The results of the reader thread. */
  readonly reads: readonly ReadResults[]
}

/** The delays from an acknowledgement until the reader thread reads the key, long before it is rewritten. */
export const readAfterMs: readonly Millis[] = [0, 0.1, 0.5, 1, 5, 10]

const MiB = 1024 * 1024
const memoryBytes = 32 * MiB
const pollMs: Millis = 1
const controlMsMax: Millis = 10_000
/** The timeout is long, because the machine may be busy. */
const prepareMsMax: Millis = 60_000
/** After this delay, the last puts of a run have reached all replicas. */
const settleMs: Millis = 30

export class MeasuredCluster {
  readonly nodes: number
  private readonly ring: Ring
  private readonly times = new Map<NodeId, PutTimes>()
  /** The context of the last put, indexed by n and then by key. */
  private readonly contexts = new Map<number, ContextToken[]>()
  private readonly readers: Piscina
  private version = 0

  private constructor(
    readonly cluster: LocalCluster,
    readonly conflicts: Conflicts,
    readonly warnings: readonly string[],
  ) {
    this.readers = startThreads(new URL('./stale-reads.js', import.meta.url), 'countStaleReads', 1)
    this.ring = cluster.dispatcher.gateway.ring as Ring
    this.nodes = this.ring.nodes.length
  }

  /** `dir` must be an empty directory, or one that does not exist. */
  static async open(dir: string, nodes: number, conflicts: Conflicts): Promise<MeasuredCluster> {
    const warnings: string[] = []
    const cluster = (await Cluster.open({
      dir,
      nodes,
      memory: memoryBytes,
      log: (level, text) => {
        if (level !== 'info') warnings.push(text)
      },
    })) as LocalCluster
    const measured = new MeasuredCluster(cluster, conflicts, warnings)
    for (const node of measured.ring.nodes) {
      const times = createPutTimes(keys)
      measured.times.set(node, times)
      const enabling = cluster.machine
        .control(node)
        ?.call((control) => control.timePuts(times.buffer as SharedArrayBuffer), controlMsMax)
      await enabling
    }
    return measured
  }

  /** Returns the name of the bucket that has n replicas. */
  bucketOf(n: number): string {
    return `copies-${n}`
  }

  /** Creates the bucket and all its keys. */
  async prepare(n: number): Promise<void> {
    const { conflicts } = this
    const w = majorityOf(n).w
    const bucket = this.cluster.bucket<number>(this.bucketOf(n), { conflicts, n, r: n - w + 1, w, dw: 0 })
    const entries = Array.from({ length: keys }, (_, key) => [String(key), 0] as const)
    const written = await bucket.putMany(entries, { timeout: prepareMsMax })
    this.contexts.set(
      n,
      written.map(({ context }) => context),
    )
  }

  /**
   * Applies a setting to the bucket. Request options are not enough, because reads through messages and reads
   * of a client's own writes depend on the bucket's properties.
   */
  private async set({ n, r, w, dw }: Setting): Promise<void> {
    const name = this.bucketOf(n)
    const { properties } = this.cluster.bucket(name)
    // Lowering r while r + w > n would copy the bucket. A run checks only its own writes, so it needs none.
    if (r < properties.r) await this.cluster.setBucket(name, { r, w: 1, dw: 0 })
    if (properties.r !== r || properties.w !== w || properties.dw !== dw)
      await this.cluster.setBucket(name, { r, w, dw })
  }

  /** Measures one setting. This thread writes, while another thread reads the written keys. */
  async measure(setting: Setting, ms: Millis): Promise<Measured> {
    const { n, r } = setting
    await this.set(setting)
    const acknowledged = new AcknowledgedWrites()
    const task: StaleReadsTask = {
      handle: this.cluster.handle(),
      writes: acknowledged.memory,
      bucket: this.bucketOf(n),
      r,
      afterMs: readAfterMs,
    }
    const reading: Promise<readonly ReadResults[]> = this.readers.run(task)
    // The task may fail before it is ready.
    await Promise.race([reading, readerIsReady(acknowledged)])
    const run = new PutRun(n, {
      bucket: this.cluster.bucket<number>(this.bucketOf(n)),
      contexts: this.contexts.get(n) as ContextToken[],
      acknowledged,
      storedAt: (key) => this.storedAt(n, key),
    })
    await run.write(ms, () => ++this.version)
    acknowledged.end()
    const reads = await reading
    await sleep(threadClock, settleMs)
    return { ...run.end(), reads }
  }

  /** Returns the time at which each replica stored the key's latest put. */
  private storedAt(n: number, key: number): readonly Millis[] {
    const hash = hashOf(this.ring, bucketPrefix(this.bucketOf(n)) + key)
    const replicas = preferenceList(this.ring, partitionOf(this.ring, hash)).slice(0, n)
    return replicas.map((node) => (this.times.get(node) as PutTimes)[key] as Millis)
  }

  async close(): Promise<void> {
    await this.readers.destroy()
    await this.cluster.close()
  }
}

async function readerIsReady(writes: AcknowledgedWrites): Promise<void> {
  while (!writes.isReady) await sleep(threadClock, pollMs)
}
