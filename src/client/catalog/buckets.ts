// The properties of all buckets. Explicitly given properties override the cluster's defaults. The owning
// thread stores them in buckets.json, and attached threads keep a copy in memory.
//
// Invariants: a change takes effect only if it was stored. A bucket keeps the mode (`conflicts`) of its first
// use, whatever options the cluster is opened with later. A bucket without a mode in buckets.json uses
// siblings. So does a bucket that is not in the file, unless its objects show otherwise or it belongs to a
// cache.

import { RingspunError } from '../../base/errors.js'
import { cacheBucketPrefix, generationMax } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { ReplicaCountsChanged } from '../../core/protocol/replica-count.js'
import type { ExactQuorums } from '../../core/quorum/transition.js'
import type { Conflicts } from '../../core/versions/object.js'
import { corruptFile, type DataDirectory, bucketsFile as file } from '../../storage/data-directory.js'
import type { BucketProperties } from '../api/api.js'
import { memoryForLimits } from '../arguments/default-sizes.js'
import { areSameIndexes, type Indexes } from '../arguments/indexes.js'
import {
  checkBucketName,
  isBucketName,
  isCacheBucket,
  isDatabaseBucket,
  isStoredName,
} from '../arguments/keys.js'
import { type ClusterSettings, checkBucketOptions, checkProperties } from '../arguments/options.js'
import { BucketGenerations } from './bucket-generations.js'
import { checkMemories, nodeLimits } from './bucket-memory.js'
import {
  corruptBucketsFile,
  everyBucket,
  type FileSummary,
  generationsFeature,
  hasQuorums,
  readBuckets,
} from './buckets-file.js'
import { definedOf, fitDefaults, withoutNone } from './given-properties.js'
import {
  cacheProperties,
  type Demand,
  isManaged,
  isPlainCache,
  managedProperties,
  wantedQuorums,
} from './internal-buckets.js'

/**
 * The indexes of each bucket. They have their own file so that earlier versions, which do not support
 * indexes, can ignore it and still open the directory.
 */
const indexesFile = 'indexes.json'
/** The feature a directory requires once it has an exact bucket, which older versions would see as plain. */
const exactFeature = 'exact'

/** The mode of a bucket, read from its objects. */
export interface FoundMode {
  readonly bucket: string
  readonly conflicts: Conflicts
}

export class Buckets {
  /** The explicitly given properties. Defaults are not stored, as the next open may use different ones. */
  private readonly given = new Map<string, Partial<BucketProperties>>()
  private readonly effective = new Map<string, BucketProperties>()
  /** True if the file lists every bucket with objects, so that any other bucket is new. */
  private areAllNamed: boolean
  /** False for a directory of an earlier release, until its buckets have been found (`takeFound`). */
  private areAllRecorded: boolean
  /** The buckets that need not be recorded before a write. */
  private recorded = new Set<string>()
  /** True while indexes.json may still have the indexes of a dropped bucket. */
  private hasDroppedIndexes = false
  /** The buckets that are being converted or dropped, and accept no writes. */
  readonly frozen = new Set<string>()
  /** The buckets that were dropped, and accept no writes until they are opened again. */
  readonly dropped = new Set<string>()
  /** The dropped names that have only been opened without options since. They can still become exact. */
  readonly reopened = new Set<string>()
  /** Tells the buckets of one name apart. The number is the generation that the name's last drop started. */
  readonly creations = new Map<string, number>()
  /** How often each bucket has been cleared. */
  readonly generations = new BucketGenerations({
    isInMemory: (name) => this.get(name).durability === 'memory',
    hasHome: (name) => this.get(name).home === 'all',
    write: (isRoutine) => this.storeGenerations(isRoutine),
  })

  /** Called just before storing that a bucket now has a home. */
  joinsHome: () => void = () => {}

  /** Called after given properties have been stored. */
  changed: (name: string, given: Partial<BucketProperties>) => void = () => {}

  /** Called after a bucket was dropped. */
  removed: (name: string) => void = () => {}

  /** Called after the mode of an existing bucket has changed. */
  modeChanged: (name: string, from: Conflicts, to: Conflicts) => void = () => {}

