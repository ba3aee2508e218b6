// The properties of all buckets. Explicitly given properties override the cluster's defaults. The owning
// thread stores them in buckets.json, and attached threads keep a copy in memory.
//
// Invariants: a change takes effect only if it was stored. A bucket keeps the mode (`conflicts`) of its first
// use, whatever options the cluster is opened with later. A bucket without a mode in buckets.json uses
// siblings. So does a bucket that is not in the file, unless its objects show otherwise or it belongs to a
// cache.

import { RingspunError } from '../base/errors.js'
import { cacheBucketPrefix, generationMax } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { CopiesChanged } from '../core/protocol/raise-copies.js'
import type { ExactQuorums } from '../core/quorum/transition.js'
import type { Conflicts } from '../core/versions/object.js'
import { corruptFile, type DataDirectory, bucketsFile as file } from '../storage/data-directory.js'
import type { BucketProperties } from './api.js'
import { BucketGenerations } from './bucket-generations.js'
import { checkMemories, nodeLimits } from './bucket-memory.js'
import { memoryForLimits } from './default-sizes.js'
import { areSameIndexes, type Indexes } from './indexes.js'
import {
  cacheProperties,
  type Demand,
  isManaged,
  isPlainCache,
  managedProperties,
  wantedQuorums,
} from './internal-buckets.js'
import {
  checkBucketName,
  isBucketName,
  isCacheBucket,
  isDatabaseBucket,
  isReservedName,
  isStoredName,
} from './keys.js'
import { type ClusterSettings, checkBucketOptions, checkProperties } from './options.js'

/**
 * A key in the file that is not a bucket name. `{ named: true }` means that the file lists every bucket with
 * objects.
 */
const everyBucket = '*'
/**
 * The indexes of each bucket. They have their own file so that earlier versions, which do not support
 * indexes, can ignore it and still open the directory.
 */
const indexesFile = 'indexes.json'
/** The feature that a directory requires after its first clear. It then always has a buckets.json. */
const generationsFeature = 'generations'
/**
 * The feature that a directory requires once it has an exact bucket, which an earlier version would treat as
 * an ordinary one.
 */
const exactFeature = 'exact'

/** The mode of a bucket, read from its objects. */
export interface FoundMode {
  readonly bucket: string
  readonly conflicts: Conflicts
}

interface StoredBucket extends Partial<BucketProperties> {
  readonly generation?: number
}

export class Buckets {
  private readonly settings: ClusterSettings
  private readonly directory: DataDirectory | undefined
  /**
   * The explicitly given properties. Defaults are not stored, because the next open may use different ones.
   */
  private readonly given = new Map<string, Partial<BucketProperties>>()
  private readonly effective = new Map<string, BucketProperties>()
  /** True if the file lists every bucket with objects, so that any other bucket is new. */
  private areAllNamed: boolean
  /** How often each bucket has been cleared. */
  readonly generations = new BucketGenerations({
    isInMemory: (name) => this.get(name).durability === 'memory',
    hasHome: (name) => this.get(name).home === 'all',
    write: () => this.storeGenerations(),
  })

  /** Called just before storing that a bucket now has a home. */
  joinsHome: () => void = () => {}

  /** Called after given properties have been stored. */
  changed: (name: string, given: Partial<BucketProperties>) => void = () => {}

  /** Called after the mode of an existing bucket has changed. */
  modeChanged: (name: string, from: Conflicts, to: Conflicts) => void = () => {}

  /** Only the owning thread knows this. Other threads estimate it until they receive its decision. */
  demand = (): Demand => ({ nodes: this.settings.nodes, n: this.settings.defaults.n, transactional: [] })

