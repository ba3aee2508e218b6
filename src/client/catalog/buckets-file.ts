// The persistence of the catalog: buckets.json holds the given properties and the generation of each bucket,
// and indexes.json holds the indexes.

import { RingspunError } from '../../base/errors.js'
import { generationMax } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { interimQuorums, jointRead, type ReadQuorum } from '../../core/quorum/transition.js'
import {
  corruptFile,
  type DataDirectory,
  type DirectoryFiles,
  bucketsFile as file,
} from '../../storage/data-directory.js'
import type { DiskQueue, DiskSteps } from '../../storage/disk-steps.js'
import type { BucketProperties } from '../api/api.js'
import { isReservedName, isStoredName } from '../arguments/keys.js'
import { type ClusterSettings, checkBucketOptions } from '../arguments/options.js'
import { isDecidedByHome } from '../home/exact/route.js'
import { isDecidedLocally } from './exact-changes.js'
import { type Given, resolveProperties } from './given-properties.js'

/** The key of the `FileSummary`. It is not a valid bucket name. */
const everyBucket = '*'
/** The feature that a directory requires after its first clear. It then always has a buckets.json. */
const generationsFeature = 'generations'
/**
 * The indexes of each bucket. They have their own file so that earlier versions, which do not support
 * indexes, can ignore it and still open the directory.
 */
export const indexesFile = 'indexes.json'
/** The feature a directory requires once it has an exact bucket, which older versions would see as plain. */
const exactFeature = 'exact'
/** Required once an exact bucket has a home. Older versions would report such a bucket as corrupt. */
const exactHomeFeature = 'exact-home'

/** What the catalog knows of every bucket with objects. An old one is `partial` (upgrade-steps.ts). */
export type Coverage = 'partial' | 'names' | 'modes'

interface StoredCatalog {
  readonly coverage: Coverage
  readonly given: ReadonlyMap<string, Given>
  readonly generations: ReadonlyMap<string, number>
  readonly creations: ReadonlyMap<string, number>
  readonly dropped: readonly string[]
  /** The joint reads of the buckets whose quorums are changing. */
  readonly jointReads: ReadonlyMap<string, ReadQuorum>
}

/** The reason for a write. `isRoutine` means that the application may repeat it at every start. */
export type CatalogWrite =
  | { readonly type: 'properties'; readonly isExact?: boolean; readonly hasNewIndexes?: boolean }
  | { readonly type: 'clear'; readonly isRoutine: boolean }
  | { readonly type: 'drop'; readonly isRoutine: boolean; readonly hadIndexes: boolean }

interface FileSummary {
  /** The file has the mode of every bucket with objects. */
  readonly named?: true
  /** The file lists every bucket with objects. Releases that do not maintain the list remove this field. */
  readonly recorded?: true
  /** The names whose entry only keeps a generation. */
  readonly dropped?: readonly string[]
  /** The creation number of each name that was ever dropped. */
  readonly creations?: Readonly<Record<string, number>>
  /**
   * The new quorums of the exact buckets that are still being copied. The previous release would skip that
   * copy, so the buckets' own entries hold interim quorums. That release ignores and removes this field.
   */
  readonly targets?: Readonly<Record<string, Given>>
}

interface StoredBucket extends Given {
  readonly generation?: number
}

/** Loads the catalog. The commands that read a closed directory use it without `CatalogFiles`. */
export class CatalogReader {
  /** True while indexes.json may still have the indexes of a dropped bucket. */
  protected hasDroppedIndexes = false

  constructor(
    protected readonly directory: DirectoryFiles & { readonly created?: boolean },
    protected readonly settings: ClusterSettings,
  ) {}