  /** Only the owning thread knows this. Other threads estimate it until they receive its decision. */
  demand = (): Demand => ({ nodes: this.settings.nodes, n: this.settings.defaults.n, transactional: [] })

  constructor(
    private readonly settings: ClusterSettings,
    private readonly directory: DataDirectory | undefined,
  ) {
    this.areAllNamed = directory?.created === true && settings.defaults.conflicts === 'last-write-wins'
    this.areAllRecorded = directory?.created !== false
    if (directory === undefined) return
    const { [everyBucket]: every, ...stored } = readBuckets(directory)
    const { named, recorded, dropped, creations } = (every ?? {}) as FileSummary
    for (const [name, creation] of Object.entries(creations ?? {}))
      if (Number.isInteger(creation)) this.creations.set(name, creation)
    this.areAllNamed ||= named === true
    this.areAllRecorded ||= recorded === true
    for (const [name, { generation, ...properties }] of Object.entries(stored)) {
      if (generation !== undefined) {
        if (!Number.isInteger(generation) || generation < 1 || generation > generationMax)
          throw corruptBucketsFile(directory, `: bucket ${name}`)
        this.generations.stored.set(name, generation)
      }
      try {
        if (Array.isArray(dropped) && dropped.includes(name)) this.dropped.add(name)
        else this.apply(name, checkBucketOptions(properties))
      } catch (error) {
        // The caller did not pass this option, so the message names the file.
        const how = `bucket ${name}: ${(error as Error).message}`
        if ((error as RingspunError).code !== 'quorum-invalid' || !hasQuorums(properties))
          throw corruptBucketsFile(directory, `: ${how}`, error)
        const reason = `${how}; these settings come from ${directory.path}/${file} and the options of Cluster.open`
        throw new RingspunError('quorum-invalid', reason, { bucket: name }, error)
      }
    }
    this.recorded = new Set(this.given.keys())
    this.readIndexes(directory)
    const homed = this.homed()
    if (settings.home !== undefined || homed.length === 0) return
    const reason = `${directory.path} has buckets with a home (${homed[0]}): open it with the same home option as before`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }

  get(name: string): BucketProperties {
    const known = this.effective.get(name)
    if (known !== undefined) return known
    if (!isStoredName(name)) checkBucketName(name)
    if (this.dropped.has(name)) return this.inspect(name)
    if (isManaged(name)) return this.set(name, { exact: true })
    const first = this.firstProperties(name)
    const effective = this.apply(name, first)
    if (first.conflicts !== undefined && this.isListed(name))
      this.storeOrRevert(name, undefined, () => this.store())
    return effective
  }

  /** Returns the properties that a bucket has or would get. Unlike `get`, it never creates the bucket. */
  inspect(name: string): BucketProperties {
    return this.effective.get(name) ?? this.resolve(name, this.firstProperties(name))
  }

  /** Returns whether a bucket has ever been used, in this process or an earlier one. */
  has(name: string): boolean {
    return this.effective.has(name)
  }

  /** Returns undefined while the name is dropped. */
  creationOf(name: string): number | undefined {
    return this.dropped.has(name) ? undefined : (this.creations.get(name) ?? 0)
  }

  /** Returns the defaults that a new bucket with these properties would get. */
  defaultsFor(given: Partial<BucketProperties>): BucketProperties {
    return fitDefaults(this.settings.defaults, given)
  }

  /** Whether `record` must precede a write. A bucket with given properties is stored when it gets them. */
  needsRecord(name: string): boolean {
    if (this.reopened.has(name)) return true
    if (this.recorded.has(name)) return false
    if (this.inspect(name).durability === 'memory') return false
    if (Object.keys(this.given.get(name) ?? this.firstProperties(name)).length === 0) return true
    this.recorded.add(name)
    return false
  }

  /** Lists the bucket in the file, so that a later process cannot mistake it for a new one. */
  record(name: string): void {
    this.reopened.delete(name)
    if (this.recorded.has(name)) return
    this.set(name, {})
    this.store()
    this.recorded.add(name)
  }

