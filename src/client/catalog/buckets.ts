// The catalog: the state and properties of every bucket, and the order in which a change is validated
// (given-properties.ts), stored (buckets-file.ts) and announced. Attached threads keep a copy in memory.
//
// Invariants: a change takes effect only if it was stored. A bucket keeps the mode (`conflicts`) of its first
// use, whatever options the cluster is opened with later. A bucket without a mode in buckets.json uses
// siblings. So does a bucket that is not in the file, unless its objects show otherwise or it belongs to a
// cache.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Conflicts } from '../../core/versions/object.js'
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
import type { ClusterSettings } from '../arguments/options.js'
import { BucketGenerations, type GenerationPorts } from './bucket-generations.js'
import { checkMemories, nodeLimits } from './bucket-memory.js'
import type { CatalogStore, CatalogWrite, Coverage } from './buckets-file.js'
import {
  checkExact,
  checkHome,
  definedOf,
  type Given,
  resolveProperties,
  withoutNone,
} from './given-properties.js'
import {
  cacheProperties,
  type Demand,
  isManaged,
  isPlainCache,
  managedProperties,
  wantedQuorums,
} from './internal-buckets.js'

/** The rest of the cluster, as the owning thread's catalog sees it. */
export interface CatalogOwner extends Pick<GenerationPorts, 'confirm'> {
  demand(): Demand
  /** Called just before storing that a bucket now has a home. */
  joinsHome(): void
  /** Called after given properties have been stored. */
  changed(name: string, given: Given): void
  modeChanged(name: string, from: Conflicts, to: Conflicts): void
  dropped(name: string): void
}