  load(): StoredCatalog {
    const { directory, settings } = this
    const { [everyBucket]: every, ...stored } = readBuckets(directory)
    const summary = (every ?? {}) as FileSummary
    const given = new Map<string, Given>()
    const generations = new Map<string, number>()
    const dropped: string[] = []
    const jointReads = new Map<string, ReadQuorum>()
    for (const [name, { generation, ...properties }] of Object.entries(stored)) {
      if (generation !== undefined) {
        if (!Number.isInteger(generation) || generation < 1 || generation > generationMax)
          throw corruptFile(directory.path, file, `: bucket ${name}`)
        generations.set(name, generation)
      }
      if (Array.isArray(summary.dropped) && summary.dropped.includes(name)) dropped.push(name)
      else given.set(name, this.checkStored(name, properties))
    }
    for (const [name, target] of Object.entries(summary.targets ?? {})) {
      const interim = given.get(name)
      if (interim === undefined) throw corruptFile(directory.path, file, `: bucket ${name}`)
      jointReads.set(name, resolveProperties(settings, name, interim))
      given.set(name, this.checkStored(name, { ...interim, ...target }))
    }
    this.loadIndexes(given, dropped)
    const creations = Object.entries(summary.creations ?? {}).filter(([, each]) => Number.isInteger(each))
    const { created } = directory
    const hasModes = summary.named === true || (created && settings.defaults.conflicts === 'last-write-wins')
    const coverage = hasModes ? 'modes' : summary.recorded === true || created ? 'names' : 'partial'
    return { coverage, given, generations, creations: new Map(creations), dropped, jointReads }
  }

  /** The caller did not pass these options, so the errors name the file. */
  private checkStored(name: string, properties: Given): Given {
    try {
      const given = checkBucketOptions(properties)
      resolveProperties(this.settings, name, given)
      return given
    } catch (error) {
      const how = `bucket ${name}: ${(error as Error).message}`
      if ((error as RingspunError).code !== 'quorum-invalid' || !hasQuorums(properties))
        throw corruptFile(this.directory.path, file, `: ${how}`, error)
      const reason = `${how}; these settings come from ${this.directory.path}/${file} and the options of Cluster.open`
      throw new RingspunError('quorum-invalid', reason, { bucket: name }, error)
    }
  }

  /** Skips the buckets that an earlier version has since switched to siblings, which cannot have indexes. */
  private loadIndexes(given: Map<string, Given>, dropped: readonly string[]): void {
    const stored = this.directory.readJson(indexesFile) ?? {}
    try {
      for (const [name, indexes] of Object.entries(stored)) {
        this.hasDroppedIndexes ||= dropped.includes(name)
        const others = given.get(name)
        if (!others || resolveProperties(this.settings, name, others).conflicts === 'siblings') continue
        const indexed = checkBucketOptions({ ...others, indexes })
        resolveProperties(this.settings, name, indexed)
        given.set(name, indexed)
      }
    } catch (error) {
      throw corruptFile(this.directory.path, indexesFile, '', error)
    }
  }
}

export class CatalogFiles extends CatalogReader {
  constructor(
    protected override readonly directory: DataDirectory,
    settings: ClusterSettings,
  ) {
    super(directory, settings)
  }

  get queue(): DiskQueue {
    return this.directory.queue
  }

  override load(): StoredCatalog {
    const catalog = super.load()
    const homed = [...catalog.given].find(([, { home }]) => home === 'all')
    if (this.settings.home !== undefined || homed === undefined) return catalog
    const reason = `${this.directory.path} has buckets with a home (${homed[0]}): open it with the same home option as before`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }

  /** Ends once the catalog is on disk. After an error, the disk may have either version. */
  *save(catalog: StoredCatalog, write: CatalogWrite): DiskSteps {
    const { directory } = this
    if (write.type !== 'properties') yield* this.prepareGenerations(write.isRoutine)
    else if (write.isExact) yield* directory.steps.need(exactFeature)
    if ([...catalog.given.values()].some(isDecidedByHome)) yield* directory.steps.need(exactHomeFeature)
    // A new bucket with the name of a dropped one must not find that bucket's indexes after a crash.
    if (this.hasDroppedIndexes) yield* this.saveIndexes(catalog)
    yield* directory.steps.writeJson(file, jsonOf(catalog))
    if (write.type === 'properties' && write.hasNewIndexes) yield* this.saveIndexes(catalog)
    this.hasDroppedIndexes = write.type === 'drop' && write.hadIndexes
    if (write.type === 'drop' && write.hadIndexes && write.isRoutine)
      yield* directory.steps.unwatch(indexesFile)
  }

