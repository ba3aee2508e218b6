// The catalog: the state and properties of every bucket, and the order in which a change is validated
// (given-properties.ts), stored (buckets-file.ts) and announced. Attached threads keep a copy in memory.
//
// Invariants: a change takes effect only once it is stored. A bucket is stored before its first write, and
// is a draft (drafts.ts) until then. It keeps the mode of that write, whatever options the cluster
// is opened with later. A bucket without a mode in buckets.json uses siblings.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { ReadQuorum } from '../../core/quorum/transition.js'
import { DiskQueue, type DiskSteps } from '../../storage/disk-steps.js'
import type { BucketProperties } from '../api/api.js'
import {
  checkBucketName,
  isBucketName,
  isCacheBucket,
  isDatabaseBucket,
  isStoredName,
} from '../arguments/keys.js'
import { type ClusterSettings, checkQuorum } from '../arguments/options.js'
import { BucketGenerations, type GenerationPorts } from './bucket-generations.js'
import { checkMemories, nodeLimits, totalMemory } from './bucket-memory.js'
import type { CatalogFiles, CatalogReader, CatalogWrite, Coverage } from './buckets-file.js'
import { changeWarnings } from './change-warnings.js'
import { Drafts } from './drafts.js'
import { checkedChange, keptProperties } from './exact-changes.js'
import { amendDraft, type Draft } from './first-properties.js'
import {
  checkHome,
  definedOf,
  differs,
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
  /** Runs before the properties of a bucket that may have objects are replaced. */
  prepare(name: string, from: BucketProperties, to: BucketProperties): DiskSteps
  /** The largest n of the buckets whose quorums are changing. */
  jointReplicas(): number
  /** Wraps the steps that store that an existing bucket now has a home. */
  joinHome(name: string, store: DiskSteps): DiskSteps
  /**
   * Called after given properties have been stored. With `isWhole`, they replace all earlier ones. There are
   * none if a draft has only ended, or if a dropped name has only been opened.
   */
  changed(name: string, given: Given, isWhole: boolean): void
  promotedChanged(): void
  dropped(name: string): void
}

/** The differences between the catalog in memory and the one to store. */
interface Edit {
  /** A bucket's new properties, which are undefined for a drop. */
  readonly bucket?: readonly [name: string, given: Given | undefined]
  readonly generations?: ReadonlyMap<string, number> | undefined
  readonly creations?: ReadonlyMap<string, number>
}

/** A validated change of properties. */
interface PropertyPlan {
  readonly wanted: Given
  readonly given: Given
  readonly effective: BucketProperties
  readonly startsOver: boolean
  /** Set if the bucket remains a draft. */
  readonly draft?: Draft | undefined
}

export class Buckets {
  /** The methods that return `DiskSteps` must run in this queue. */
  readonly queue: DiskQueue
  readonly drafts: Drafts
  /** Returns the number of nodes that are not leaving, which limits a new n. */
  memberCount = (): number => this.settings.nodes
  hasTransactions = (_name: string): boolean => false
  /** The joint reads of the buckets whose quorums are changing (owner/catalog/quorum-changes.ts). */
  readonly jointReads = new Map<string, ReadQuorum>()
  /** The number of queued changes of each bucket that has any. */
  private readonly changing = new Map<string, number>()
  /** The explicitly given properties. Defaults are not stored, as the next open may use different ones. */
  private readonly given = new Map<string, Given>()
  private readonly effective = new Map<string, BucketProperties>()
  /** Only an upgrade step changes this (upgrade-steps.ts). */
  coverage: Coverage = 'names'
  /** The buckets that need not be recorded before a write. */
  private recorded = new Set<string>()
  /** The buckets that are being converted or dropped, and accept no writes. */
  readonly frozen = new Set<string>()
  /** The buckets that have become durable since the open (runtime/background/promotion.ts). */
  readonly promoted = new Set<string>()
  /** The buckets that were dropped, and accept no writes until they are opened again. */
  readonly dropped = new Set<string>()
  /** Tells the buckets of one name apart. The number is the generation that the name's last drop started. */
  readonly creations = new Map<string, number>()
  /** How often each bucket has been cleared. */
  readonly generations: BucketGenerations = new BucketGenerations({
    isInMemory: (name) => this.get(name).durability === 'memory',
    hasHome: (name) => this.get(name).home === 'all',
    write: (generations, isRoutine) => this.save({ type: 'clear', isRoutine }, { generations }),
    run: (steps) => this.queue.run(steps),
    confirm: () => this.owner?.confirm(),
  })