  /** Returns the properties that a conversion gives the bucket, or throws if it cannot be converted. */
  exactVersionOf(name: string): BucketProperties {
    const current = this.get(name)
    const { n, r, w } = current
    return this.resolve(name, { ...current, exact: true, r: Math.max(r, n - w + 1), dw: w })
  }

  /** Removes the bucket's keys and properties in one write. */
  drop(name: string): void {
    const before = this.given.get(name)
    const refuse = (why: string) =>
      new RingspunError('option-invalid', `bucket ${name} cannot be dropped, because ${why}`, {
        bucket: name,
      })
    if (this.get(name).home === 'all') throw refuse('it has a home, and other hosts would restore its keys')
    const generation = this.generations.following(name)
    if (generation === undefined) throw refuse('too many buckets have been cleared or dropped')
    this.storeOrRevert(name, before, () => {
      this.forget(name)
      this.creations.set(name, generation)
      this.generations.stored.set(name, generation)
      this.storeGenerations(generation > 1)
    })
    this.hasDroppedIndexes ||= before?.indexes !== undefined
    // An application may drop and recreate the bucket at every start.
    if (this.hasDroppedIndexes && generation > 1) this.directory?.unwatch(indexesFile)
    this.generations.publish(name, generation)
    this.removed(name)
  }

  /** Marks the bucket as dropped, in memory only. */
  forget(name: string): void {
    this.reset(name, undefined)
    this.recorded.delete(name)
    this.reopened.delete(name)
    this.dropped.add(name)
  }

  /**
   * What the nodes must read from their objects (`takeFound`) before any bucket is used: the modes of the
   * buckets, or only their names.
   */
  get missing(): 'modes' | 'names' | undefined {
    const { directory, areAllNamed, areAllRecorded, settings } = this
    if (directory !== undefined && !areAllNamed && settings.defaults.conflicts === 'last-write-wins')
      return 'modes'
    return areAllRecorded || areAllNamed ? undefined : 'names'
  }

  /** Stores the buckets that have objects. Returns those whose mode is not the cluster's default. */
  takeFound(modes: Iterable<FoundMode>): string[] {
    const found = [...modes].filter(({ bucket }) => isStoredName(bucket))
    const unknown = found.filter(({ bucket }) => !this.has(bucket) && !this.dropped.has(bucket))
    if (this.missing === 'modes') return this.storeModes(unknown)
    for (const { bucket } of unknown) if (isBucketName(bucket)) this.apply(bucket, {})
    this.areAllRecorded = true
    try {
      if (found.length > 0) this.store()
    } catch {
      // The cluster must open on a full disk too. The next open repeats the search.
    }
    return []
  }

  private storeModes(modes: readonly FoundMode[]): string[] {
    for (const { bucket, conflicts } of modes)
      this.apply(bucket, isCacheBucket(bucket) ? cacheProperties : { conflicts })
    this.areAllNamed = true
    this.store()
    const { conflicts } = this.settings.defaults
    return this.list().flatMap(({ name, properties }) => (properties.conflicts === conflicts ? [] : name))
  }

  /** Returns the properties to store at a bucket's first use: its mode, if a later open could change it. */
  private firstProperties(name: string): Partial<BucketProperties> {
    if (isCacheBucket(name)) return cacheProperties
    if (isManaged(name)) return this.firstManaged(name, {})
    if (isDatabaseBucket(name)) return { conflicts: 'last-write-wins' }
    const { conflicts } = this.settings.defaults
    if (name === 'default' || (conflicts === 'siblings' && !this.areAllNamed)) return {}
    return { conflicts }
  }

  private firstManaged(name: string, asked: Partial<BucketProperties>): BucketProperties {
    const quorums = wantedQuorums(name, asked, this.demand())
    return managedProperties(quorums, this.settings.diskless === undefined)
  }

