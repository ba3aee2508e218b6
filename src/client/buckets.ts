// The properties of all buckets. Properties that were given override the defaults of the cluster. The owning
// thread stores them in buckets.json; attached threads keep a copy without a directory.
//
// Invariants: a change takes effect only if it was stored. A bucket keeps the mode (`conflicts`) of its first
// use, whatever options a later cluster has. A bucket without a mode in buckets.json has siblings, and so does
// a bucket that is not in the file, unless its objects say otherwise or it belongs to a cache.

import { RingspunError } from '../base/errors.js'
import { cacheBucketPrefix, generationMax } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { CopiesChanged } from '../core/protocol/raise-copies.js'
import type { Conflicts } from '../core/versions/object.js'
import { corruptFile, type DataDirectory, bucketsFile as file } from '../storage/data-directory.js'
import type { BucketProperties } from './api.js'
import { BucketGenerations } from './bucket-generations.js'
import { checkMemories, nodeLimits } from './bucket-memory.js'
import { cacheProperties, isPlainCache } from './cache/bucket-properties.js'
import { memoryForLimits } from './default-sizes.js'
import { areSameIndexes, type Indexes } from './indexes.js'
import { checkBucketName, isBucketName, isCacheBucket, isReservedName, isStoredName } from './keys.js'
import { type ClusterSettings, checkBucketOptions, checkProperties } from './options.js'

