// Reads r replicas from the object buffers of their nodes, without a message (Dynamo 4.5), on any thread with a gateway. It answers
// only in the plain case: r complete replicas have the key in memory, no node keeps a hint for them, and their objects are equal
// to the byte. Otherwise the gateway reads by messages.
//
// Invariant: a read by messages between the same two instants could have given the same answer (docs/internals/shared-reads.md).
// Only the first object is copied; the others are compared in place.

import { isReadable } from '../../actors/active-preference.js'
import type { GatewayState } from '../../actors/gateway/state.js'
import { onlyMalformed } from '../../base/bytes.js'
import type { Key, Millis, NodeId, Partition } from '../../base/units.js'
import { hintKey } from '../../core/protocol/hint.js'
import type { Get } from '../../core/protocol/read.js'
import { KeyWords } from '../../core/ring/hash.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { merge } from '../../core/versions/merge.js'
import type { Conflicts, StoredObject } from '../../core/versions/object.js'
import { decodeObject, hasValidChecksumIn } from '../../core/versions/object-codec.js'
import { ObjectCopy } from '../../storage/buffer/object-copy.js'
import { Prefetcher } from '../../storage/buffer/prefetch.js'
import { absent, copied, ObjectReader, placeWord, type ReadResult } from '../../storage/buffer/reader.js'
import { markOf, type ServingTable } from './serving-table.js'
import type { StatusTable } from './status-table.js'

/**
 * One read in so many starts at another place of the preference list, to find stale copies. All others start at the primary that is
 * first, so that reads of a key mostly use the same memory, which is in the processor's caches.
 */
const readsPerVisit = 64

/** Entries that are loaded together. More would push the first out of the cache before the last has arrived. */
const loadsMax = 256

interface SharedReadsOptions {
  readonly serving: ServingTable
  readonly status: Pick<StatusTable, 'isFenced' | 'fences'>
  /** The object buffer of a node's present life; undefined when this thread may not read it. */
  readonly memoryOf: (node: NodeId) => SharedArrayBuffer | undefined
  readonly now: () => Millis
  /** Whether the link to a node is cut on purpose. Such a node is not read. */
  readonly isCut: (node: NodeId) => boolean
  /** Keeps memory on this thread (see `ObjectCopy`). */
  readonly bind?: (memory: ArrayBufferLike) => void
}

export class SharedReads {
  /** The object of the last answer, until the next read. */
  readonly copy: ObjectCopy
  /** The first node that gave the last answer. */
  firstNode: NodeId = 0
  /** Whether the first replica is among those that gave the last answer. */
  private includesFirst = false
  private readonly options: SharedReadsOptions
  private readonly gateway: GatewayState
  /** The gateway's view of the nodes from which the fields below were made. */
  private nodes: GatewayState['nodes'] = []
  /** The readable life of each node; 0 for none. */
  private generations: number[] = []
  private readonly readers: (ObjectReader | undefined)[] = []
  private readonly memories: (SharedArrayBuffer | undefined)[] = []
  private reads = 0
  private readonly asked = new KeyWords()
  private readonly hint = new KeyWords()
  private loads = new Prefetcher(loadsMax)
  /** `fitIn` holds while all of these are the same. */
  private changes = -1
  private fences = -1
  private ring: GatewayState['ring']
  private isQuiet = false
  /** Begins anew when anything has changed that could send a read elsewhere (`checkView`). */
  era = 0
  /** By node and partition: the era in which the replica was found readable. */
  private readonly readableIn: (Int32Array | undefined)[] = []

  /** `gateway` is only read: it knows which nodes are healthy. */
  constructor(gateway: GatewayState, options: SharedReadsOptions) {
    this.gateway = gateway
    this.options = options
    this.copy = new ObjectCopy(options.bind)
  }

  /** Notes the memory that a read of this key will use. `load` then loads it for many keys at once. */
  expect(hash: number, r: number): void {
    const { ring } = this.gateway
    if (ring === undefined) return
    const list = preferenceList(ring, partitionOf(ring, hash))
    for (let place = 0; place < r; place++) this.readers[list[place] as NodeId]?.expect(hash, this.loads)
  }

  /** Loads the memory of all expected reads. They may then set `isLoaded`; those that begin later call `checkView` first. */
  load(): void {
    this.checkView()
    this.loads.load()
  }

  /** Checks ring, nodes and fences before any object buffer is read: later changes are concurrent with the read. */
  checkView(): void {
    const { ring, nodes } = this.gateway
    if (nodes !== this.nodes) this.updateNodes(nodes)
    if (ring !== undefined && (ring !== this.ring || !this.isUnchanged())) this.beginEra(ring)
  }