  /**
   * Removes the quorums from a change to a managed bucket, and completes its first properties. A bucket that
   * is not exact yet has only been read, so it starts over.
   */
  private withManaged(name: string, asked: Partial<BucketProperties>): Partial<BucketProperties> {
    const { n: _n, r: _r, w: _w, dw: _dw, ...others } = asked
    if (this.isManaged(name)) return others
    // Four places are kept for locks and transactions.
    if (!isManaged(name) && this.managed().length + 4 >= limits.managedBucketsMax) {
      const reason = `bucket ${name} cannot hold queues: the limit of such buckets is reached`
      throw new RingspunError('option-invalid', reason, { option: 'bucket', limit: limits.managedBucketsMax })
    }
    if (this.effective.get(name)?.exact) return others
    return { ...this.firstManaged(name, asked), ...definedOf(others), exact: true }
  }

  /** Whether the bucket exists, and the cluster chooses its quorums. */
  isManaged(name: string): boolean {
    const properties = this.effective.get(name)
    return properties?.exact === true && isManaged(name, properties)
  }

  managed(): string[] {
    return this.names().filter((name) => this.isManaged(name))
  }

  /** Stores one step of a managed bucket's transition (managed-quorums.ts). */
  setQuorums(name: string, { n, r, w }: ExactQuorums): void {
    this.set(name, { n, r, w, dw: w }, true)
  }

  /** Whether buckets.json needs an entry for the bucket. */
  private isListed(name: string): boolean {
    const given = this.given.get(name)
    return given !== undefined && (!isPlainCache(name, given) || this.generations.stored.has(name))
  }

  /**
   * Runs the writes for a change that was already applied in memory. If one fails, the bucket reverts to its
   * properties from `before`, so that a second attempt counts as a change again.
   */
  private storeOrRevert(
    name: string,
    before: Partial<BucketProperties> | undefined,
    write: () => void,
  ): void {
    const { stored } = this.generations
    const generation = stored.get(name)
    const creation = this.creations.get(name)
    const hasNewIndexes = this.given.get(name)?.indexes !== before?.indexes
    try {
      write()
    } catch (error) {
      this.reset(name, before)
      if (generation !== undefined) stored.set(name, generation)
      else stored.delete(name)
      if (creation !== undefined) this.creations.set(name, creation)
      else this.creations.delete(name)
      try {
        // A file may have been replaced before the failure.
        this.store()
        if (hasNewIndexes) this.storeIndexes()
      } catch {
        // The first error already describes the problem with the disk.
      }
      throw error
    }
  }

  /** Replaces the given properties in memory only. Undefined makes the bucket unknown or dropped again. */
  reset(name: string, given: Partial<BucketProperties> | undefined): void {
    if (given !== undefined) return void this.apply(name, given)
    this.given.delete(name)
    this.effective.delete(name)
    if (this.creations.has(name)) this.dropped.add(name)
  }

  givenOf(name: string): Partial<BucketProperties> | undefined {
    return this.given.get(name)
  }

  private store(): void {
    if (this.directory === undefined) return
    // A new bucket with the name of a dropped one must not find that bucket's indexes after a crash.
    if (this.hasDroppedIndexes) this.storeIndexes()
    const { stored } = this.generations
    const dropped = [...stored.keys()].filter((name) => !this.given.has(name))
    const summary: FileSummary = {
      ...(this.areAllNamed ? { named: true } : this.areAllRecorded && { recorded: true }),
      ...(dropped.length > 0 && { dropped }),
      ...(this.creations.size > 0 && { creations: Object.fromEntries(this.creations) }),
    }
    const listed = this.names().filter((name) => this.isListed(name))
    // JSON omits undefined properties.
    const all = [...listed, ...dropped].map((name) => [
      name,
      { ...this.given.get(name), indexes: undefined, generation: stored.get(name) },
    ])
    this.directory.writeJson(file, { [everyBucket]: summary, ...Object.fromEntries(all) })
    this.recorded = new Set(listed)
  }

  /**
   * Reads the stored indexes. It skips buckets that an earlier version has since switched to siblings, which
   * cannot have indexes.
   */
  private readIndexes(directory: DataDirectory): void {
    const stored = (directory.readJson(indexesFile) ?? {}) as Readonly<Record<string, Indexes>>
    try {
      for (const [name, indexes] of Object.entries(stored)) {
        this.hasDroppedIndexes ||= this.dropped.has(name)
        if (this.effective.get(name)?.conflicts !== 'last-write-wins') continue
        this.apply(name, checkBucketOptions({ ...this.given.get(name), indexes }))
      }
    } catch (error) {
      throw corruptFile(directory.path, indexesFile, '', error)
    }
  }

