// The options of clusters and buckets: their shapes (option-checks.ts), the constraints between them, and
// their defaults.

import { resolve } from 'node:path'
import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { Ring } from '../../core/ring/ring.js'
import { type StoreKind, storeKinds } from '../../storage/store.js'
import type { BucketOptions, BucketProperties, Cluster, ClusterOptions, ReadOptions } from '../api/api.js'
import { checkMemory } from '../catalog/bucket-memory.js'
import { checkDisk, type Diskless, withoutDirectory } from '../cluster/diskless.js'
import { areDecisionsLogged, writeError } from '../cluster/standard-error.js'
import { memoryDefault, nodesDefault } from './default-sizes.js'
import { checkIndexed, checkIndexes } from './indexes.js'
import { describe } from './keys.js'
import {
  callable,
  checkFlag,
  checkInteger,
  checkOneOf,
  checkOptions,
  checkWaitOptions,
  integer,
  nonEmptyString,
  noOptions,
  oneOf,
  onUse,
  orNull,
  requestShape,
  type Shape,
  timeoutMsDefault,
  unsupported,
} from './option-checks.js'

const MiB = 1024 * 1024

/** For each quorum, the option that limits it. */
const bounds = { n: 'nodes', r: 'n', w: 'n', dw: 'w', pr: 'r', pw: 'w' } as const

/** Checks a quorum against `max`, which is the value of the option that limits it. */
export function checkQuorum(name: keyof typeof bounds, value: unknown, max: number): number {
  const min = name === 'n' || name === 'r' || name === 'w' ? 1 : 0
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  const reason = `${name} must be an integer from ${min} to ${bounds[name]} (${max}), got ${describe(value)}`
  throw new RingspunError('quorum-invalid', reason, { option: name, min, max })
}

/** Checks that a write to an exact bucket uses the bucket's w, with all w durable. Returns the write's pw. */
export function checkExactWrite(w: number, dw: number, properties: BucketProperties): number {
  if (w === properties.w && dw === w) return w
  const reason = `a write to an exact bucket must use the bucket's w (${properties.w}) for both w and dw, got w ${w} and dw ${dw}`
  throw withRemedy(
    new RingspunError('quorum-invalid', reason, { option: w === properties.w ? 'dw' : 'w' }),
    "omit w and dw, or use a bucket with conflicts: 'last-write-wins' or 'siblings'",
  )
}

/** An exact bucket keeps one value, durable on w replicas, and every read must overlap the last write. */
function checkExact(properties: BucketProperties): BucketProperties {
  const { conflicts, durability, n, r, w, dw } = properties
  let needed: string | undefined
  if (conflicts !== 'last-write-wins') needed = "conflicts 'last-write-wins'"
  else if (durability === 'memory') needed = "durability 'os' or 'disk'"
  else if (dw !== w) needed = `dw = w (${w})`
  else if (r + w <= n) needed = `r + w > n (${n})`
  if (needed === undefined) return { ...properties, exact: true }
  throw withRemedy(
    new RingspunError('option-invalid', `an exact bucket needs ${needed}`, { option: 'exact' }),
    "omit that option, or give up exactness with exact: false or conflicts: 'siblings'",
  )
}

function isHomed(home: unknown): boolean {
  return home !== undefined && checkOneOf('home', home, ['all', 'none']) === 'all'
}

/**
 * A bucket with a home must be persistent. The host records on disk how far it has consumed the home's
 * changes, so those changes must be on disk too.
 */
function checkHomed(properties: BucketProperties): BucketProperties {
  if (properties.durability !== 'memory') return { ...properties, home: 'all' }
  const reason = "a bucket with a home needs durability 'os' or 'disk'"
  throw new RingspunError('option-invalid', reason, { option: 'home' })
}