/** A key of the file that is no bucket's name. `{ named: true }`: the file has every bucket with objects. */
const everyBucket = '*'
/** By bucket. In a file of its own, because earlier versions know no indexes: they open the directory, and ignore it. */
const indexesFile = 'indexes.json'
/** Directories need this from the first clear on. They have a buckets.json then. */
const generationsFeature = 'generations'
/** Directories need this from the first exact bucket on: an earlier version would write to it as to any other. */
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
  /** Properties that were given. Defaults are not stored: the next opening may have others. */
  private readonly given = new Map<string, Partial<BucketProperties>>()
  private readonly effective = new Map<string, BucketProperties>()
  /** The file has every bucket with objects, so that any other bucket is new. */
  private areAllNamed: boolean
  /** Which buckets were cleared, and how often. */
  readonly generations = new BucketGenerations({
    isInMemory: (name) => this.get(name).durability === 'memory',
    hasHome: (name) => this.get(name).home === 'all',
    write: () => this.storeGenerations(),
  })

  /** Called before it is stored that a bucket has got a home. */
  joinsHome: () => void = () => {}

  /** Called after given properties are stored. */
  changed: (name: string, given: Partial<BucketProperties>) => void = () => {}

  /** Called after a bucket that was used gets another mode. */
  modeChanged: (name: string, from: Conflicts, to: Conflicts) => void = () => {}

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
          throw damaged(directory, `: bucket ${name}`)
        this.generations.stored.set(name, generation)
      }
      try {
        this.apply(name, checkBucketOptions(properties))
      } catch (error) {
        // The caller has not given this option, so the message names the file.
        const how = `bucket ${name}: ${(error as Error).message}`
        if ((error as RingspunError).code !== 'quorum-invalid' || !hasQuorums(properties))
          throw damaged(directory, `: ${how}`, error)
        const reason = `${how}; it follows from ${directory.path}/${file} and the options of Cluster.open`
        throw new RingspunError('quorum-invalid', reason, { bucket: name }, error)
      }
    }
    this.readIndexes(directory)
    const homed = this.homed()
    if (settings.home !== undefined || homed.length === 0) return
    const reason = `${directory.path} has buckets with a home (${homed[0]}): set the option home, as before`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }

  get(name: string): BucketProperties {
    const known = this.effective.get(name)
    if (known !== undefined) return known
    if (!isStoredName(name)) checkBucketName(name)
    const first = this.firstProperties(name)
    const effective = this.apply(name, first)
    if (first.conflicts !== undefined && this.isListed(name))
      this.storeOrRevert(name, undefined, () => this.store())
    return effective
  }

  /** True for a bucket that was used, in this process or an earlier one. */
  has(name: string): boolean {
    return this.effective.has(name)
  }

  /** True when the modes of buckets must be read from objects (`takeFound`) before any bucket is used. */
  get needsModes(): boolean {
    const { directory, areAllNamed, settings } = this
    return directory !== undefined && !areAllNamed && settings.defaults.conflicts === 'last-write-wins'
  }

  /** Stores the modes of all buckets with objects. Returns the buckets whose mode is not the cluster's default. */
  takeFound(modes: Iterable<FoundMode>): string[] {
    for (const { bucket, conflicts } of modes)
      if (!this.has(bucket)) this.apply(bucket, isCacheBucket(bucket) ? cacheProperties : { conflicts })
    this.areAllNamed = true
    this.store()
    const { conflicts } = this.settings.defaults
    return this.list().flatMap(({ name, properties }) => (properties.conflicts === conflicts ? [] : name))
  }

  /** What is stored of a bucket at its first use: its mode, if a later opening could give it another. */
  private firstProperties(name: string): Partial<BucketProperties> {
    if (isCacheBucket(name)) return cacheProperties
    const { conflicts } = this.settings.defaults
    if (name === 'default' || (conflicts === 'siblings' && !this.areAllNamed)) return {}
    return { conflicts }
  }

  /** Whether buckets.json needs an entry for the bucket. */
  private isListed(name: string): boolean {
    const given = this.given.get(name)
    return given !== undefined && (!isPlainCache(name, given) || this.generations.stored.has(name))
  }

  /**
   * Runs the writes for a change that was already applied in memory. If one fails, the bucket returns to the
   * properties that it had `before`, so that a second attempt is a change again.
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
        // The first error says what is wrong with the disk.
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
    // JSON leaves out what is undefined.
    const all = [...this.given]
      .filter(([name]) => this.isListed(name))
      .map(([name, given]) => [name, { ...given, indexes: undefined, generation: stored.get(name) }])
    this.directory.writeJson(file, { ...every, ...Object.fromEntries(all) })
  }

  /** An earlier version may have given a bucket siblings since, which have no indexes. */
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
      // A directory that needs generations and has no file is damaged, so the file comes first.
      if (directory.readJson(file) === undefined) directory.writeJson(file, {})
      directory.need(generationsFeature)
    }
    this.store()
  }

  /**
   * Changes the given properties and keeps the others. They are on disk when it returns. `isDecided`: by the opener. This thread may have used
   * the bucket with other ones before it heard of that.
   */
  set(name: string, properties: Partial<BucketProperties>, isDecided = false): BucketProperties {
    if (!isStoredName(name)) checkBucketName(name)
    if (!this.isNews(name, properties)) return this.get(name)
    if (!isDecided) this.checkExact(name, properties)
    if (properties.home === 'all') this.checkHome(name)
    // An exact bucket keeps the last write, whatever is the default.
    const first = properties.exact === true ? {} : this.firstProperties(name)
    const before = this.given.get(name)
    const wasListed = this.isListed(name)
    const { conflicts: mode, home } = this.effective.get(name) ?? {}
    // An option with the value undefined counts as left out.
    const wanted = Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined))
    const { nodes, memory } = this.settings
    if (properties.memory)
      checkMemories(this.effective, name, properties.memory, memoryForLimits(nodes, memory))
    const effective = this.apply(name, withoutNone({ ...(before ?? first), ...wanted }))
    // The quorums of an exact bucket stay, whatever defaults a later cluster has.
    if (effective.exact) this.apply(name, effective)
    this.storeOrRevert(name, before, () => {
      if (effective.exact) this.directory?.need(exactFeature)
      if (effective.home === 'all' && home !== 'all') this.joinsHome()
      if (effective.durability !== 'memory') this.generations.becomesDurable(name)
      if (wasListed || this.isListed(name)) this.store()
      if (properties.indexes !== undefined) this.storeIndexes()
    })
    if (mode !== undefined && mode !== effective.conflicts) this.modeChanged(name, mode, effective.conflicts)
    this.changed(name, wanted)
    return this.get(name)
  }

  /**
   * Whether a bucket is exact, and its quorums, are fixed at its first use: a thread that heard late of a change would write past the
   * decider.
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

  /** A directory with more homed buckets than there is room for could not be opened again. */
  private checkHome(name: string): void {
    const homed = this.homed()
    let reason: string | undefined
    if (this.settings.home === undefined)
      reason = `bucket ${name} can have a home only in a cluster that has one: set the option home of Cluster.open`
    else if (homed.length >= limits.homedBucketsMax && !homed.includes(name))
      reason = `bucket ${name} cannot have a home: the limit of ${homed.length} such buckets is reached`
    if (reason !== undefined) throw new RingspunError('option-invalid', reason, { option: 'home' })
  }

  /** True when one of the properties was not given before, or had another value. */
  isNews(name: string, properties: Partial<BucketProperties>): boolean {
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
    const { defaults, nodes, diskless } = this.settings
    const conflicts = name === 'default' || given.exact === true ? 'last-write-wins' : 'siblings'
    const base = fitDefaults({ ...defaults, conflicts }, given)
    // Callers get this object: a change of it would change later requests.
    const effective = Object.freeze(checkProperties(given, base, nodes, diskless))
    this.given.set(name, given)
    this.effective.set(name, effective)
    return effective
  }

  /** The buckets of users, without caches and databases of the Redis protocol. */
  list(): { readonly name: string; readonly properties: BucketProperties }[] {
    const own = [...this.effective].filter(([name]) => isBucketName(name))
    return own.map(([name, properties]) => ({ name, properties }))
  }

  names(): readonly string[] {
    return [...this.effective.keys()]
  }

  /** The n of each bucket, for the nodes. */
  copiesChanged(): CopiesChanged {
    const { n: defaultN } = this.settings.defaults
    const nByBucket = [...this.effective].flatMap(([name, { n }]) =>
      n === defaultN || name.startsWith(cacheBucketPrefix) ? [] : [[name, n] as const],
    )
    return { type: 'copies-changed', defaultN, nByBucket }
  }

  /** The bytes that each of `nodes` nodes gives to buckets with a limit of their own. */
  memoryLimits(nodes: number): (readonly [bucket: string, bytes: number])[] {
    return nodeLimits(this.effective, nodes, this.settings.memory)
  }

  /** The largest n of any bucket, the cluster's default included. */
  copiesMax(): number {
    let most = this.settings.defaults.n
    for (const { n } of this.effective.values()) most = Math.max(most, n)
    return most
  }
}