  private storeIndexes(): void {
    const all = [...this.given].flatMap(([name, { indexes }]) => (indexes ? [[name, indexes]] : []))
    this.directory?.writeJson(indexesFile, Object.fromEntries(all))
    this.hasDroppedIndexes = false
  }

  private storeGenerations(isRoutine: boolean): void {
    const { directory } = this
    if (directory === undefined) return
    if (!directory.identity.needs.includes(generationsFeature)) {
      // A directory that requires generations but has no file counts as corrupt, so the file is created
      // first.
      if (directory.readJson(file) === undefined) directory.writeJson(file, {})
      directory.need(generationsFeature)
    }
    // Version 0.1.0 logs a repair when it finds the file unwatched, so a one-time change leaves it in place.
    if (isRoutine) directory.unwatch(file)
    this.store()
  }

  /**
   * Changes the given properties, keeps the others, and returns once they are on disk. `isDecided` means that
   * the owning thread has already accepted the change, even if this thread used the bucket with other
   * properties before it was notified.
   */
  set(name: string, asked: Partial<BucketProperties>, isDecided = false): BucketProperties {
    if (!isStoredName(name)) checkBucketName(name)
    const isInternal = !isDecided && (this.isManaged(name) || isManaged(name, asked))
    const properties = isInternal ? this.withManaged(name, asked) : asked
    if (!this.isChange(name, properties))
      return this.dropped.delete(name) ? this.reopen(name) : this.get(name)
    const isUnused = this.reopened.has(name)
    const startsOver = isUnused || (isInternal && this.effective.get(name)?.exact !== true)
    if (!isDecided && !startsOver) this.checkExact(name, properties)
    if (properties.home === 'all') this.checkHome(name)
    // An exact bucket uses last-write-wins, whatever the default is.
    const first = properties.exact === true ? {} : this.firstProperties(name)
    const before = this.given.get(name)
    const wasListed = this.isListed(name)
    const { conflicts: mode, home } = this.effective.get(name) ?? {}
    const wanted = definedOf(properties)
    const { nodes, memory } = this.settings
    if (properties.memory)
      checkMemories(this.effective, name, properties.memory, memoryForLimits(nodes, memory))
    const effective = this.apply(name, withoutNone({ ...(isUnused ? first : (before ?? first)), ...wanted }))
    // An exact bucket stores all its properties, so that its quorums do not change with later defaults.
    if (effective.exact) this.apply(name, effective)
    this.storeOrRevert(name, before, () => {
      if (effective.exact) this.directory?.need(exactFeature)
      if (effective.home === 'all' && home !== 'all') this.joinsHome()
      if (effective.durability !== 'memory') this.generations.becomesDurable(name)
      if (wasListed || this.isListed(name)) this.store()
      if (properties.indexes !== undefined) this.storeIndexes()
    })
    if (!startsOver && mode !== undefined && mode !== effective.conflicts)
      this.modeChanged(name, mode, effective.conflicts)
    this.reopened.delete(name)
    this.changed(name, wanted)
    return this.get(name)
  }

  private reopen(name: string): BucketProperties {
    const properties = this.get(name)
    this.reopened.add(name)
    this.changed(name, {})
    return properties
  }

  /**
   * Refuses changes to `exact` and to the quorums of an exact bucket, which are fixed at first use. A thread
   * that learned of such a change late would bypass the decider.
   */
  private checkExact(name: string, properties: Partial<BucketProperties>): void {
    const known = this.effective.get(name)
    if (known === undefined) return
    const { exact = false } = known
    const fixed = exact
      ? (['exact', 'n', 'w', 'dw', 'conflicts', 'durability'] as const)
      : (['exact'] as const)
    for (const option of fixed) {
      const wanted = properties[option]
      if (wanted === undefined || wanted === (option === 'exact' ? exact : known[option])) continue
      // Without a directory, an exact bucket that asks for 'memory' is stored with 'os'.
      if (wanted === 'memory' && this.settings.dir === undefined) continue
      const how = exact ? 'is exact' : 'was used before, and is not exact'
      const convert = exact ? '' : `, or convert it with cluster.admin.makeExact('${name}')`
      const reason = `bucket ${name} ${how}: ${option} can no longer be changed. Use another bucket name${convert}`
      throw new RingspunError('option-invalid', reason, { option })
    }
  }