/** Applies `given` over `base` and validates the result. An out-of-range quorum is refused, not adjusted. */
export function checkProperties(
  given: Partial<BucketProperties>,
  base: BucketProperties,
  nodes: number,
  diskless: Diskless | undefined,
): BucketProperties {
  const n = checkQuorum('n', given.n ?? base.n, Math.min(nodes, limits.replicasMax))
  const wanted = checkOneOf('durability', given.durability ?? base.durability, ['memory', 'os', 'disk'])
  // An exact bucket must never evict. Without a directory, it uses the nodes' stores, which are then in
  // memory.
  const isExactInMemory =
    given.exact === true && diskless?.code === withoutDirectory.code && wanted !== 'disk'
  const durability = isExactInMemory ? 'os' : wanted
  if (durability !== 'memory' && !isExactInMemory) checkDisk(`durability '${durability}'`, diskless)
  const conflicts = checkOneOf('conflicts', given.conflicts ?? base.conflicts, [
    'siblings',
    'last-write-wins',
  ])
  const checked: BucketProperties = {
    conflicts,
    n,
    r: checkQuorum('r', given.r ?? base.r, n),
    w: checkQuorum('w', given.w ?? base.w, n),
    dw: checkQuorum('dw', given.dw ?? base.dw, given.w ?? base.w),
    durability,
    clockEntries: checkInteger(
      'clockEntries',
      given.clockEntries ?? base.clockEntries,
      1,
      limits.clockEntriesCeiling,
    ),
    ttl: checkInteger('ttl', given.ttl ?? base.ttl, 0, limits.bucketTtlMsMax),
    ...(given.memory !== undefined && { memory: checkMemory(given.memory) }),
    ...(given.indexes !== undefined && checkIndexed(given.indexes, conflicts)),
  }
  const effective = checkFlag('exact', given.exact) ? checkExact(checked) : checked
  return isHomed(given.home) ? checkHomed(effective) : effective
}

/** The options of `getSync`, and of reading counters, maps and sets. */
const readShape = { ...requestShape, r: onUse, pr: onUse, explain: unsupported, home: unsupported }
export const getManyShape = { ...readShape, home: checkFlag }
export const getShape = { ...getManyShape, explain: checkFlag }

/** Checks the options of a read and returns its r. */
export function readQuorum(
  options: ReadOptions,
  { n, r: defaultR }: BucketProperties,
  shape: Shape = readShape,
): number {
  if (options === noOptions) return defaultR
  checkOptions(options, shape, 'get')
  checkWaitOptions(options)
  const r = options.r === undefined ? defaultR : checkQuorum('r', options.r, n)
  if (options.pr !== undefined) checkQuorum('pr', options.pr, r)
  return r
}

/** The properties that buckets inherit from their cluster. `checkProperties` validates them. */
const defaultsShape = {
  conflicts: onUse,
  n: onUse,
  r: onUse,
  w: onUse,
  dw: onUse,
  durability: onUse,
  clockEntries: onUse,
  ttl: onUse,
}

export const defaultNames = Object.keys(defaultsShape) as readonly (keyof typeof defaultsShape)[]

type Defaults = Pick<BucketProperties, keyof typeof defaultsShape>
type EffectiveDefaults = Omit<Defaults, 'conflicts'> & Partial<Pick<Defaults, 'conflicts'>>

export function defaultsOf(from: BucketProperties): Defaults {
  return Object.fromEntries(defaultNames.map((name) => [name, from[name]])) as unknown as BucketProperties
}

/** Returns the bucket defaults among a program's options. */
export function passedDefaults(options: Partial<Defaults>): Partial<BucketProperties> {
  const passed = defaultNames.filter((name) => options[name] !== undefined)
  return Object.fromEntries(passed.map((name) => [name, options[name]]))
}