export class Buckets {
  /** The explicitly given properties. Defaults are not stored, as the next open may use different ones. */
  private readonly given = new Map<string, Given>()
  private readonly effective = new Map<string, BucketProperties>()
  /** Only the migration changes this (migration.ts). */
  coverage: Coverage = 'names'
  /** The buckets that need not be recorded before a write. */
  private recorded = new Set<string>()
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
    write: (isRoutine) => this.save({ type: 'clear', isRoutine }),
    confirm: () => this.owner?.confirm(),
  })

  /** An attached thread has no store and no owner. A cluster without a directory has no store. */
  constructor(
    readonly settings: ClusterSettings,
    private readonly store?: CatalogStore,
    private readonly owner?: CatalogOwner,
  ) {
    if (store === undefined) return
    const { coverage, given, generations, creations, dropped } = store.load()
    this.coverage = coverage
    this.creations = new Map(creations)
    this.dropped = new Set(dropped)
    this.recorded = new Set(given.keys())
    for (const [name, generation] of generations) this.generations.stored.set(name, generation)
    for (const [name, properties] of given) this.apply(name, properties)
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
      this.storeOrRevert(name, undefined, () => this.save())
    return effective
  }

  /** Returns the properties that a bucket has or would get. Unlike `get`, it never creates the bucket. */
  inspect(name: string): BucketProperties {
    return this.effective.get(name) ?? resolveProperties(this.settings, name, this.firstProperties(name))
  }

  /** Returns whether a bucket has ever been used, in this process or an earlier one. */
  has(name: string): boolean {
    return this.effective.has(name)
  }

  /** Returns undefined while the name is dropped. */
  creationOf(name: string): number | undefined {
    return this.dropped.has(name) ? undefined : (this.creations.get(name) ?? 0)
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
    this.save()
    this.recorded.add(name)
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
      this.save({ type: 'drop', isRoutine: generation > 1, hadIndexes: before?.indexes !== undefined })
    })
    this.generations.publish(name, generation)
    this.owner?.dropped(name)
  }

  /** Marks the bucket as dropped, in memory only. */
  forget(name: string): void {
    this.reset(name, undefined)
    this.recorded.delete(name)
    this.reopened.delete(name)
    this.dropped.add(name)
  }

  /** Returns the properties to store at a bucket's first use: its mode, if a later open could change it. */
  private firstProperties(name: string): Given {
    if (isCacheBucket(name)) return cacheProperties
    if (isManaged(name)) return this.firstManaged(name, {})
    if (isDatabaseBucket(name)) return { conflicts: 'last-write-wins' }
    const { conflicts } = this.settings.defaults
    if (name === 'default' || (conflicts === 'siblings' && this.coverage !== 'modes')) return {}
    return { conflicts }
  }

  private firstManaged(name: string, asked: Given): BucketProperties {
    const { nodes, defaults, diskless } = this.settings
    // Other threads estimate the demand until they receive the owning thread's decision.
    const demand = this.owner?.demand() ?? { nodes, n: defaults.n, transactional: [] }
    return managedProperties(wantedQuorums(name, asked, demand), diskless === undefined)
  }

  /**
   * Removes the quorums from a change to a managed bucket, and completes its first properties. A bucket that
   * is not exact yet has only been read, so it starts over.
   */
  private withManaged(name: string, asked: Given): Given {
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

  /** Whether buckets.json needs an entry for the bucket. */
  private isListed(name: string): boolean {
    const given = this.given.get(name)
    return given !== undefined && (!isPlainCache(name, given) || this.generations.stored.has(name))
  }

  /**
   * Runs the writes for a change that was already applied in memory. If one fails, the bucket reverts to its
   * properties from `before`, so that a second attempt counts as a change again.
   */
  private storeOrRevert(name: string, before: Given | undefined, write: () => void): void {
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
        this.save({ type: 'properties', hasNewIndexes })
      } catch {
        // The first error already describes the problem with the disk.
      }
      throw error
    }
  }

  /** Replaces the given properties in memory only. Undefined makes the bucket unknown or dropped again. */
  reset(name: string, given: Given | undefined): void {
    if (given !== undefined) return void this.apply(name, given)
    this.given.delete(name)
    this.effective.delete(name)
    if (this.creations.has(name)) this.dropped.add(name)
  }

  givenOf(name: string): Given | undefined {
    return this.given.get(name)
  }

  /** Every write of the catalog goes through here. */
  save(write: CatalogWrite = { type: 'properties' }): void {
    if (this.store === undefined) return
    const { coverage, creations } = this
    const generations = this.generations.stored
    const given = new Map([...this.given].filter(([name]) => this.isListed(name)))
    const dropped = [...generations.keys()].filter((name) => !given.has(name))
    this.store.save({ coverage, given, generations, creations, dropped }, write)
    this.recorded = new Set(given.keys())
  }

  /**
   * Changes the given properties, keeps the others, and returns once they are on disk. `isDecided` means that
   * the owning thread has already accepted the change, even if this thread used the bucket with other
   * properties before it was notified.
   */
  set(name: string, asked: Given, isDecided = false): BucketProperties {
    if (!isStoredName(name)) checkBucketName(name)
    const isInternal = !isDecided && (this.isManaged(name) || isManaged(name, asked))
    const properties = isInternal ? this.withManaged(name, asked) : asked
    if (!this.isChange(name, properties))
      return this.dropped.delete(name) ? this.reopen(name) : this.get(name)
    const isUnused = this.reopened.has(name)
    const known = this.effective.get(name)
    const startsOver = isUnused || (isInternal && known?.exact !== true)
    if (!isDecided && !startsOver && known !== undefined) checkExact(this.settings, name, known, properties)
    if (properties.home === 'all') checkHome(this.settings, name, this.homed())
    // An exact bucket uses last-write-wins, whatever the default is.
    const first = properties.exact === true ? {} : this.firstProperties(name)
    const before = this.given.get(name)
    const wasListed = this.isListed(name)
    const { conflicts: mode, home } = known ?? {}
    const wanted = definedOf(properties)
    const { nodes, memory } = this.settings
    if (properties.memory)
      checkMemories(this.effective, name, properties.memory, memoryForLimits(nodes, memory))
    const effective = this.apply(name, withoutNone({ ...(isUnused ? first : (before ?? first)), ...wanted }))
    // An exact bucket stores all its properties, so that its quorums do not change with later defaults.
    if (effective.exact) this.apply(name, effective)
    this.storeOrRevert(name, before, () => {
      if (effective.home === 'all' && home !== 'all') this.owner?.joinsHome()
      if (effective.durability !== 'memory') this.generations.becomesDurable(name)
      if (wasListed || this.isListed(name))
        this.save({
          type: 'properties',
          isExact: effective.exact === true,
          hasNewIndexes: 'indexes' in wanted,
        })
    })
    if (!startsOver && mode !== undefined && mode !== effective.conflicts)
      this.owner?.modeChanged(name, mode, effective.conflicts)
    this.reopened.delete(name)
    this.owner?.changed(name, wanted)
    return this.get(name)
  }

  private reopen(name: string): BucketProperties {
    const properties = this.get(name)
    this.reopened.add(name)
    this.owner?.changed(name, {})
    return properties
  }

  /** Returns true if any of the properties is new, or differs from its previous value. */
  isChange(name: string, properties: Given): boolean {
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

  allGiven(): readonly (readonly [string, Given])[] {
    return [...this.given]
  }

  private apply(name: string, given: Given): BucketProperties {
    const effective = resolveProperties(this.settings, name, given)
    this.given.set(name, given)
    this.effective.set(name, effective)
    this.dropped.delete(name)
    return effective
  }

  /** Lists the application's buckets, without those of caches and Redis databases. */
  list(): { readonly name: string; readonly properties: BucketProperties }[] {
    const own = [...this.effective].filter(([name]) => isBucketName(name))
    return own.map(([name, properties]) => ({ name, properties }))
  }

  names(): readonly string[] {
    return [...this.effective.keys()]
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