  /** An attached thread has no store and no owner. A cluster without a directory has no store. */
  constructor(
    readonly settings: ClusterSettings,
    private readonly store?: CatalogFiles,
    private readonly owner?: CatalogOwner,
  ) {
    this.drafts = new Drafts(settings, () => this.memberCount())
    this.queue = store?.queue ?? new DiskQueue()
    if (store !== undefined) this.load(store)
  }

  /** Fills an empty catalog. */
  load(source: CatalogReader): void {
    const { coverage, given, generations, creations, dropped, jointReads } = source.load()
    for (const [name, joint] of jointReads) this.jointReads.set(name, joint)
    this.coverage = coverage
    for (const [name, creation] of creations) this.creations.set(name, creation)
    for (const name of dropped) this.dropped.add(name)
    this.recorded = new Set(given.keys())
    for (const [name, generation] of generations) this.generations.stored.set(name, generation)
    for (const [name, properties] of given) this.apply(name, properties)
  }

  get(name: string): BucketProperties {
    const known = this.effective.get(name)
    if (known !== undefined) return known
    if (!isStoredName(name)) checkBucketName(name)
    if (this.dropped.has(name)) return this.inspect(name)
    if (this.changing.has(name)) return this.queue.runNow(this.create(name))
    if (this.drafts.appliesTo(name)) return this.startDraft(name, this.drafts.assumed(name))
    const first = this.impliedProperties(name)
    return this.isStoredAtOnce(name, first) ? this.queue.runNow(this.create(name)) : this.apply(name, first)
  }

  /** Returns undefined unless the bucket exists. */
  find(name: string): BucketProperties | undefined {
    return this.effective.get(name)
  }

  /** Creates the bucket with its first properties, unless it exists. */
  *create(name: string): DiskSteps<BucketProperties> {
    if (this.has(name)) return this.get(name)
    if (isManaged(name)) return yield* this.setSteps(name, { exact: true })
    if (this.drafts.appliesTo(name)) return this.startDraft(name, this.drafts.assumed(name))
    const first = this.impliedProperties(name)
    resolveProperties(this.settings, name, first)
    if (this.isStoredAtOnce(name, first))
      yield* this.saveOrRestore({ type: 'properties' }, { bucket: [name, first] })
    return this.apply(name, first)
  }

  /** Whether the bucket's mode is still open. */
  isUnwritten(name: string): boolean {
    return !this.given.has(name) || this.drafts.has(name)
  }

  /** Makes a bucket without options known to this thread. */
  private startDraft(name: string, draft: Draft): BucketProperties {
    const effective = resolveProperties(this.settings, name, this.drafts.propertiesOf(name, draft))
    this.drafts.set(name, draft)
    this.effective.set(name, effective)
    this.dropped.delete(name)
    return effective
  }

  private isStoredAtOnce(name: string, first: Given): boolean {
    return first.conflicts !== undefined && this.isListed(name, first)
  }

  /**
   * Runs a change of a bucket without blocking. A synchronous call that opens the bucket completes it first.
   */
  change<R>(name: string, steps: DiskSteps<R>): Promise<R> {
    const { changing } = this
    changing.set(name, (changing.get(name) ?? 0) + 1)
    const counted = function* (): DiskSteps<R> {
      try {
        return yield* steps
      } finally {
        changing.set(name, (changing.get(name) as number) - 1)
        if (changing.get(name) === 0) changing.delete(name)
      }
    }
    return this.queue.run(counted())
  }

  /** Returns the properties that a bucket has or would get. Unlike `get`, it never creates the bucket. */
  inspect(name: string): BucketProperties {
    const known = this.effective.get(name)
    if (known !== undefined) return known
    const first = this.drafts.appliesTo(name)
      ? this.drafts.propertiesOf(name, this.drafts.assumed(name))
      : this.impliedProperties(name)
    return resolveProperties(this.settings, name, first)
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
    if (this.drafts.has(name)) return true
    if (this.recorded.has(name)) return false
    if (!this.has(name) && this.drafts.appliesTo(name)) return true
    if (this.inspect(name).durability === 'memory') return false
    if (Object.keys(this.given.get(name) ?? this.impliedProperties(name)).length === 0) return true
    this.recorded.add(name)
    return false
  }