  /** Refuses a home if the cluster has none or if too many buckets would have one to reopen the directory. */
  private checkHome(name: string): void {
    const homed = this.homed()
    let reason: string | undefined
    if (this.settings.home === undefined)
      reason = `bucket ${name} cannot have a home, because the cluster has none: set the home option of Cluster.open`
    else if (homed.length >= limits.homedBucketsMax && !homed.includes(name))
      reason = `bucket ${name} cannot have a home: the limit of ${homed.length} such buckets is reached`
    if (reason !== undefined) throw new RingspunError('option-invalid', reason, { option: 'home' })
  }

  /** Returns true if any of the properties is new, or differs from its previous value. */
  isChange(name: string, properties: Partial<BucketProperties>): boolean {
    const before = this.given.get(name) ?? {}
    return Object.entries(withoutNone(properties, before)).some(
      ([key, value]) =>
        value !== undefined &&
        before[key as keyof BucketProperties] !== value &&
        !(key === 'indexes' && areSameIndexes(value as Indexes, before.indexes)),
    )
  }

  /** The buckets that have a home. */
  homed(): string[] {
    return [...this.effective].flatMap(([name, { home }]) => (home === 'all' ? name : []))
  }

  allGiven(): readonly (readonly [string, Partial<BucketProperties>])[] {
    return [...this.given]
  }

  private apply(name: string, given: Partial<BucketProperties>): BucketProperties {
    const effective = this.resolve(name, given)
    this.given.set(name, given)
    this.effective.set(name, effective)
    this.dropped.delete(name)
    return effective
  }

  private resolve(name: string, given: Partial<BucketProperties>): BucketProperties {
    const { defaults, nodes, diskless } = this.settings
    const conflicts = name === 'default' || given.exact === true ? 'last-write-wins' : 'siblings'
    const base = isCacheBucket(name) ? cacheProperties : fitDefaults({ ...defaults, conflicts }, given)
    // A managed bucket also uses the nodes that have joined since the cluster was opened.
    const nMax = isManaged(name, given) ? limits.nodesMax : nodes
    // The object is frozen because callers receive it, and modifying it would affect later requests.
    return Object.freeze(checkProperties(given, base, nMax, diskless))
  }

  /** Lists the application's buckets, without those of caches and Redis databases. */
  list(): { readonly name: string; readonly properties: BucketProperties }[] {
    const own = [...this.effective].filter(([name]) => isBucketName(name))
    return own.map(([name, properties]) => ({ name, properties }))
  }

  names(): readonly string[] {
    return [...this.effective.keys()]
  }

  /** Returns the message that tells the nodes each bucket's n. */
  copiesChanged(): ReplicaCountsChanged {
    const { n: defaultN } = this.settings.defaults
    const nByBucket = [...this.effective].flatMap(([name, { n }]) =>
      n === defaultN || name.startsWith(cacheBucketPrefix) ? [] : [[name, n] as const],
    )
    return { type: 'copies-changed', defaultN, nByBucket }
  }

  /** Returns the bytes per node for each bucket with a memory budget, in a cluster of `nodes` nodes. */
  memoryLimits(nodes: number): (readonly [bucket: string, bytes: number])[] {
    return nodeLimits(this.effective, nodes, this.settings.memory)
  }

  /** The largest n of any bucket, including the cluster's default. */
  replicasMax(): number {
    let most = this.settings.defaults.n
    for (const { n } of this.effective.values()) most = Math.max(most, n)
    return most
  }

  /** The fewest nodes that the cluster may have. Managed buckets adapt to any number. */
  nodesMin(): number {
    const fixed = this.names().filter((name) => !this.isManaged(name))
    return fixed.reduce((most, name) => Math.max(most, this.get(name).n), this.settings.defaults.n)
  }
}