/** True when the quorums are valid numbers, and only do not fit this cluster. */
function hasQuorums({ n, r, w, dw }: Partial<BucketProperties>): boolean {
  const isQuorum = (value: unknown) => Number.isInteger(value) && Number(value) <= limits.copiesMax
  return [n, r, w, dw].every((value) => value === undefined || isQuorum(value))
}

/**
 * The stored properties. A file with another shape is refused: with defaults in their place, writes could break their promises.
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
  if (!isRecord(stored) || !Object.values(stored as object).every(isRecord)) throw damaged(directory, '')
  for (const name of Object.keys(stored as object)) {
    if (isStoredName(name) || name === everyBucket) continue
    if (!isReservedName(name)) throw damaged(directory, '')
    const reason = `${directory.path}/${file} has the bucket ${name}, which a later version of ringspun created`
    throw new RingspunError('data-dir-format', reason, { bucket: name })
  }
  return stored as Readonly<Record<string, StoredBucket>>
}

function damaged(directory: DataDirectory, how: string, cause?: unknown): RingspunError {
  return corruptFile(directory.path, file, how, cause)
}

/** A bucket without a home has no such property, so that earlier versions can read the file. `before`: it has one that it loses. */
function withoutNone(
  given: Partial<BucketProperties>,
  before: Partial<BucketProperties> = {},
): Partial<BucketProperties> {
  if (given.home !== 'none' || before.home !== undefined) return given
  const { home: _none, ...others } = given
  return others
}

/**
 * Defaults that fit the given properties: r <= n, w <= n, dw <= w, and dw = 0 for 'memory'; dw = w and r + w > n for exact ones. What
 * buckets with a home need.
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