  /**
   * Lists the bucket in the file, so that a later process cannot mistake it for a new one, and ends its
   * draft. `defaults` are those of the writing program, if it is not this one.
   */
  *record(name: string, defaults?: Given): DiskSteps {
    // A write that a drop has overtaken must not create the bucket again.
    if (this.dropped.has(name)) return
    yield* this.create(name)
    const draft = this.drafts.get(name)
    if (draft === undefined) {
      if (!this.recorded.has(name)) yield* this.save()
    } else if (this.given.has(name)) this.endDraft(name)
    else {
      const plan = this.planDraft(name, { asked: {}, defaults: defaults ?? draft.defaults })
      yield* this.commit(name, { ...plan, draft: undefined })
    }
    this.recorded.add(name)
  }

  /** Does the work of `record` at once, if the bucket is a stored draft. Returns false otherwise. */
  tryRecord(name: string): boolean {
    const needsNoDisk = this.drafts.has(name) && this.given.has(name) && !this.changing.has(name)
    if (needsNoDisk) this.endDraft(name)
    return needsNoDisk
  }

  private endDraft(name: string): void {
    this.drafts.delete(name)
    this.owner?.changed(name, {}, false)
  }

  /** Removes the bucket's keys and properties in one write. */
  *drop(name: string): DiskSteps {
    const before = this.given.get(name)
    const refuse = (why: string) =>
      new RingspunError('option-invalid', `bucket ${name} cannot be dropped, because ${why}`, {
        bucket: name,
      })
    if (this.get(name).home === 'all') throw refuse('it has a home, and other hosts would restore its keys')
    const generation = this.generations.following(name)
    if (generation === undefined) throw refuse('too many buckets have been cleared or dropped')
    const generations = new Map([[name, generation]])
    yield* this.saveOrRestore(
      { type: 'drop', isRoutine: generation > 1, hadIndexes: before?.indexes !== undefined },
      { bucket: [name, undefined], generations, creations: generations },
    )
    this.forget(name)
    this.creations.set(name, generation)
    this.generations.publish(name, generation)
    this.owner?.dropped(name)
  }

  /** Marks the bucket as dropped, in memory only. */
  forget(name: string): void {
    this.reset(name, undefined)
    this.recorded.delete(name)
    this.promoted.delete(name)
    this.dropped.add(name)
  }

  /** Returns the properties that a bucket's name and the cluster's defaults imply, if it has no draft. */
  private impliedProperties(name: string): Given {
    if (isCacheBucket(name)) return cacheProperties
    if (isManaged(name)) return this.firstManaged(name, {})
    if (isDatabaseBucket(name)) return { conflicts: 'last-write-wins' }
    const { conflicts } = this.settings.defaults
    if (name === 'default' || (conflicts === 'siblings' && this.coverage !== 'modes')) return {}
    return { conflicts }
  }