/** Fills in the defaults that a program has omitted, so that n <= nodes, r <= n, w <= n and dw <= w. */
export function resolveDefaults(
  passed: Partial<BucketProperties>,
  nodes: number,
  { diskless }: Pick<ClusterSettings, 'diskless'>,
): BucketProperties {
  const n = passed.n ?? Math.min(3, nodes)
  const majority = typeof n === 'number' ? Math.min(2, n) : 2
  const durability = passed.durability ?? (diskless === undefined ? 'disk' : 'memory')
  const base: BucketProperties = {
    conflicts: passed.conflicts ?? 'siblings',
    n,
    r: passed.r ?? majority,
    w: passed.w ?? majority,
    dw: passed.dw ?? (durability === 'memory' ? 0 : 1),
    durability,
    clockEntries: passed.clockEntries ?? limits.clockEntriesMax,
    ttl: passed.ttl ?? 0,
  }
  return checkProperties({}, base, nodes, diskless)
}

/**
 * Holders and commands are opened with the application's effective options. This omits the quorums that
 * follow from the others, so that they do not count as the application's choice.
 */
export function withoutDerived(settings: ClusterSettings): ClusterSettings {
  const { r, w, dw, ...others } = settings.passed ?? {}
  const derived = resolveDefaults(others, settings.nodes, settings)
  const chosen = Object.entries({ r, w, dw }).filter(([name, value]) => value !== derived[name as 'r'])
  return { ...settings, passed: passedDefaults({ ...others, ...Object.fromEntries(chosen) }) }
}

export const bucketShape: Shape<BucketOptions<never>> = {
  ...defaultsShape,
  memory: onUse,
  exact: onUse,
  home: onUse,
  indexes: onUse,
  merge: callable(),
  codec: oneOf('auto', 'bytes'),
}

export function checkBucketOptions<T>(options: BucketOptions<T>): Partial<BucketProperties> {
  checkOptions(options, bucketShape, 'bucket')
  const { merge: _merge, codec: _codec, ...properties } = options
  const { indexes } = properties
  return indexes === undefined ? properties : { ...properties, indexes: checkIndexes(indexes) }
}

const clusterShape: Shape<ClusterOptions & { readonly shared: unknown }> = {
  dir: nonEmptyString('the path of a directory'),
  shared: onUse,
  nodes: orNull(integer(1, limits.nodesMax)),
  threads: integer(0, limits.nodesMax),
  partitions: integer(1, limits.partitionsMax),
  hash: oneOf('halfsip', 'md5'),
  store: oneOf(...storeKinds),
  memory: onUse,
  valueBytesMax: onUse,
  decodedBytesMax: integer(0, limits.decodedBytesCeiling),
  routing: orNull(oneOf('client', 'server')),
  timeout: integer(1, limits.timeoutMsMax),
  log: callable(),
  reapAfterMs: orNull(integer(0, limits.reapAfterMsMax)),
  cleanupMs: integer(0, limits.cleanupMsMax),
  gossipEveryMs: orNull(integer(10, 3_600_000)),
  home: onUse,
  ...defaultsShape,
}

export interface ClusterSettings {
  readonly dir: string | undefined
  /** Undefined if the nodes have stores on disk. */
  readonly diskless: Diskless | undefined
  /** The number of nodes when the cluster was opened. The ring has the current ones. */
  readonly nodes: number
  /** The initial number of nodes, if members had joined or left before the cluster was opened. */
  readonly nodesAtFirst?: number | undefined
  readonly threads: number | undefined
  readonly partitions: number | undefined
  readonly hash: 'halfsip' | 'md5' | undefined
  /** The store that was asked for; in an open cluster, the store in use. */
  readonly store: StoreKind | undefined
  readonly memory: number
  readonly valueBytesMax: number
  readonly decodedBytesMax: number
  readonly reapAfterMs: Millis
  /** Undefined in the settings that a holder of an earlier release sends. */
  readonly cleanupMs?: Millis
  readonly gossipEveryMs: Millis
  readonly routing: 'client' | 'server'
  readonly timeout: Millis
  /** True if the application has passed no `timeout`. */
  readonly isTimeoutElastic?: boolean
  /** The bucket defaults that the application has passed. See `isPreviousHolder`. */
  readonly passed?: Partial<BucketProperties>
  /** Undefined without a home. `module` exports the home's settings, unless they were passed directly. */
  readonly home: { readonly module: string | undefined } | undefined
  readonly log: NonNullable<ClusterOptions['log']>
  /** The defaults of buckets that are not exact. `conflicts` applies only if it was passed. */
  readonly defaults: BucketProperties
}