  /** `copied`: the object is in `copy`. `absent`: the key does not exist. Undefined: the gateway must read by messages. */
  read(sought: KeyWords, n: number, r: number, isLoaded = false): ReadResult {
    const { options, copy } = this
    if (!isLoaded) this.checkView()
    const { ring } = this
    if (ring === undefined || !this.isQuiet) return undefined
    const partition = partitionOf(ring, sought.hash)
    const list = preferenceList(ring, partition)
    const places = Math.min(n, list.length)
    let place = this.firstPlace(places, r)
    // For a single replica, loading ahead gains nothing.
    if (r > 1 && !isLoaded) {
      this.expect(sought.hash, r)
      this.loads.load()
    }
    let answer: ReadResult
    let vouched = 0
    this.includesFirst = false
    for (let tries = places; tries > 0 && vouched + tries >= r; tries--) {
      const node = list[place] as NodeId
      place = place + 1 === places ? 0 : place + 1
      if (this.readableIn[node]?.[partition] !== this.era && !this.isReadableReplica(node, partition, ring))
        continue
      if (options.isCut(node)) continue
      const reader = this.readers[node] as ObjectReader
      if (answer === undefined) {
        answer = reader.copyInto(sought, copy)
        if (answer === undefined) continue
        this.firstNode = node
      } else {
        const same = answer === absent ? reader.isAbsent(sought) : reader.matches(sought, copy)
        if (same === undefined) continue
        if (!same) return undefined
      }
      if (node === list[0]) this.includesFirst = true
      if (++vouched === r) return answer === absent && !this.isUnchanged() ? undefined : answer
    }
    return undefined
  }

  /** Implements `Turn.primaryCopies`. Unlike `read`, it needs all n primaries, and accepts copies that differ. */
  primaryCopies(key: Key, hash: number, n: number): (Uint8Array | undefined)[] | undefined {
    const { asked, copy } = this
    this.checkView()
    const { ring } = this
    if (ring === undefined || !this.isQuiet) return undefined
    const partition = partitionOf(ring, hash)
    const list = preferenceList(ring, partition)
    if (list.length < n) return undefined
    asked.pack(key)
    asked.hash = hash
    const copies: (Uint8Array | undefined)[] = []
    let last: Uint8Array | undefined
    for (let slot = 0; slot < n; slot++) {
      const node = list[slot] as NodeId
      const isKnown = this.readableIn[node]?.[partition] === this.era
      if (!(isKnown || this.isReadableReplica(node, partition, ring)) || this.options.isCut(node))
        return undefined
      const reader = this.readers[node] as ObjectReader
      if (last === undefined || reader.matches(asked, copy) !== true) {
        const found = reader.copyInto(asked, copy)
        if (found === undefined) return undefined
        last = found === absent ? undefined : copy.value
      }
      copies.push(last)
    }
    return this.isUnchanged() ? copies : undefined
  }

  /** Notes where the object of the last answer lies, which was read from one replica, at `at` of `places`. */
  notePlace(places: Int32Array, at: number): void {
    const { firstNode } = this
    places[at + placeWord.node] = firstNode
    this.readers[firstNode]?.notePlace(places, at)
  }

  /** Whether a read of one replica in the same era would find the object there that was found at this place. */
  isCurrent(places: Int32Array, at: number): boolean {
    const node = places[at + placeWord.node] as NodeId
    return !this.options.isCut(node) && (this.readers[node] as ObjectReader).isCurrent(places, at)
  }

  countUse(places: Int32Array, at: number): void {
    this.readers[places[at + placeWord.node] as NodeId]?.countUse(places, at)
  }

  /** An old owner deletes its copies some time after a transfer, so a missing key proves nothing if anything has changed. */
  private isUnchanged(): boolean {
    const { serving, status } = this.options
    return serving.changes() === this.changes && status.fences() === this.fences
  }

  /** Whether the last answer, for this hash, includes all writes of this thread. With r + w <= n its replicas may lack one (see `latest`). */
  isEnough(hash: number, n: number, r: number, w: number): boolean {
    if (r + w > n) return true
    const { unseenWrites } = this.gateway
    return this.includesFirst && (unseenWrites.isEmpty || !unseenWrites.has(hash, this.options.now()))
  }

  /** Whether `copy` is undamaged. Two equal copies verify each other; a single one needs the checksum of its words, or its own. */
  isVerified(hash: number, r: number): boolean {
    const { copy } = this
    return r > 1 || copy.isWhole || hasValidChecksumIn(copy.data, hash, copy.valueStart, copy.valueEnd)
  }

  /**
   * The object of the last answer, `found`, merged as the bucket wants it. Unless `isEnough`, with this thread's own writes added.
   * Throws `Malformed` when the checksum of the copy is wrong.
   */
  object(
    found: typeof copied | typeof absent,
    sought: KeyWords,
    n: number,
    conflicts: Conflicts,
    isEnough: boolean,
  ): StoredObject | undefined {
    const known =
      found === absent ? undefined : merge(undefined, decodeObject(this.copy.value, sought.hash), conflicts)
    return isEnough ? known : this.latest(sought, n, conflicts, known)
  }