  private firstManaged(name: string, asked: Given): BucketProperties {
    const { defaults, diskless } = this.settings
    // Other threads estimate the demand until they receive the owning thread's decision.
    const demand = this.owner?.demand() ?? { nodes: this.memberCount(), n: defaults.n, transactional: [] }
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
    if (!this.isUnwritten(name) && this.effective.get(name)?.exact) return others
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
  private isListed(name: string, given: Given | undefined, generations = this.generations.stored): boolean {
    return given !== undefined && (!isPlainCache(name, given) || generations.has(name))
  }

  /** Stores an edit. The caller then applies its properties and creations in memory. */
  private *saveOrRestore(write: CatalogWrite, edit: Edit): DiskSteps {
    try {
      yield* this.save(write, edit)
    } catch (error) {
      try {
        // A file may have been replaced before the failure.
        yield* this.save({
          type: 'properties',
          hasNewIndexes: 'hasNewIndexes' in write && write.hasNewIndexes,
        })
      } catch {
        // The first error already describes the problem with the disk.
      }
      throw error
    }
    for (const [name, generation] of edit.generations ?? []) this.generations.stored.set(name, generation)
  }

  /** Replaces the given properties in memory only. Undefined makes the bucket unknown or dropped again. */
  reset(name: string, given: Given | undefined, draft?: Draft): void {
    if (draft === undefined) this.drafts.delete(name)
    else this.drafts.set(name, draft)
    if (given !== undefined) return void this.apply(name, given)
    this.given.delete(name)
    this.effective.delete(name)
    if (this.creations.has(name)) this.dropped.add(name)
  }

  /** Applies a change that the owning thread has announced. See `CatalogOwner.changed`. */
  follow(name: string, given: Given, isWhole: boolean, draft: Draft | undefined): void {
    if (isWhole) this.reset(name, given, draft)
    else if (Object.keys(given).length > 0) this.set(name, given, true)
    else if (this.given.has(name)) this.drafts.delete(name)
    else this.queue.runNow(this.create(name))
  }

  givenOf(name: string): Given | undefined {
    return this.given.get(name)
  }

  /** Every write of the catalog goes through here. */
  *save(write: CatalogWrite = { type: 'properties' }, edit: Edit = {}): DiskSteps {
    if (this.store === undefined) return
    const { coverage, jointReads } = this
    const creations = new Map([...this.creations, ...(edit.creations ?? [])])
    const generations = new Map([...this.generations.stored, ...(edit.generations ?? [])])
    const given = new Map<string, Given>()
    for (const [name, each] of new Map([...this.given, ...(edit.bucket ? [edit.bucket] : [])]))
      if (each !== undefined && this.isListed(name, each, generations)) given.set(name, each)
    const dropped = [...generations.keys()].filter((name) => !given.has(name))
    yield* this.store.save({ coverage, given, generations, creations, dropped, jointReads }, write)
    this.recorded = new Set(given.keys())
  }

  /**
   * Changes the given properties, keeps the others, and returns once they are on disk. `isDecided` means that
   * the owning thread has already accepted the change, even if this thread used the bucket with other
   * properties before it was notified. A new bucket gets `defaults`, which the calling program has passed.
   */
  set(name: string, asked: Given, isDecided = false, defaults = this.settings.passed): BucketProperties {
    const isOwn = this.given.has(name) || (this.has(name) && this.drafts.get(name)?.defaults === defaults)
    const isCurrent = isOwn && !this.changing.has(name) && !this.plan(name, asked, isDecided, defaults)
    return isCurrent ? this.get(name) : this.queue.runNow(this.setSteps(name, asked, isDecided, defaults))
  }

  /** Returns the properties that `set` would give the bucket now, or throws its error. */
  preview(name: string, asked: Given): BucketProperties {
    return this.plan(name, asked, false, this.settings.passed)?.effective ?? this.inspect(name)
  }

  /** Returns undefined if nothing would change. */
  private plan(name: string, asked: Given, isDecided: boolean, defaults?: Given): PropertyPlan | undefined {
    if (!isStoredName(name)) checkBucketName(name)
    if (!isDecided && this.isUnwritten(name) && this.drafts.appliesTo(name, asked)) {
      const earlier = this.given.has(name) ? this.drafts.get(name) : undefined
      const draft = amendDraft(earlier ?? { asked: {}, defaults: defaults ?? {} }, definedOf(asked))
      return differs(earlier?.asked ?? {}, draft.asked) ? this.planDraft(name, draft) : undefined
    }
    const isInternal = !isDecided && (this.isManaged(name) || isManaged(name, asked))
    let properties = isInternal ? this.withManaged(name, asked) : asked
    if (!this.isChange(name, properties)) return undefined
    const isUnused = this.drafts.has(name)
    const known = this.effective.get(name)
    const startsOver = isUnused || (isInternal && known?.exact !== true)
    if (!isDecided && !startsOver && known !== undefined)
      properties = checkedChange(this, name, known, properties)
    if (!isDecided && !isInternal && (properties.n ?? known?.n) !== known?.n) this.checkReplicas(properties.n)
    this.checkResources(name, properties)
    // An exact bucket uses last-write-wins, whatever the default is.
    const first = properties.exact === true ? {} : this.impliedProperties(name)
    const before = keptProperties(this.settings, this.given.get(name), properties)
    const wanted = definedOf(properties)
    const given = withoutNone({ ...(isUnused ? first : (before ?? first)), ...wanted })
    const effective = resolveProperties(this.settings, name, given)
    // An exact bucket stores all its properties, so that its quorums do not change with later defaults.
    const hasFixedQuorums = effective.exact && effective.home !== 'all'
    return { wanted, given: hasFixedQuorums ? effective : given, effective, startsOver }
  }

  private planDraft(name: string, draft: Draft): PropertyPlan {
    this.checkReplicas(draft.asked.n ?? draft.defaults.n)
    this.checkResources(name, draft.asked)
    const given = this.drafts.propertiesOf(name, draft)
    const effective = resolveProperties(this.settings, name, given)
    // Other hosts write to a bucket with a home without notice.
    const isDraft = this.drafts.mayHaveOptions && effective.home !== 'all'
    return { wanted: given, given, effective, startsOver: true, draft: isDraft ? draft : undefined }
  }

  private checkReplicas(n: number | undefined): void {
    if (n !== undefined) checkQuorum('n', n, Math.min(this.memberCount(), limits.replicasMax))
  }

  private checkResources(name: string, { home, memory }: Given): void {
    if (home === 'all') checkHome(this.settings, name, this.homed())
    if (memory) checkMemories(this.effective, name, memory, totalMemory(this.settings))
  }

  /** The steps of `set`. */
  *setSteps(
    name: string,
    asked: Given,
    isDecided = false,
    defaults = this.settings.passed,
  ): DiskSteps<BucketProperties> {
    const plan = this.plan(name, asked, isDecided, defaults)
    return yield* plan === undefined ? this.open(name, defaults) : this.commit(name, plan)
  }

  /** Opens a bucket without changing it. A dropped name becomes usable again in all threads. */
  private *open(name: string, defaults: Given = {}): DiskSteps<BucketProperties> {
    const wasDropped = this.dropped.has(name)
    const isDraft = !this.given.has(name) && this.drafts.appliesTo(name)
    const properties = isDraft ? this.startDraft(name, { asked: {}, defaults }) : yield* this.create(name)
    if (wasDropped) this.owner?.changed(name, {}, false)
    return properties
  }

  private *commit(name: string, plan: PropertyPlan): DiskSteps<BucketProperties> {
    const { wanted, given, effective, startsOver, draft } = plan
    const known = this.find(name)
    // A draft has no values to which a change could matter, but other code may count on its indexes.
    const before = startsOver ? { ...effective, indexes: known?.indexes ?? {} } : (known ?? effective)
    const { durability } = before
    if (this.owner && this.has(name) && !startsOver)
      yield* this.owner.prepare(name, this.get(name), effective)
    if (this.isListed(name, this.given.get(name)) || this.isListed(name, given))
      yield* this.savePlan(name, plan)
    this.reset(name, given, draft)
    // A cache is never promoted, because the invalidations of its volatile entries are not on disk.
    if (!isCacheBucket(name) && (durability === 'memory') !== (effective.durability === 'memory')) {
      if (durability === 'memory') this.promoted.add(name)
      else this.promoted.delete(name)
      this.owner?.promotedChanged()
    }
    if (this.owner)
      for (const warning of changeWarnings(name, before, effective)) this.settings.log('warn', warning)
    this.owner?.changed(name, startsOver ? given : wanted, startsOver)
    return this.get(name)
  }

  private *savePlan(name: string, { wanted, given, effective }: PropertyPlan): DiskSteps {
    const isInMemory = effective.durability === 'memory'
    // A cache that leaves the disk is cleared, because later invalidations would miss its stored entries.
    const isCleared = isInMemory && isCacheBucket(name) && this.inspect(name).durability !== 'memory'
    const next = isCleared ? this.generations.following(name) : undefined
    const generations = isInMemory ? new Map(next ? [[name, next]] : []) : this.generations.whenDurable(name)
    const save = this.saveOrRestore(
      next
        ? { type: 'clear', isRoutine: false }
        : { type: 'properties', isExact: effective.exact === true, hasNewIndexes: 'indexes' in wanted },
      { bucket: [name, given], generations },
    )
    // A new bucket has no keys to upload, and this host has skipped none of its entries in the home.
    const isNew = !this.has(name) && !this.dropped.has(name) && this.coverage !== 'partial'
    const joinsHome = !isNew && effective.home === 'all' && this.find(name)?.home !== 'all'
    yield* joinsHome && this.owner ? this.owner.joinHome(name, save) : save
    if (next) this.generations.publish(name, next)
  }

  /** Returns true if any of the properties is new, or differs from its previous value. */
  isChange(name: string, properties: Given): boolean {
    const stored = this.given.get(name)
    return differs(stored === undefined ? {} : (this.drafts.get(name)?.asked ?? stored), properties)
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
    let most = Math.max(this.settings.defaults.n, this.owner?.jointReplicas() ?? 0)
    for (const { n } of this.effective.values()) most = Math.max(most, n)
    return most
  }

  /** The fewest nodes that the cluster may have. Managed buckets adapt to any number. */
  nodesMin(): number {
    const fixed = this.names().filter((name) => !this.isManaged(name))
    return fixed.reduce((most, name) => Math.max(most, this.get(name).n), this.settings.defaults.n)
  }
}