  constructor(settings: ClusterSettings, directory: DataDirectory | undefined) {
    this.settings = settings
    this.directory = directory
    this.areAllNamed = directory?.created === true && settings.defaults.conflicts === 'last-write-wins'
    if (directory === undefined) return
    const { [everyBucket]: every, ...stored } = readBuckets(directory)
    if ((every as { named?: unknown } | undefined)?.named === true) this.areAllNamed = true
    for (const [name, { generation, ...properties }] of Object.entries(stored)) {
      if (generation !== undefined) {
        if (!Number.isInteger(generation) || generation < 1 || generation > generationMax)
          throw corruptBucketsFile(directory, `: bucket ${name}`)
        this.generations.stored.set(name, generation)
      }
      try {
        this.apply(name, checkBucketOptions(properties))
      } catch (error) {
        // The caller did not pass this option, so the message names the file.
        const how = `bucket ${name}: ${(error as Error).message}`
        if ((error as RingspunError).code !== 'quorum-invalid' || !hasQuorums(properties))
          throw corruptBucketsFile(directory, `: ${how}`, error)
        const reason = `${how}; these settings come from ${directory.path}/${file} and the options of Cluster.open`
        throw new RingspunError('quorum-invalid', reason, { bucket: name }, error)
      }
    }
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

  /**
   * True if the modes of existing buckets must be read from their objects (`takeFound`) before any bucket is
   * used.
   */
  get needsModes(): boolean {
    const { directory, areAllNamed, settings } = this
    return directory !== undefined && !areAllNamed && settings.defaults.conflicts === 'last-write-wins'
  }

  /**
   * Stores the modes of all buckets with objects. Returns the buckets whose mode is not the cluster's
   * default.
   */
  takeFound(modes: Iterable<FoundMode>): string[] {
    for (const { bucket, conflicts } of modes)
      if (!this.has(bucket)) this.apply(bucket, isCacheBucket(bucket) ? cacheProperties : { conflicts })
    this.areAllNamed = true
    this.store()
    const { conflicts } = this.settings.defaults
    return this.list().flatMap(({ name, properties }) => (properties.conflicts === conflicts ? [] : name))
  }

  /**
   * Returns the properties to store at a bucket's first use: its mode, if a later open could otherwise change
   * it.
   */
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
    const hasNewIndexes = this.given.get(name)?.indexes !== before?.indexes
    try {
      write()
    } catch (error) {
      this.reset(name, before)
      if (generation !== undefined) stored.set(name, generation)
      else stored.delete(name)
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

  /** Replaces the given properties in memory only. Undefined makes the bucket unknown again. */
  reset(name: string, given: Partial<BucketProperties> | undefined): void {
    if (given !== undefined) return void this.apply(name, given)
    this.given.delete(name)
    this.effective.delete(name)
  }

  givenOf(name: string): Partial<BucketProperties> | undefined {
    return this.given.get(name)
  }

  private store(): void {
    if (this.directory === undefined) return
    const every = this.areAllNamed ? { [everyBucket]: { named: true } } : {}
    const { stored } = this.generations
    // JSON omits undefined properties.
    const all = [...this.given]
      .filter(([name]) => this.isListed(name))
      .map(([name, given]) => [name, { ...given, indexes: undefined, generation: stored.get(name) }])
    this.directory.writeJson(file, { ...every, ...Object.fromEntries(all) })
  }

  /**
   * Reads the stored indexes. It skips buckets that an earlier version has since switched to siblings, which
   * cannot have indexes.
   */
  private readIndexes(directory: DataDirectory): void {
    const stored = (directory.readJson(indexesFile) ?? {}) as Readonly<Record<string, Indexes>>
    try {
      for (const [name, indexes] of Object.entries(stored)) {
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
  }

  private storeGenerations(): void {
    const { directory } = this
    if (directory === undefined) return
    if (!directory.identity.needs.includes(generationsFeature)) {
      // A directory that requires generations but has no file counts as corrupt, so the file is created
      // first.
      if (directory.readJson(file) === undefined) directory.writeJson(file, {})
      directory.need(generationsFeature)
    }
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
    if (!this.isChange(name, properties)) return this.get(name)
    const startsOver = isInternal && this.effective.get(name)?.exact !== true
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
    const effective = this.apply(name, withoutNone({ ...(before ?? first), ...wanted }))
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
    this.changed(name, wanted)
    return this.get(name)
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
      const how = exact ? 'is exact' : 'was used before, and is not exact'
      const reason = `bucket ${name} ${how}: ${option} can no longer be changed. Use another bucket name`
      throw new RingspunError('option-invalid', reason, { option })
    }
  }

  /**
   * Refuses a home if the cluster has none, or if there would be too many buckets with a home to reopen the
   * directory.
   */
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
  copiesChanged(): CopiesChanged {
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
  copiesMax(): number {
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

/** An option with the value undefined counts as omitted. */
function definedOf(properties: Partial<BucketProperties>): Partial<BucketProperties> {
  return Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined))
}

/** Returns true if the quorums are well-formed numbers, which then merely do not fit this cluster. */
function hasQuorums({ n, r, w, dw }: Partial<BucketProperties>): boolean {
  const isQuorum = (value: unknown) => Number.isInteger(value) && Number(value) <= limits.copiesMax
  return [n, r, w, dw].every((value) => value === undefined || isQuorum(value))
}

/**
 * Reads the stored properties. A malformed file is refused, because falling back to defaults could weaken the
 * guarantees of writes.
 */
function readBuckets(directory: DataDirectory): Readonly<Record<string, StoredBucket>> {
  const stored = directory.readJson(file)
  if (stored === undefined) {
    if (!directory.identity.needs.includes(generationsFeature)) return {}
    const { path: dir } = directory
    const reason = `${dir} has no ${file}, which records the cleared buckets: restore it from a backup`
    throw new RingspunError('data-dir-invalid', reason, { dir })
  }
  const isRecord = (value: unknown) => typeof value === 'object' && value !== null && !Array.isArray(value)
  if (!isRecord(stored) || !Object.values(stored as object).every(isRecord))
    throw corruptBucketsFile(directory, '')
  for (const name of Object.keys(stored as object)) {
    if (isStoredName(name) || name === everyBucket) continue
    if (!isReservedName(name)) throw corruptBucketsFile(directory, '')
    const reason = `${directory.path}/${file} has the bucket ${name}, which a later version of ringspun created`
    throw new RingspunError('data-dir-format', reason, { bucket: name })
  }
  return stored as Readonly<Record<string, StoredBucket>>
}

function corruptBucketsFile(directory: DataDirectory, how: string, cause?: unknown): RingspunError {
  return corruptFile(directory.path, file, how, cause)
}

/**
 * Drops `home: 'none'`, so that earlier versions can read the file. It is kept if `before` has a `home`
 * property, which it must override.
 */
function withoutNone(
  given: Partial<BucketProperties>,
  before: Partial<BucketProperties> = {},
): Partial<BucketProperties> {
  if (given.home !== 'none' || before.home !== undefined) return given
  const { home: _none, ...others } = given
  return others
}

/**
 * Adjusts the defaults to the given properties, so that r <= n, w <= n and dw <= w, with dw = 0 for 'memory'.
 * An exact bucket gets dw = w and r + w > n. A bucket with a home gets a durability other than 'memory', and
 * a larger version clock.
 */
function fitDefaults(defaults: BucketProperties, given: Partial<BucketProperties>): BucketProperties {
  const n = given.n ?? defaults.n
  const w = Math.min(defaults.w, n)
  const isExact = given.exact === true
  const r = Math.min(isExact ? Math.max(defaults.r, n - (given.w ?? w) + 1) : defaults.r, n)
  const durability = given.durability ?? defaults.durability
  if (isExact) return { ...defaults, n, r, w, dw: given.w ?? w, durability }
  if (given.home === 'all') {
    const clockEntries = Math.max(defaults.clockEntries, limits.clockEntriesMaxHomed)
    const level = durability === 'memory' ? 'disk' : durability
    const dw = Math.min(defaults.durability === 'memory' ? 1 : defaults.dw, given.w ?? w)
    return { ...defaults, n, r, w, dw, durability: level, clockEntries }
  }
  const dw = durability === 'memory' ? 0 : Math.min(defaults.dw, given.w ?? w)
  return { ...defaults, n, r, w, dw, durability }
}
