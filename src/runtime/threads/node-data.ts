// The data that a node keeps across restarts: its store, object buffer and high-water file. A new incarnation
// opens them, recovers what the previous one left, and determines which writes it may have lost.
//
// Invariant: an incarnation's number is on disk before it issues its first dot.

import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { threadId } from 'node:worker_threads'
import { RingspunError } from '../../base/errors.js'
import { seededRandom } from '../../base/random.js'
import { heapBytesFor, storeBytesFor } from '../../base/system/machine-memory.js'
import type { Incarnation, Millis } from '../../base/units.js'
import { decodeHistory, emptyHistory, type History, mergeHistories } from '../../core/membership/history.js'
import { type Ring, ringFromJson } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import { ownerOf, setOwner } from '../../storage/buffer/layout.js'
import { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import type { Compaction } from '../../storage/compaction.js'
import { syncDirectoryAsync } from '../../storage/directories.js'
import { createFaultyStore, type Fault } from '../../storage/faulty-store.js'
import {
  type HighWaterFile,
  highWaterFile,
  highWaterSyncEveryMs,
  openHighWater,
  type Slot,
} from '../../storage/high-water.js'
import type { Meta } from '../../storage/meta.js'
import { objectsFolder, olderStoresIn } from '../../storage/missing-store.js'
import type { Adopted, Verdict } from '../../storage/recovery.js'
import {
  checkpointStore,
  compactionOf,
  type LogScan,
  type OpenedStore,
} from '../../storage/redo-log/logged-store.js'
import { fitWriteBuffer } from '../../storage/rocksdb/preallocation.js'
import { includesAll } from '../../storage/row-ranges.js'
import type { ReaderOptions } from '../../storage/salvage/store-reader.js'
import { isCorruption, isDiskFull, type Store, StoreCorruption, untilDone } from '../../storage/store.js'
import type { BucketMode } from '../background/bucket-modes.js'
import { StoreUsage } from '../derived/store-usage.js'
import type { IncarnationInfo, NodeStorage } from '../ports.js'
import { RowCopy, type RowSource } from '../repair/copy-rows.js'
import { coverageOf } from '../repair/coverage.js'
import { pendingRepairOf, sourcesToRead } from '../repair/ledger.js'
import { asOutdated, type Survey } from '../repair/survey.js'
import { adoptMemory, type NotRecovered, type Recovered, recover } from '../restart/recover.js'
import { restoreUsage } from '../restart/restore-usage.js'
import { Generations } from '../shared/generations.js'
import { StatusTable } from '../shared/status-table.js'
import { staggered } from '../stagger.js'
import { now, setTimeout, nodeWall as wall } from './clock.js'
import type { OpenReport, StartFacts } from './control.js'
import { DamagedRows } from './damaged-rows.js'
import { newIncarnation } from './incarnation.js'
import { inspectStore } from './inspect-store.js'
import { ioThreads } from './io-threads.js'
import { isPoolShared } from './libuv-pool.js'
import type { NodeTask } from './node-task.js'
import {
  closeStore,
  openStore,
  openStoreToRead,
  readHistory,
  readMeta,
  readModes,
  refuseHintsForHosts,
  type StoreOptions,
  smallFootprint,
  storeOptions,
  withStaggeredSizes,
} from './open-store.js'
import { type LentRows, openLentRows } from './retained-rows.js'

type HighWater = Omit<HighWaterFile, 'last' | 'wasMissing' | 'isUnused'>
const noHighWater: HighWater = {
  note() {},
  async sync() {},
  syncBehind() {},
  isInPlace: async () => true,
  close() {},
}

export interface RecoveredNode {
  readonly verdict: Verdict
  readonly incarnationInfo: IncarnationInfo
  readonly storage: NodeStorage
  /** The modes of all buckets in which the node has objects, if the task asked for them. */
  readonly modes: readonly BucketMode[]
  /** The smallest replica count of the objects that a repair left behind, or 0 if there are none. */
  readonly discardedCopies: number
}

export class NodeData {
  memory: ObjectBuffer
  history: History = emptyHistory
  private readonly ring: Ring
  private store: Store | undefined
  private highWater: HighWater = noHighWater
  private highWaterFound: Slot | undefined
  /** The first fsync is due at once, because the file must name this incarnation. */
  private highWaterDue: Millis = 0
  /** True if this node has never written to its store, because the cluster's first open was interrupted. */
  private isUnused = false
  private meta: Meta | undefined
  /** The disk-full error, if any. While it is set, this incarnation only reads the store. */
  private full: Error | undefined
  /** Set if part or all of the store was lost to corruption. */
  private corruption: Error | undefined
  /** Set while the store is too corrupt to be opened. */
  private fault: string | undefined
  /** True if a store that was set aside has more gaps than were recorded for it. */
  private hasDecayedSource = false
  /** True if every unflushed object in memory is in the store's redo log. */
  private isLogged: boolean
  private objects: SharedArrayBuffer
  /** The result of adopting an earlier incarnation's memory. */
  private adopted: Adopted | undefined

  constructor(
    private readonly task: NodeTask,
    private readonly hasEnded: () => boolean,
  ) {
    this.ring = ringFromJson(task.ring)
    this.isLogged = !task.hasPredecessor
    this.objects = task.shared.memories[task.node] as SharedArrayBuffer
    this.memory = new ObjectBuffer(this.objects, { wall, endOf })
  }

  /** Switches to a new object buffer. Call it before `recover`. */
  useMemory(objects: SharedArrayBuffer): void {
    this.adopted = undefined
    this.isLogged = true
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
      cachedBytes: this.memory.capacityBytes,
      ...storeOptions(ring.nodes.length, availableParallelism()),
      ...(sharesThread && smallFootprint),
    }
  }

  /** Nodes in the application's own thread start no thread, and the holder process needs none. */
  get usesIoThread(): boolean {
    return this.task.dir !== undefined && this.task.gate !== undefined && isPoolShared()
  }

  get compaction(): Compaction | undefined {
    return this.onlyReads ? undefined : compactionOf(this.store)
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
    const { dir, newborn, hasNewStore } = this.task
    const mayBeEmpty = newborn || hasNewStore
    const ioStarted = this.usesIoThread ? ioThreads.serve(this.task.node) : undefined
    this.history = decodeHistory(this.task.history)
    if (dir === undefined) await this.useStore(openLentRows(this.task.rows as LentRows))
    else {
      const highWater = openHighWater(`${dir}/${highWaterFile}`)
      this.highWaterFound = highWater.last
      this.isUnused = highWater.isUnused
      this.highWater = highWater
      if (highWater.wasMissing) await syncDirectoryAsync(dir)
      const scan: LogScan = {}
      if (!mayBeEmpty && !this.isUnused)
        this.fault = await inspectStore(dir, { ...this.storeOptions, scan }, highWater.last, this.ring)
      try {
        if (this.fault === undefined) await this.openIn(dir, scan)
      } catch (error) {
        if (!isCorruption(error as Error)) throw error
        this.fault = (error as Error).message
      }
    }
    await ioStarted
    const needsMemory = this.task.isLeft && !this.takeOver()
    const latestStamp = this.adopted?.latestStamp ?? 0
    const { meta, onlyReads, isUnused, fault } = this
    return {
      threadId,
      meta,
      damage: fault,
      mayBeEmpty,
      isUnused,
      latestStamp,
      needsMemory,
      onlyReads,
    }
  }

  private async openIn(dir: string, scan: LogScan = {}): Promise<void> {
    const writeBufferBytes = await fitWriteBuffer(this.task.writeBufferBytes, dir, this.ring.nodes.length)
    const options = {
      ...withStaggeredSizes({ ...this.storeOptions, writeBufferBytes }, this.task.node),
      ...(this.usesIoThread && { io: ioThreads }),
      scan,
    }
    const opened = await openStore(dir, options).catch((error) => this.openToRead(dir, error))
    this.corruption = opened.corruption
    await this.useStore(opened.store)
    await refuseHintsForHosts(opened.store, dir)
  }

  private async useStore(store: Store): Promise<void> {
    this.store = store
    this.meta = await readMeta(store)
    this.history = mergeHistories(this.history, await readHistory(store))
  }

  /** Closes the store, and finds out which of its rows are readable. */
  async survey(): Promise<Survey> {
    const { store } = this
    this.store = undefined
    if (store !== undefined) await closeStore(store)
    const folder = join(this.task.dir as string, objectsFolder)
    const rows = await DamagedRows.open(folder, this.highWaterFound, this.readerOptions)
    const survey = await rows.survey().finally(() => rows.close())
    return this.hasDecayedSource ? asOutdated(survey) : survey
  }

  private get readerOptions(): ReaderOptions {
    const onProgress = () => {
      if (this.hasEnded())
        throw new RingspunError('closed', 'the node was stopped while it repaired its store')
    }
    return { ring: this.ring, onProgress }
  }

  /** Opens the store after a survey, or a new one if it has been set aside. */
  reopen(): Promise<void> {
    this.fault = undefined
    this.hasDecayedSource = false
    this.full = undefined
    return this.openIn(this.task.dir as string)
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
   * Restores memory, the redo log and the hash trees, and persists this incarnation's number. During a
   * repair, it first copies the rows of the stores that were set aside.
   */
  async recover(facts: StartFacts): Promise<RecoveredNode> {
    const { damage, purgedUntil } = facts
    const repair = pendingRepairOf(damage, this.task.node)
    if (repair === undefined) return this.recoverWith(facts, undefined)
    const dir = this.task.dir as string
    const older = olderStoresIn(
      dir,
      repair.sources.map(({ name }) => name),
    )
    const opened: DamagedRows[] = []
    const sources: RowSource[] = []
    try {
      for (const { name, ...origin } of sourcesToRead(damage, this.task.node, older)) {
        const rows = await DamagedRows.openSource(
          join(dir, name),
          origin.gaps,
          this.highWaterFound,
          this.readerOptions,
        )
        opened.push(rows)
        if (!includesAll(origin.gaps, rows.reader.gaps)) {
          this.hasDecayedSource = true
          throw new StoreCorruption(`${name} was corrupted further during the repair`)
        }
        sources.push(rows.asSource(origin))
      }
      this.isLogged = false
      const coverage = coverageOf(this.ring, damage, purgedUntil)
      return await this.recoverWith(facts, new RowCopy(sources, coverage, older.length > 0))
    } finally {
      for (const rows of opened) rows.close()
    }
  }

  private async recoverWith(
    { sequenceSeen, latestStamp, purgedUntil }: StartFacts,
    repair: RowCopy | undefined,
  ): Promise<RecoveredNode> {
    const { task, ring, memory } = this
    for (;;) {
      if (task.hasPredecessor) this.adopted ??= adoptMemory(memory)
      const { meta, corruption, full, adopted, highWaterFound } = this
      const store = this.store as Store
      const outcome = await new Promise<Recovered | NotRecovered>((resolve) => {
        const newborn = task.newborn || (this.isUnused && meta === undefined && sequenceSeen === 0)
        const found = {
          adopted,
          meta,
          highWater: highWaterFound?.sequence,
          peersSaw: sequenceSeen,
          latestStamp,
          corruption,
          full,
          newborn,
        }
        const incarnationInfo = {
          wall: wall(),
          incarnation: newIncarnation(),
          replicaCount: task.replicaCount,
        }
        const begun = (incarnation: Incarnation, sequence: number) => {
          this.highWater.note(incarnation, sequence, true)
          setOwner(this.objects, { node: task.node, incarnation })
        }
        const isMemoryAlone = task.dir === undefined
        const listMemory = task.shared.lists[task.node] as SharedArrayBuffer
        const parts = { store, isMemoryAlone, memory, listMemory, ring, repair, purgedUntil, begun }
        recover({ ...parts, ...found, ...incarnationInfo }, resolve)
      })
      if ('incarnationInfo' in outcome) return this.begin(store, outcome, repair?.discardedCopies ?? 0)
      this.corruption = outcome.corruption
      // A write to SQLite reads pages too, so it can also meet corruption. The machine then starts a repair.
      if (outcome.failed === 'to read' || isCorruption(outcome.error)) throw outcome.error
      await this.readOnly(outcome.error)
    }
  }

  private async begin(
    store: Store,
    { verdict, incarnationInfo, ...found }: Recovered,
    discardedCopies: number,
  ): Promise<RecoveredNode> {
    const { task, memory, ring, highWater, isLogged: logged, full } = this
    const storage = {
      memory,
      store: withFaults(store, task.experiment?.disk),
      highWater,
      logged,
      full,
      usage: task.dir === undefined ? await this.measure(store) : undefined,
      ...found,
    }
    return {
      verdict,
      incarnationInfo,
      storage,
      discardedCopies,
      modes: task.findsBuckets ? await readModes({ store, memory, ring }, task.findsBuckets) : [],
    }
  }

  private async measure(store: Store): Promise<StoreUsage> {
    const { memory, ring } = this
    const { shared, node, sharesThread } = this.task
    const status = new StatusTable(shared.status, shared.counters)
    memory.limits.preferStored()
    const sizes = {
      bufferBytes: memory.capacityBytes,
      storeBytes: storeBytesFor(ring.nodes.length, memory.capacityBytes),
      heapBytes: heapBytesFor(ring.nodes.length, sharesThread),
    }
    const usage = new StoreUsage(memory.limits, sizes, {
      wall,
      generations: new Generations(shared.generations),
      publish: (isNearlyFull) => status.setNearlyFull(node, isNearlyFull),
    })
    await untilDone((done) => restoreUsage(usage, { memory, store }, ring, done))
    return usage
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

  /** Fsyncs the high-water file when due. Throws if the node's directory was deleted, renamed or replaced. */
  async syncHighWater(): Promise<void> {
    const isDue = now() >= this.highWaterDue
    if (isDue) this.highWaterDue = now() + staggered(highWaterSyncEveryMs, this.task.node)
    this.highWater.syncBehind(isDue)
    if (await this.highWater.isInPlace()) return
    const { dir } = this.task
    const reason = `${dir} was deleted, renamed or replaced while it was in use`
    throw new RingspunError('storage-unavailable', reason, { dir })
  }

  /** Empties the store's logs after its last batch. A failure loses nothing, because they are fsynced. */
  async checkpoint(): Promise<void> {
    await checkpointStore(this.store).catch(() => {})
  }

  async close(): Promise<void> {
    const { store, highWater, compaction } = this
    this.store = undefined
    this.highWater = noHighWater
    try {
      await compaction?.stop()
      if (store !== undefined) await closeStore(store)
      await highWater.sync()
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