  /**
   * Merges `known` with the copies in memory of all replicas, and with hints for them: even of nodes that are incomplete or have
   * just died. One of these copies has each write of this thread.
   */
  latest(sought: KeyWords, n: number, conflicts: Conflicts, known?: StoredObject): StoredObject | undefined {
    const { ring } = this.gateway
    if (ring === undefined) return known
    const list = preferenceList(ring, partitionOf(ring, sought.hash))
    const atFirst = this.mergeFrom(list[0] as NodeId, sought, conflicts, undefined)
    let object = known === undefined ? atFirst : merge(atFirst, known, conflicts)
    for (let place = 0; place < n && place < list.length; place++) {
      const owner = list[place] as NodeId
      if (place > 0) object = this.mergeFrom(owner, sought, conflicts, object)
      if (!this.options.serving.hasHints(owner)) continue
      const { hint } = this
      hint.pack(hintKey(owner, sought.text as Key))
      hint.hash = sought.hash
      for (const node of list) if (node !== owner) object = this.mergeFrom(node, hint, conflicts, object)
    }
    if (object !== undefined && object === atFirst) this.gateway.unseenWrites.forget(sought.hash)
    return object
  }

  private mergeFrom(
    node: NodeId,
    sought: KeyWords,
    conflicts: Conflicts,
    known: StoredObject | undefined,
  ): StoredObject | undefined {
    const { copy, options } = this
    if (options.isCut(node) || this.readerOf(node)?.copyInto(sought, copy) !== copied) return known
    try {
      return merge(known, decodeObject(copy.value, sought.hash), conflicts)
    } catch (error) {
      // A damaged copy is ignored here. A read of that replica finds and repairs it.
      onlyMalformed(error)
      return known
    }
  }

  /** Adds this thread's own writes to an answer by messages, since the replicas that answered may not have them yet. */
  withOwnWrites(
    { key, hash, n, r, conflicts }: Get,
    w: number,
    known: StoredObject | undefined,
  ): StoredObject | undefined {
    const { ring } = this.gateway
    if (ring === undefined || r + w > n) return known
    this.asked.pack(key)
    this.asked.hash = hash
    return this.latest(this.asked, n, conflicts, known)
  }

  private firstPlace(places: number, r: number): number {
    // A single replica is not compared with others.
    if (r === 1) return 0
    this.reads = (this.reads + 1) & 0x3fff_ffff
    return this.reads % readsPerVisit === 0 ? (this.reads / readsPerVisit) % places : 0
  }

  /** The ring, a fence or the serving table has changed, so every replica must be checked again. */
  private beginEra(ring: Ring): void {
    this.changes = this.options.serving.changes()
    this.fences = this.options.status.fences()
    this.ring = ring
    this.isQuiet = ring.change === undefined && this.options.serving.isEpoch(ring.epoch)
    if (this.era === 0x7fff_ffff) this.readableIn.length = 0
    this.era = (this.era % 0x7fff_ffff) + 1
  }

  /** Whether the node is a complete replica of the partition in its present life, and lacks no write. */
  private isReadableReplica(node: NodeId, partition: Partition, ring: Ring): boolean {
    const { serving, status } = this.options
    const generation = this.generations[node] ?? 0
    if (generation === 0 || !serving.isServed(node, partition, markOf(generation, ring.epoch))) return false
    if (status.isFenced(node, generation) || serving.hasHints(node)) return false
    this.readableIn[node] ??= new Int32Array(ring.partitions)
    const fitIn = this.readableIn[node] as Int32Array
    fitIn[partition] = this.era
    return true
  }

  /** The gateway has news of the nodes: determines which of them may be read. */
  private updateNodes(nodes: GatewayState['nodes']): void {
    const { gateway } = this
    this.nodes = nodes
    this.changes = -1
    this.generations = Array.from({ length: Math.max(nodes.length, 1) }, () => 0)
    for (const view of nodes) {
      if (view === undefined || !isReadable(gateway, view.node)) continue
      const { node, generation } = view
      if (this.readerOf(node) !== undefined) this.generations[node] = generation
    }
  }

  private readerOf(node: NodeId): ObjectReader | undefined {
    const { memories, readers } = this
    const memory = this.options.memoryOf(node)
    if (memory !== memories[node]) {
      memories[node] = memory
      readers[node] = memory && new ObjectReader(memory)
      // Places in the old memory hold no longer, so the next read begins an era.
      this.changes = -1
      // The prefetcher refers to the old memory, and would keep it alive.
      this.loads = new Prefetcher(loadsMax)
    }
    return readers[node]
  }
}
