// The data that a node keeps across restarts: its store, object buffer and high-water file. A new incarnation
// opens them, recovers what the previous one left, and determines which writes it may have lost.
//
// Invariant: an incarnation's number is on disk before it issues its first dot.

import { availableParallelism } from 'node:os'
import { threadId } from 'node:worker_threads'
import { RingspunError } from '../../base/errors.js'
import { seededRandom } from '../../base/random.js'
import type { Incarnation, Millis, NodeId } from '../../base/units.js'
import { decodeHistory, emptyHistory, type History, mergeHistories } from '../../core/membership/history.js'
import { type Ring, ringFromJson } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { Timestamp } from '../../core/versions/object.js'
import { ownerOf, setOwner } from '../../storage/buffer/layout.js'
import { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { createFaultyStore, type Fault } from '../../storage/faulty-store.js'
import { type HighWaterFile, highWaterFile, openHighWater } from '../../storage/high-water.js'
import type { Meta } from '../../storage/meta.js'
import type { Adopted, Verdict } from '../../storage/recovery.js'
import { isCorruption, isDiskFull, type Store } from '../../storage/store.js'
import type { BucketMode } from '../background/bucket-modes.js'
import type { DispatcherStorage, IncarnationInfo } from '../ports.js'
import { adoptMemory, type NotRecovered, type Recovered, recover } from '../restart/recover.js'
import { setTimeout, nodeWall as wall } from './clock.js'
import type { OpenReport } from './control.js'
import { newIncarnation } from './incarnation.js'
import type { NodeTask } from './node-task.js'
import {
  closeStore,
  type OpenedStore,
  openStore,
  openStoreToRead,
  readHistory,
  readMeta,
  readModes,
  refuseHintsForHosts,
  replaceCorruptStore,
  type StoreOptions,
  smallFootprint,
  storeOptions,
} from './open-store.js'
import { type LentRows, openLentRows } from './retained-rows.js'

type HighWater = Omit<HighWaterFile, 'last' | 'isUnused'>
const noHighWater: HighWater = {
  note() {},
  sync() {},
  syncBehind() {},
  isInPlace: async () => true,
  close() {},
}

export interface RecoveredNode {
  readonly verdict: Verdict
  readonly incarnationInfo: IncarnationInfo
  readonly storage: DispatcherStorage
  /** The modes of all buckets in which the node has objects, if the task asked for them. */
  readonly modes: readonly BucketMode[]
}

export class NodeData {
  memory: ObjectBuffer
  history: History = emptyHistory
  private readonly task: NodeTask
  private readonly ring: Ring
  private store: Store | undefined
  private highWater: HighWater = noHighWater
  private highWaterFound: number | undefined
  /** True if this node has never written to its store, because the cluster's first open was interrupted. */
  private isUnused = false
  private meta: Meta | undefined
  /** The disk-full error, if any. While it is set, this incarnation only reads the store. */
  private full: Error | undefined
  /** Set if part or all of the store was lost to corruption. */
  private corruption: Error | undefined
  /** True once `replaceStore` has run. */
  private isReplaced = false
  /** True if every unflushed object in memory is in the store's redo log. */
  private isLogged: boolean
  private objects: SharedArrayBuffer
  /** The result of adopting an earlier incarnation's memory. */
  private adopted: Adopted | undefined

  constructor(task: NodeTask) {
    this.task = task
    this.ring = ringFromJson(task.ring)
    this.isLogged = !task.hasPredecessor
    this.objects = task.shared.memories[task.node] as SharedArrayBuffer
    this.memory = new ObjectBuffer(this.objects, { wall, endOf })
  }

  /** Switches to a new object buffer. Call it before `recover`. */
  useMemory(objects: SharedArrayBuffer): void {
    this.adopted = undefined
    this.isLogged = !this.isReplaced
    this.objects = objects
    this.memory = new ObjectBuffer(objects, { wall, endOf })
  }

  /**
   * Adopts the memory left by the previous holder process. Returns false if another process has opened the
   * store since, because its rows may then be newer than the memory.
   */
  private takeOver(): boolean {
    const { node, incarnation } = ownerOf(this.objects)
    if (node !== this.task.node || incarnation !== this.meta?.incarnation) return false
    this.adopted = adoptMemory(this.memory)
    this.isLogged = false
    return true
  }

  private get storeOptions(): StoreOptions {
    const { store: kind, ring, writeBufferBytes, sharesThread } = this.task
    return {
      kind,
      writeBufferBytes,
      ...storeOptions(ring.nodes.length, availableParallelism()),
      ...(sharesThread && smallFootprint),
    }
  }

  get onlyReads(): boolean {
    return this.full !== undefined
  }

  /**
   * Opens the store read-only. This is allowed only if memory holds nothing that is missing from the store.
   * Otherwise, the node must wait until it can log those objects. The memory of a previous holder process is
   * discarded instead, as if it had not outlived that process.
   */
  private async openToRead(dir: string, error: Error): Promise<OpenedStore> {
    if (!isDiskFull(error) || this.task.hasPredecessor) throw error
    this.full = error
    return { store: await openStoreToRead(dir, this.storeOptions, error), corruption: undefined }
  }

  /** Opens the store and reports its metadata. */
  async open(): Promise<OpenReport> {
    const { dir } = this.task
    let store: Store
    if (dir === undefined) store = openLentRows(this.task.rows as LentRows)
    else {
      const opened = await openStore(dir, this.storeOptions).catch((error) => this.openToRead(dir, error))
      store = opened.store
      this.store = store
      this.corruption = opened.corruption
      await refuseHintsForHosts(store, dir)
      const highWater = openHighWater(`${dir}/${highWaterFile}`)
      this.highWaterFound = highWater.last?.sequence
      this.isUnused = highWater.isUnused
      this.highWater = highWater
    }
    this.store = store
    try {
      this.meta = await readMeta(store)
    } catch (error) {
      if (this.task.hasPredecessor) throw error
      await this.replaceStore(error as Error)
    }
    this.history = mergeHistories(decodeHistory(this.task.history), await readHistory(this.store))
    const needsMemory = this.task.isLeft && !this.takeOver()
    const latestStamp = this.adopted?.latestStamp ?? 0
    const { meta, highWaterFound: highWater, onlyReads } = this
    return {
      threadId,
      meta,
      highWater,
      isCorrupt: this.corruption !== undefined,
      latestStamp,
      needsMemory,
      onlyReads,
    }
  }

  /** Reopens the store read-only. Call it between `open` and `recover`. */
  async onlyRead(): Promise<void> {
    const { dir } = this.task
    if (dir === undefined || this.onlyReads) return
    await closeStore(this.store as Store)
    const reason = 'no space left on device of another node'
    this.store = (await this.openToRead(dir, new RingspunError('storage-unavailable', reason, { dir }))).store
  }

  /**
   * Restores memory, the redo log and the hash trees, and persists this incarnation's number. `sequenceSeen`
   * is the last batch of this node that the other nodes remember. `latestStamp` is the highest timestamp that
   * any node has written.
   */
  async recover(
    sequenceSeen: number,
    latestStamp: Timestamp,
    currentPeers: readonly NodeId[],
  ): Promise<RecoveredNode> {
    const { task, ring, memory } = this
    for (;;) {
      if (task.hasPredecessor) this.adopted ??= adoptMemory(memory)
      const { meta, corruption, full, adopted, highWaterFound: highWater } = this
      const store = this.store as Store
      const outcome = await new Promise<Recovered | NotRecovered>((resolve) => {
        const newborn = task.newborn || (this.isUnused && meta === undefined && sequenceSeen === 0)
        const found = {
          adopted,
          meta,
          highWater,
          peersSaw: sequenceSeen,
          latestStamp,
          corruption,
          full,
          newborn,
        }
        const incarnationInfo = { wall: wall(), incarnation: newIncarnation(), copies: task.copies }
        const begun = (incarnation: Incarnation, sequence: number) => {
          this.highWater.note(incarnation, sequence, true)
          setOwner(this.objects, { node: task.node, incarnation })
        }
        const isMemoryAlone = task.dir === undefined
        recover(
          { store, isMemoryAlone, memory, ring, currentPeers, ...found, ...incarnationInfo, begun },
          resolve,
        )
      })
      if ('incarnationInfo' in outcome) return this.begin(store, outcome)
      this.corruption = outcome.corruption
      // A write to SQLite reads pages too, so it can also meet corruption. After a restart, the start fails
      // instead, and the machine decides whether the other nodes can refill the store.
      const isUnusable = outcome.failed === 'to read' || (isCorruption(outcome.error) && !task.hasPredecessor)
      if (isUnusable) await this.replaceStore(outcome.error)
      else await this.readOnly(outcome.error)
    }
  }

  private async begin(
    store: Store,
    { verdict, incarnationInfo, ...found }: Recovered,
  ): Promise<RecoveredNode> {
    const { task, memory, ring, highWater, isLogged: logged, full } = this
    const storage = {
      memory,
      store: withFaults(store, task.experiment?.disk),
      highWater,
      logged,
      full,
      ...found,
    }
    return {
      verdict,
      incarnationInfo,
      storage,
      modes: task.findsBuckets ? await readModes({ store, memory, ring }, task.findsBuckets) : [],
    }
  }

  /**
   * Handles a write failure during recovery. An unwritable disk fails the start, which is safe because this
   * incarnation has not acknowledged anything yet. If the disk is merely full, the store is reopened
   * read-only instead.
   */
  private async readOnly(error: Error): Promise<void> {
    const { dir } = this.task
    if (this.onlyReads) throw error
    const reason = `${dir} cannot be written: ${error.message}`
    const failure = new RingspunError('storage-unavailable', reason, { dir }, error)
    if (dir === undefined || !isDiskFull(failure) || this.adopted !== undefined) throw failure
    await closeStore(this.store as Store)
    this.store = (await this.openToRead(dir, failure)).store
  }

  /**
   * Moves aside a store from which recovery failed, and opens an empty one. storage/missing-store.ts explains
   * when this is allowed.
   */
  private async replaceStore(error: Error): Promise<void> {
    const { dir } = this.task
    if (dir === undefined || this.isReplaced || this.onlyReads) throw error
    this.isReplaced = true
    await closeStore(this.store as Store)
    const { store, corruption } = await replaceCorruptStore(dir, this.storeOptions, error)
    this.store = store
    this.corruption = corruption
    this.meta = undefined
    this.isLogged = false
  }

  /** Fsyncs the high-water file. Throws if the node's directory has been deleted, renamed or replaced. */
  async syncHighWater(): Promise<void> {
    this.highWater.syncBehind()
    if (await this.highWater.isInPlace()) return
    const { dir } = this.task
    const reason = `${dir} was deleted, renamed or replaced while it was in use`
    throw new RingspunError('storage-unavailable', reason, { dir })
  }

  async close(): Promise<void> {
    const { store, highWater } = this
    this.store = undefined
    this.highWater = noHighWater
    try {
      if (store !== undefined) await closeStore(store)
      highWater.sync()
    } finally {
      highWater.close()
    }
  }
}

function withFaults(store: Store, faults: readonly Fault[] | undefined): Store {
  if (faults === undefined) return store
  const after = (delay: Millis, task: () => void) => void setTimeout(task, delay)
  return createFaultyStore(store, faults, { random: seededRandom(threadId), after })
}
