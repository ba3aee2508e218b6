// A cluster's data directory. Opening it checks everything before writing anything, so a failed check leaves
// the directory unchanged. docs/internals/data-directory.md describes all formats.
//
//     DIR/ringspun.json   the cluster's identity: format, needs, id, partitions, nodes, hash, seed
//     DIR/ring.json       which node owns what; written before the first node starts
//     DIR/buckets.json    the properties of buckets
//     DIR/home.json       the identity of this host's home, if it has one; home.checkpoint has its progress
//     DIR/damage.json     the repairs in progress and the ranges of lost keys, once a store was corrupt
//     DIR/LOCK            locked while a process has the directory open; the kernel releases it on exit
//     DIR/processes/      the state that processes share when they use the cluster together
//     DIR/node-N/         node N's store and high-water file; owner.json names the cluster and node

import { accessSync, constants, existsSync, mkdirSync, readdirSync, rmSync, statSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { assert } from '../base/assert.js'
import { RingspunError, withRemedy } from '../base/errors.js'
import { limits } from '../base/limits.js'
import { randomBytes } from '../base/system/entropy.js'
import { prepareFence } from '../base/system/fence-file.js'
import { systemNow } from '../base/system/real-time.js'
import type { NodeId } from '../base/units.js'
import { damageFile } from './damage-record.js'
import { makeDirectory } from './directories.js'
import { concernsOf, isLockable, placeOf } from './directory-place.js'
import { DiskQueue, type DiskSteps, runSteps, syncDirectorySteps } from './disk-steps.js'
import { lockFile, unlockFile } from './file-lock.js'
import { createHighWater, highWaterFile } from './high-water.js'
import {
  notWritten,
  readJson as readFile,
  repairJson,
  replaceJson,
  unwatchJson,
  writeJson,
  writeJsonSteps,
} from './json-files.js'
import { hasStores } from './missing-store.js'
import type { StoreKind } from './store.js'

/**
 * The format version. In 2, stores gained a redo log. In 3, the log got its own files. In 4, objects gained
 * lines, attempts and types. Later additions are listed in `needs`.
 *
 * Older formats are subsets of this one, so no row is rewritten. The first write to the directory sets the
 * new number, so an older version of ringspun either reads the whole directory or refuses it.
 */
const format = 4

/**
 * The features that this version can read. To add one, add its name together with the code that reads it, and
 * call `need` before its first use. A name is never reused.
 */
const featuresKnown: readonly string[] = [
  'generations',
  'types',
  'exact',
  'home',
  'sqlite',
  'transactions',
  'repair',
  'exact-home',
]
const identityFile = 'ringspun.json'
export const ringFile = 'ring.json'
const ownerFile = 'owner.json'
export const bucketsFile = 'buckets.json'
const processesFolder = 'processes'
export const lockFileName = 'LOCK'
const partitionsDefault = 256

/**
 * The files that have a second copy, in addition to each node's owner.json. The files of the home have
 * their own checksum instead.
 */
const copied: readonly string[] = [identityFile, ringFile, bucketsFile, damageFile]

interface ClusterIdentity {
  readonly format: number
  /** The features that a reader must support in addition to the format. */
  readonly needs: readonly string[]
  /** The version that last raised the format or added a feature, if it did not create the directory. */
  readonly neededBy?: string
  readonly id: string
  readonly partitions: number
  readonly nodes: number
  /** The initial number of nodes, if members have joined or left since. */
  readonly nodesAtFirst?: number
  readonly hash: 'halfsip' | 'md5'
  readonly seed: readonly [number, number]
  readonly createdBy: string
  readonly created: string
}

/** The application's options. Undefined accepts the directory's value. */
export interface WantedLayout {
  readonly partitions: number | undefined
  readonly nodes: number | undefined
  readonly hash: 'halfsip' | 'md5' | undefined
  readonly store?: StoreKind | undefined
  /** A backup's seed, for a new directory. If undefined, a random seed is generated. */
  readonly seed?: readonly [number, number]
}

/** The writes to a directory, as parts of a change in its `queue`. */
type DirectorySteps = Pick<DirectoryWriter, 'need' | 'writeJson' | 'setNodes' | 'unwatch' | 'removeNode'>

export interface DataDirectory {
  /** Orders all writes. The synchronous methods below complete the queued ones first. */
  readonly queue: DiskQueue
  readonly steps: DirectorySteps
  readonly path: string
  readonly identity: ClusterIdentity
  /** True if this call to open created the cluster. */
  readonly created: boolean
  /** Warnings about weak permissions. They do not prevent opening. */
  readonly concerns: readonly string[]
  /** Returns a node's directory, creating it if missing: it may have been deleted since the node last ran. */
  nodeDirectory(node: NodeId): string
  /** Returns the path of a node's directory, which may be missing. */
  nodePath(node: NodeId): string
  /**
   * Marks the directory as requiring a feature, so that only versions that support it can open the directory.
   * Call it before the feature's first use. The change is on disk when it returns.
   */
  need(feature: string): void
  /** Reverses `need`, once nothing in the directory uses the feature. */
  dropNeed(feature: string): void
  /** Returns the kind of the nodes' stores, or undefined until one is chosen (store-choice.ts). */
  store(): StoreKind | undefined
  /** Returns undefined if the file is missing. */
  readJson(file: string): unknown
  /** Replaces the file atomically. The file is on disk when this returns. */
  writeJson(file: string, value: unknown): void
  /** Replaces the file without blocking this thread. Resolves when this value, or a later one, is on disk. */
  replaceJson(file: string, value: unknown): Promise<void>
  /**
   * Restores corrupt files and missing second copies, and returns a message for each file that was corrupt.
   * Call it once all the files have been read and validated.
   */
  repair(): string[]
  /** Returns an error if the directory is no longer at its path. This process must then stop using it. */
  loss(): Promise<RingspunError | undefined>
  /** Stops all reads of the previous holder's memory. Further calls do nothing. */
  fencePredecessor(): void
  readonly isOpen: boolean
  close(): void
}

/** With `defersFence`, the caller must call `fencePredecessor` before any request reaches a node. */
export function openDataDirectory(
  path: string,
  wanted: WantedLayout,
  version: string,
  nodesDefault = 3,
  features = featuresKnown,
  defersFence = false,
): DataDirectory {
  const reader = { version, features }
  const dir = resolve(path)
  // Check before locking, because locking creates a file and a failed check must not. Check again afterwards,
  // because another process may have created the cluster in between.
  checkDirectory(dir, wanted, reader)
  const lock = takeLock(dir)
  try {
    const known = checkDirectory(dir, wanted, reader)
    const fencePredecessor = fenceOf(dir, defersFence && known !== undefined)
    const identity = known ?? newIdentity(wanted, version, nodesDefault)
    if (known === undefined) writeJson(join(dir, identityFile), identity, true)
    const hasBegun = readJson(dir, ringFile) !== undefined
    for (let node = 1; node <= identity.nodes; node++)
      runSteps(makeNodeDirectory(dir, identity, node, hasBegun))
    return opened(dir, identity, known === undefined, lock, reader, fencePredecessor)
  } catch (error) {
    unlockFile(lock)
    throw error
  }
}

/**
 * Runs the checks that opening performs before it takes the lock, so another process may have the directory
 * open. Creates the directory if it is missing.
 */
export function checkDataDirectory(path: string, wanted: WantedLayout, version: string): void {
  checkDirectory(resolve(path), wanted, { version, features: featuresKnown })
}

export type DirectoryFiles = Pick<DataDirectory, 'path' | 'identity' | 'readJson'>

export interface ClosedDirectory extends DirectoryFiles, Pick<DataDirectory, 'nodePath' | 'close'> {}

/** Locks an existing directory for reading. It creates and repairs nothing, not even the lock file. */
export function readDataDirectory(path: string, version: string): ClosedDirectory {
  const dir = resolve(path)
  if (!statSync(dir, { throwIfNoEntry: false })?.isDirectory()) throw invalid(dir, 'is not a directory')
  if (readJson(dir, identityFile) === undefined)
    throw invalid(dir, hasStores(dir) ? `has lost ${identityFile}. ${restoring}` : 'has no cluster')
  const identity = readIdentity(dir, { version, features: featuresKnown })
  for (let node = 1; node <= identity.nodes; node++) checkOwner(dir, identity, node)
  const lock = isLockable(join(dir, lockFileName)) ? takeLock(dir) : undefined
  return {
    path: dir,
    identity,
    readJson: (file) => readJson(dir, file),
    nodePath: (node) => nodePath(dir, node),
    close: () => lock !== undefined && unlockFile(lock),
  }
}

/** Whether no process has the directory open at this moment. */
export function isDataDirectoryFree(path: string): boolean {
  const lock = takeLockOf(resolve(path))
  if (lock !== undefined) unlockFile(lock)
  return lock !== undefined
}

/** Returns the function that stops all reads of the memory that the directory's last process has left. */
function fenceOf(dir: string, isDeferred: boolean): () => void {
  const fence = takingOver(dir, () => prepareFence(processesDirectory(dir), isDeferred))
  return () => takingOver(dir, fence)
}

function takingOver<R>(dir: string, step: () => R): R {
  try {
    return step()
  } catch (error) {
    throw invalid(dir, `cannot be taken over from the last process: ${(error as Error).message}`, error)
  }
}

/** Returns the folder in which the processes that share a cluster find each other. */
export function processesDirectory(dir: string): string {
  return join(resolve(dir), processesFolder)
}

/** The version of ringspun that opens the directory. */
interface Reader {
  readonly version: string
  readonly features: readonly string[]
}

class DirectoryWriter {
  /** The number of writes to each file that have started. */
  readonly writes = new Map<string, number>()

  constructor(
    private readonly dir: string,
    public identity: ClusterIdentity,
    private readonly place: ReturnType<typeof placeOf>,
    private readonly reader: Reader,
  ) {}

  private *write(file: string, value: unknown): DiskSteps {
    this.writes.set(file, (this.writes.get(file) ?? 0) + 1)
    this.place.check()
    yield* writeJsonSteps(join(this.dir, file), value, copied.includes(file))
  }

  private *change(changed: Partial<ClusterIdentity>): DiskSteps {
    const next = {
      ...this.identity,
      ...(this.isOlder && { neededBy: this.reader.version }),
      ...changed,
      format,
    }
    yield* this.write(identityFile, next)
    this.identity = next
  }

  get isOlder(): boolean {
    return this.identity.format !== format
  }

  /** Runs before anything else is written, so that no older version opens the directory from then on. */
  *raiseFormat(): DiskSteps {
    if (this.isOlder) yield* this.change({})
  }

  *need(feature: string): DiskSteps {
    const { needs } = this.identity
    const { features, version } = this.reader
    assert(features.includes(feature), `${feature} is a feature of this version`)
    if (!needs.includes(feature)) yield* this.change({ needs: [...needs, feature], neededBy: version })
  }

  *dropNeed(feature: string): DiskSteps {
    yield* this.change({ needs: this.identity.needs.filter((name) => name !== feature) })
  }

  /** Records a new number of nodes. The ring must be on disk. Only a restore passes `nodesAtFirst`. */
  *setNodes(nodes: number, nodesAtFirst = this.identity.nodesAtFirst ?? this.identity.nodes): DiskSteps {
    yield* this.change({ nodes, nodesAtFirst })
  }

  *writeJson(file: string, value: unknown): DiskSteps {
    yield* this.raiseFormat()
    yield* this.write(file, value)
  }

  /** Moves the file to names that file watchers ignore (json-files.ts). It is read and written as before. */
  *unwatch(file: string): DiskSteps {
    if (this.place.isOurs()) yield* unwatchJson(join(this.dir, file))
  }

  /** Deletes a node's directory. With `renews`, an empty one takes its place. */
  *removeNode(node: NodeId, renews: boolean): DiskSteps {
    const { dir } = this
    this.place.check()
    checkOwner(dir, this.identity, node)
    rmSync(nodePath(dir, node), { recursive: true, force: true })
    yield* renews ? makeNodeDirectory(dir, this.identity, node, true) : syncDirectorySteps(dir)
  }
}

function opened(
  dir: string,
  found: ClusterIdentity,
  created: boolean,
  lock: number,
  reader: Reader,
  fencePredecessor: () => void,
): DataDirectory {
  let replacing: Promise<void> = Promise.resolve()
  const place = placeOf(dir, lock, join(dir, lockFileName), processesDirectory(dir))
  const queue = new DiskQueue(place.check)
  const steps = new DirectoryWriter(dir, found, place, reader)
  const raiseFormat = () => steps.isOlder && queue.runNow(steps.raiseFormat())
  return {
    path: dir,
    queue,
    steps,
    get identity() {
      return steps.identity
    },
    created,
    concerns: concernsOf(dir),
    nodeDirectory: (node) => {
      raiseFormat()
      place.check()
      checkOwner(dir, steps.identity, node)
      const path = nodePath(dir, node)
      if (!existsSync(join(path, ownerFile))) queue.runNow(makeNodeDirectory(dir, steps.identity, node, true))
      return path
    },
    nodePath: (node) => nodePath(dir, node),
    need: (feature) => queue.runNow(steps.need(feature)),
    dropNeed: (feature) => queue.runNow(steps.dropNeed(feature)),
    store: () => storeOf(steps.identity, hasStores(dir)),
    readJson: (file) => readJson(dir, file),
    writeJson: (file, value) => queue.runNow(steps.writeJson(file, value)),
    replaceJson: (file, value) => {
      raiseFormat()
      const before = steps.writes.get(file)
      const isWanted = () => steps.writes.get(file) === before && place.isOurs()
      const replaced = replacing.then(async () => {
        await replaceJson(join(dir, file), value, isWanted)
        // The later value may still be on its way to the disk.
        if (steps.writes.get(file) !== before) await queue.drained()
      })
      replacing = replaced.catch(() => {})
      return replaced
    },
    repair: () => {
      queue.finish()
      return repairAll(dir, steps.identity)
    },
    loss: place.loss,
    fencePredecessor,
    get isOpen() {
      return place.isOpen
    },
    close: () => {
      queue.finish()
      place.close()
    },
  }
}

function repairAll(dir: string, { nodes }: ClusterIdentity): string[] {
  const owners = Array.from({ length: nodes }, (_, index) => join(`node-${index + 1}`, ownerFile))
  const repaired = [...copied, ...owners].filter((file) => repairJson(join(dir, file)))
  return repaired.map((file) => `${join(dir, file)} was corrupt, and has been restored from its second copy`)
}

function nodePath(dir: string, node: NodeId): string {
  return join(dir, `node-${node}`)
}

/** `how` describes the problem, and starts with a colon. */
export function corruptFile(dir: string, file: string, how = '', cause?: unknown): RingspunError {
  return invalid(dir, `has a corrupt ${file}${how}. ${restoring}`, cause)
}

const restoring = 'Restore this file from a backup, and keep all others: the nodes still have their data'

function invalid(dir: string, reason: string, cause?: unknown): RingspunError {
  return new RingspunError('data-dir-invalid', `${dir} ${reason}`, { dir }, cause)
}

/** Returns the directory's cluster identity, or undefined if it is empty. Throws if it cannot be opened. */
function checkDirectory(dir: string, wanted: WantedLayout, reader: Reader): ClusterIdentity | undefined {
  if (prepareDirectory(dir)) return undefined
  // This comes first, because another process may record SQLite and create the stores at any moment.
  const hadStores = wanted.store !== undefined && hasStores(dir)
  const identity = readIdentity(dir, reader)
  checkLayout(dir, { ...identity, store: storeOf(identity, hadStores) ?? wanted.store }, wanted)
  for (let node = 1; node <= identity.nodes; node++) checkOwner(dir, identity, node)
  return identity
}

/**
 * Verifies that a node's directory belongs to it. With another node's store, all writes missing from that
 * store would be treated as if they had never happened.
 */
function checkOwner(dir: string, { id }: ClusterIdentity, node: NodeId): void {
  const owner = readJson(dir, join(`node-${node}`, ownerFile))
  if (owner === undefined) return
  const { cluster, node: number } = Object(owner) as { cluster?: unknown; node?: unknown }
  if (cluster === id && number === node) return
  if (typeof cluster !== 'string' || typeof number !== 'number') {
    throw corruptFile(dir, `node-${node}/${ownerFile}`)
  }
  const whose = cluster === id ? 'this cluster' : `the cluster ${cluster.slice(0, 40)}`
  throw invalid(dir, `has a folder node-${node} that belongs to node ${number} of ${whose}`)
}

/** `hasBegun` is true if this cluster's nodes have started before, so a missing store may have held data. */
function* makeNodeDirectory(
  dir: string,
  { id }: ClusterIdentity,
  node: NodeId,
  hasBegun: boolean,
): DiskSteps {
  const path = nodePath(dir, node)
  try {
    if (!existsSync(path)) {
      mkdirSync(path, { mode: 0o700 })
      yield* syncDirectorySteps(dir)
    }
  } catch (error) {
    throw notWritten(path, error)
  }
  if (!hasBegun) createHighWater(join(path, highWaterFile))
  if (!existsSync(join(path, ownerFile)))
    yield* writeJsonSteps(join(path, ownerFile), { cluster: id, node }, true)
}

/** The files that file systems, file managers and Git repositories put into new directories. */
export const incidentalFiles: readonly string[] = [
  'lost+found',
  '.gitkeep',
  '.keep',
  '.gitignore',
  '.DS_Store',
  'Thumbs.db',
  'desktop.ini',
]
/** A directory with only these files counts as empty. An interrupted first open leaves the last three. */
const ignored = [...incidentalFiles, lockFileName, `${identityFile}.new`, processesFolder]

/** Creates the directory if it is missing. Returns true if it contains no cluster. */
function prepareDirectory(dir: string): boolean {
  try {
    if (!existsSync(dir)) makeDirectory(dir)
    if (!statSync(dir).isDirectory()) throw invalid(dir, 'is not a directory')
    accessSync(dir, constants.R_OK | constants.W_OK | constants.X_OK)
    const entries = readdirSync(dir).filter((name) => !ignored.includes(name))
    if (readJson(dir, identityFile) !== undefined) return false
    if (entries.length === 0) return true
    const isOurs = entries.some((name) => name === ringFile || /^node-\d+$/.test(name))
    if (isOurs) throw invalid(dir, `has lost ${identityFile}. ${restoring}`)
    throw invalid(dir, `holds ${JSON.stringify(entries[0])} and no cluster: use an empty directory`)
  } catch (error) {
    if (error instanceof RingspunError) throw error
    throw invalid(dir, `cannot be used: ${(error as Error).message}`, error)
  }
}

/** Returns undefined if the directory is already open. */
function takeLockOf(dir: string): number | undefined {
  try {
    return lockFile(join(dir, lockFileName))
  } catch (error) {
    if (error instanceof RingspunError) throw error
    throw invalid(dir, `cannot be locked: ${(error as Error).message}`, error)
  }
}

function takeLock(dir: string): number {
  const file = takeLockOf(dir)
  if (file !== undefined) return file
  const reason = `${dir} is open in another process, or a second time in this one`
  throw new RingspunError('data-dir-locked', reason, { dir })
}

function readIdentity(dir: string, { version, features }: Reader): ClusterIdentity {
  const found = readJson(dir, identityFile)
  if (typeof found !== 'object' || found === null) throw corruptFile(dir, identityFile)
  const identity = found as ClusterIdentity
  if (typeof identity.format !== 'number') throw corruptFile(dir, identityFile)
  if (!isCount(identity.format, format)) {
    const writer = identity.neededBy ?? identity.createdBy
    const reason = `${dir} has format ${identity.format}, written by ringspun ${writer}; ringspun ${version} knows formats 1 to ${format}`
    throw new RingspunError('data-dir-format', reason, { format: identity.format, known: format })
  }
  const { needs = [], neededBy, id, partitions, nodes, hash, seed } = identity
  const needsOk = Array.isArray(needs) && needs.every((name) => typeof name === 'string')
  const unknown = needsOk ? needs.filter((name) => !features.includes(name)) : []
  if (unknown.length > 0) {
    const names = unknown.join(', ').slice(0, 200)
    const reason = `${dir} needs ${names}, which ringspun ${version} does not know; ringspun ${neededBy} has used it`
    throw new RingspunError('data-dir-format', reason, { needs: names })
  }
  const seedOk = Array.isArray(seed) && seed.length === 2 && seed.every((part) => part >>> 0 === part)
  const hashOk = hash === 'halfsip' || hash === 'md5'
  if (
    typeof id !== 'string' ||
    !isCount(partitions, limits.partitionsMax) ||
    !isCount(nodes, limits.nodesMax) ||
    !hashOk ||
    !seedOk ||
    !needsOk
  ) {
    throw corruptFile(dir, identityFile)
  }
  return { ...identity, needs }
}

function isCount(value: unknown, max: number): boolean {
  return typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max
}

/** Only SQLite is recorded, so that earlier releases can still open a directory with RocksDB. */
function storeOf({ needs }: ClusterIdentity, hasAnyStore: boolean): StoreKind | undefined {
  if (needs.includes('sqlite')) return 'sqlite'
  return hasAnyStore ? 'rocksdb' : undefined
}

function checkLayout(dir: string, identity: ClusterIdentity & WantedLayout, wanted: WantedLayout): void {
  const differs = (name: 'partitions' | 'nodes' | 'hash' | 'store', made: string, asked: string) => {
    const reason = `${dir} was created with ${made}; it cannot be opened with ${asked}`
    const value = wanted[name]
    if (value !== undefined && value !== identity[name]) {
      throw new RingspunError('data-dir-layout', reason, { [name]: identity[name], wanted: value })
    }
  }
  // An application may keep passing the number of nodes with which it created the cluster.
  if (wanted.nodes !== identity.nodesAtFirst) differs('nodes', `${identity.nodes} nodes`, `${wanted.nodes}`)
  differs('partitions', `${identity.partitions} partitions`, `${wanted.partitions}`)
  differs('hash', `the hash ${identity.hash}`, `${wanted.hash}`)
  differs('store', `the store ${identity.store}`, `${wanted.store}`)
}

function newIdentity(wanted: WantedLayout, version: string, nodesDefault: number): ClusterIdentity {
  const random = randomBytes(24)
  return {
    format,
    needs: [],
    id: random.toString('hex', 0, 16),
    partitions: wanted.partitions ?? partitionsDefault,
    nodes: wanted.nodes ?? nodesDefault,
    hash: wanted.hash ?? 'halfsip',
    seed: wanted.seed ?? [random.readUInt32LE(16), random.readUInt32LE(20)],
    createdBy: version,
    created: new Date(systemNow()).toISOString(),
  }
}

function readJson(dir: string, file: string): unknown {
  try {
    return readFile(join(dir, file))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EACCES')
      throw withRemedy(
        invalid(dir, `has a ${file} that this user may not read`, error),
        'run as the owner of the directory, or restore the ownership of all its files with chown -R',
      )
    throw corruptFile(dir, file, `: ${(error as Error).message}`, error)
  }
}