  private *saveIndexes({ given }: StoredCatalog): DiskSteps {
    const all = [...given].flatMap(([name, { indexes }]) => (indexes ? [[name, indexes]] : []))
    yield* this.directory.steps.writeJson(indexesFile, Object.fromEntries(all))
    this.hasDroppedIndexes = false
  }

  private *prepareGenerations(isRoutine: boolean): DiskSteps {
    const { directory } = this
    if (!directory.identity.needs.includes(generationsFeature)) {
      // A directory that requires generations but has no file counts as corrupt, so the file comes first.
      if (directory.readJson(file) === undefined) yield* directory.steps.writeJson(file, {})
      yield* directory.steps.need(generationsFeature)
    }
    if (isRoutine) yield* directory.steps.unwatch(file)
  }
}

function jsonOf(catalog: StoredCatalog): object {
  const { coverage, generations, creations, dropped, jointReads } = catalog
  const given = new Map(catalog.given)
  const targets: [string, Given][] = []
  for (const [name, joint] of jointReads) {
    const own = given.get(name)
    if (own === undefined || !isDecidedLocally(own)) continue
    // An exact bucket stores all its properties.
    const { n, r, w, dw } = own as BucketProperties
    const interim = interimQuorums(jointRead(joint, { n, r }))
    targets.push([name, { n, r, w, dw }])
    given.set(name, { ...own, ...interim, dw: interim.w })
  }
  const summary: FileSummary = {
    ...(coverage === 'modes' ? { named: true } : coverage === 'names' && { recorded: true }),
    ...(dropped.length > 0 && { dropped }),
    ...(creations.size > 0 && { creations: Object.fromEntries(creations) }),
    ...(targets.length > 0 && { targets: Object.fromEntries(targets) }),
  }
  // JSON omits undefined properties.
  const all = [...given.keys(), ...dropped].map((name) => [
    name,
    { ...given.get(name), indexes: undefined, generation: generations.get(name) },
  ])
  return { [everyBucket]: summary, ...Object.fromEntries(all) }
}

/** Returns true if the quorums are well-formed numbers, which then merely do not fit this cluster. */
function hasQuorums({ n, r, w, dw }: Given): boolean {
  const isQuorum = (value: unknown) => Number.isInteger(value) && Number(value) <= limits.replicasMax
  return [n, r, w, dw].every((value) => value === undefined || isQuorum(value))
}

/**
 * Reads the stored properties. A malformed file is refused, because falling back to defaults could weaken the
 * guarantees of writes.
 */
function readBuckets(directory: DirectoryFiles): Readonly<Record<string, StoredBucket>> {
  const stored = directory.readJson(file)
  if (stored === undefined) {
    if (!directory.identity.needs.includes(generationsFeature)) return {}
    const { path: dir } = directory
    const reason = `${dir} has no ${file}, which records the cleared buckets: restore it from a backup`
    throw new RingspunError('data-dir-invalid', reason, { dir })
  }
  const isRecord = (value: unknown) => typeof value === 'object' && value !== null && !Array.isArray(value)
  if (!isRecord(stored) || !Object.values(stored as object).every(isRecord))
    throw corruptFile(directory.path, file, '')
  for (const name of Object.keys(stored as object)) {
    if (isStoredName(name) || name === everyBucket) continue
    if (!isReservedName(name)) throw corruptFile(directory.path, file, '')
    const reason = `${directory.path}/${file} has the bucket ${name}, which a later version of ringspun created`
    throw new RingspunError('data-dir-format', reason, { bucket: name })
  }
  return stored as Readonly<Record<string, StoredBucket>>
}