export function checkClusterOptions(options: ClusterOptions): ClusterSettings {
  checkOptions(options, clusterShape, 'Cluster.open')
  const { dir, partitions, hash } = options
  const nodes = options.nodes ?? nodesDefault(options.n, options.threads)
  const memory = checkInteger(
    'memory',
    options.memory ?? memoryDefault(nodes, options.valueBytesMax),
    4 * MiB,
    4095 * MiB,
  )
  const valueBytesMax = checkInteger(
    'valueBytesMax',
    options.valueBytesMax ?? Math.min(limits.valueBytesMaxDefault, memory / 16),
    1,
    limits.valueBytesMaxCeiling,
  )
  if (valueBytesMax > memory / 16) {
    const reason = `memory must be at least 16 times valueBytesMax (${16 * valueBytesMax}), got ${memory}`
    throw new RingspunError('option-invalid', reason, { option: 'memory', valueBytesMax, memory })
  }
  const diskless = dir === undefined ? withoutDirectory : undefined
  const passed = passedDefaults(options)
  return {
    dir,
    diskless,
    nodes,
    threads: options.threads,
    partitions,
    hash,
    store: dir === undefined ? undefined : options.store,
    memory,
    valueBytesMax,
    decodedBytesMax: options.decodedBytesMax ?? limits.decodedBytesDefault,
    reapAfterMs: options.reapAfterMs ?? limits.reapAfterMsDefault,
    cleanupMs: options.cleanupMs ?? limits.cleanupMsDefault,
    gossipEveryMs: options.gossipEveryMs ?? 1_000,
    routing: options.routing ?? 'client',
    timeout: options.timeout ?? timeoutMsDefault,
    isTimeoutElastic: options.timeout === undefined,
    passed,
    home: homeOf(options),
    log: options.log ?? logToStandardError,
    defaults: resolveDefaults(passed, nodes, { diskless }),
  }
}

/** Makes a module path absolute: the next process to run the nodes may have a different working directory. */
export function absoluteModule(path: string): string {
  return path.startsWith('file:') ? path : resolve(path)
}

function homeOf({ dir, home }: ClusterOptions): ClusterSettings['home'] {
  if (home === undefined) return undefined
  if (dir !== undefined) return { module: typeof home === 'string' ? absoluteModule(home) : undefined }
  throw new RingspunError(
    'option-invalid',
    'a cluster with a home needs a data directory: set the option dir',
    {
      option: 'home',
    },
  )
}

export function logToStandardError(level: 'info' | 'warn' | 'error', text: string): void {
  if (level !== 'info' || areDecisionsLogged()) writeError(`ringspun ${level}: ${text}`)
}

/** Returns the defaults with which another cluster would create the same buckets. */
export function effectiveDefaults({ defaults, passed = defaults }: ClusterSettings): EffectiveDefaults {
  const { conflicts, ...others } = defaultsOf(defaults)
  return passed.conflicts === undefined ? others : { conflicts, ...others }
}

/** Returns the effective options, for `cluster.options`. */
export function publicOptions(settings: ClusterSettings, ring: Ring): Cluster['options'] {
  const { dir, nodes, memory, valueBytesMax, decodedBytesMax } = settings
  const { reapAfterMs, gossipEveryMs, routing, timeout, home, store, threads } = settings
  const { partitions, hash } = ring
  return {
    dir,
    nodes,
    partitions,
    hash,
    memory,
    valueBytesMax,
    decodedBytesMax,
    reapAfterMs,
    cleanupMs: settings.cleanupMs ?? limits.cleanupMsDefault,
    gossipEveryMs,
    routing,
    timeout,
    ...effectiveDefaults(settings),
    ...(threads !== undefined && { threads }),
    ...(store !== undefined && { store }),
    ...(home?.module !== undefined && { home: home.module }),
  }
}
