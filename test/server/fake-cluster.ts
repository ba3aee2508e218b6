// A cluster backed by a Map, for tests of the Redis protocol. It holds one replica of each key, supports
// last-write-wins and siblings with contexts, and has a hook that delays or fails operations. Its results and
// errors match those in client/api/api.ts.

import { refusalCodes } from '../../dist/actors/vnode/operations.js'
import { RingspunError } from '../../dist/base/errors.js'
import type {
  Bucket,
  BucketOptions,
  BucketProperties,
  Cluster,
  GetResult,
  KeyInput,
  PutOptions,
  ReadOptions,
  ScanOptions,
  ScanPage,
  WriteOptions,
  WriteResult,
} from '../../dist/client/api/api.js'
import type { RangeOptions, RangeResult } from '../../dist/client/api/listings.js'
import type { ClusterStatus, Comparison, Plan } from '../../dist/client/api/reports.js'
import type { KeyCount } from '../../dist/client/bucket/count.js'
import { plainValue } from '../../dist/client/types/plain-values.js'
import type { Held } from '../../dist/client/types/typed-keys.js'
import { apply, withExpiry } from '../../dist/core/crdt/apply.js'
import {
  decodeResult,
  type Result,
  type Operation as TypedOperation,
} from '../../dist/core/crdt/operation.js'
import { type DataType, isEmptied } from '../../dist/core/crdt/typed-value.js'
import type { WithDatabases } from '../../dist/owner/catalog/databases.js'
import { type FakeEvents, fakeEvents } from './fake-events.js'

interface Version {
  readonly dot: number
  readonly value: Uint8Array | undefined
  readonly expiresAt: number
  readonly type?: DataType | undefined
}

interface Record_ {
  versions: Version[]
}

export type Operation = 'get' | 'put' | 'operate' | 'delete' | 'expire' | 'scan' | 'count' | 'clear'

export interface FakeCluster extends Cluster, WithDatabases {
  readonly core: { readonly current: { readonly events: FakeEvents } }
  /**
   * Called before every operation. It can delay the operation by returning a promise, or fail it by throwing.
   */
  before: ((operation: Operation, key: string) => Promise<void> | void) | undefined
  /** Operations in the order in which they took effect. */
  readonly history: string[]
}

const binary = (key: KeyInput): string => Buffer.from(key as Uint8Array).toString('latin1')

const noDots: ReadonlySet<number> = new Set()
const nothing = new Uint8Array(0)

const defaults = { n: 3, r: 2, w: 2, dw: 0, durability: 'memory' } as const

export interface FakeOptions {
  readonly valueBytesMax?: number
}

interface FakeBucketState {
  properties: BucketProperties
  readonly records: Map<string, Record_>
}

export function fakeCluster({ valueBytesMax = 1024 * 1024 }: FakeOptions = {}): FakeCluster {
  const buckets = new Map<string, FakeBucketState>()
  const dots = { last: 0 }
  const open = (name: string): FakeBucketState => {
    if (!/^[A-Za-z0-9_.:-]{1,64}$/.test(name)) throw new RingspunError('bucket-invalid', `bucket '${name}'`)
    return stored(name)
  }
  const inspectBucket = (name: string): FakeBucketState['properties'] => {
    const conflicts = name === 'default' || name.startsWith('@') ? 'last-write-wins' : 'siblings'
    return buckets.get(name)?.properties ?? { ...defaults, conflicts }
  }
  const stored = (name: string): FakeBucketState => {
    const bucket = buckets.get(name) ?? { properties: inspectBucket(name), records: new Map() }
    buckets.set(name, bucket)
    return bucket
  }
  const cluster: FakeCluster = {
    core: { current: { events: fakeEvents() } },
    before: undefined,
    history: [],
    // The server uses `core.current.events`.
    publish: async () => 0,
    subscribe: () => Promise.reject(new Error('not faked')),
    options: {
      dir: undefined,
      nodes: 3,
      partitions: 256,
      hash: 'halfsip',
      memory: 64 * 1024 * 1024,
      valueBytesMax,
      reapAfterMs: 0,
      gossipEveryMs: 1_000,
      timeout: 5_000,
      routing: 'client',
      conflicts: 'siblings',
      ...defaults,
    },
    bucket: <T>(name: string) => new FakeBucket(cluster, name, open(name), dots) as unknown as Bucket<T>,
    storedBucket: <T>(name: string, { codec: _codec, merge: _merge, ...properties }: BucketOptions<T>) => {
      const bucket = stored(name)
      bucket.properties = { ...bucket.properties, ...properties }
      return new FakeBucket(cluster, name, bucket, dots) as unknown as Bucket<T>
    },
    inspectBucket,
    creationOf: () => 0,
    storedNames: () => [...buckets.keys()],
    countStored: async (name) => countKeys(stored(name)),
    buckets: () =>
      [...buckets]
        .filter(([name]) => !name.startsWith('@'))
        .map(([name, { properties }]) => ({ name, properties })),
    async setBucket(name, properties) {
      const bucket = open(name)
      const next = { ...bucket.properties, ...properties }
      const { n, r, w, dw } = next
      if (n > 3 || r < 1 || r > n || w < 1 || w > n || dw < 0 || dw > w) {
        throw new RingspunError('quorum-invalid', `n ${n}, r ${r}, w ${w}, dw ${dw}`)
      }
      bucket.properties = next
      return next
    },
    status: fakeStatus,
    verify: async () => equalComparison,
    admin: fakeAdmin,
    handle: () => ({ kind: 'ringspun-cluster', format: 0, version: '', process: 0, thread: 0, name: '' }),
    faults: { kill() {}, async stall() {}, async wipe() {}, isolate() {}, heal() {} },
    async close() {},
    async [Symbol.asyncDispose]() {},
  }
  return cluster
}

function countKeys({ records }: FakeBucketState): KeyCount {
  const now = Date.now()
  const expiries = [...records.values()].flatMap((record) => live(record).map(({ expiresAt }) => expiresAt))
  const ttls = expiries.filter((at) => at > 0).map((at) => at - now)
  const ttlMs = Math.round(ttls.reduce((sum, ttl) => sum + ttl, 0) / Math.max(ttls.length, 1))
  return { keys: expiries.length, expires: ttls.length, ttlMs }
}

const fakeAdmin: Cluster['admin'] = {
  flush: async () => {},
  repair: async () => equalComparison,
  plan: () => emptyPlan,
  commit: async () => emptyPlan,
  transfers: () => ({
    isChanging: false,
    partitions: 256,
    moved: 256,
    bytes: 0,
    bytesPerSecond: 0,
    etaMs: undefined,
    transfers: [],
  }),
  hints: async () => [],
  async pauseHints() {},
  async resumeHints() {},
  async dropHints() {},
  ring: () => ({
    epoch: 1,
    partitions: 1,
    copies: 1,
    hash: 'halfsip',
    nodes: [],
    history: [],
    preferences: [],
  }),
}

const emptyPlan: Plan = {
  changes: [],
  moved: 0,
  replicaMoves: 0,
  bytes: 0,
  balanceBefore: 1,
  balanceAfter: 1,
  violationsBefore: { nodes: 0, hosts: 0, zones: 0 },
  violationsAfter: { nodes: 0, hosts: 0, zones: 0 },
  nodes: [],
}

const equalComparison: Comparison = {
  equal: true,
  partitions: 256,
  missing: 0,
  listed: 0,
  differing: 0,
  damaged: 0,
  mended: 0,
  bytes: 0,
  messages: 0,
  ms: 0,
  keys: [],
}

class FakeBucket implements Bucket<Uint8Array> {
  readonly name: string
  private readonly cluster: FakeCluster
  private readonly state: FakeBucketState
  private readonly dots: { last: number }

  constructor(cluster: FakeCluster, name: string, state: FakeBucketState, dots: { last: number }) {
    this.cluster = cluster
    this.name = name
    this.state = state
    this.dots = dots
  }

  get properties(): BucketProperties {
    return this.state.properties
  }

  private async enter(operation: Operation, key: KeyInput): Promise<string> {
    const text = binary(key)
    if (text === '') throw new RingspunError('key-empty', 'the key has no bytes')
    if (text.length > 65_536) throw new RingspunError('key-too-large', `the key has ${text.length} bytes`)
    const held = this.cluster.before?.(operation, text)
    if (held !== undefined) await held
    this.cluster.history.push(`${operation} ${text}`)
    return text
  }

  private result(key: string): GetResult<Uint8Array> {
    const record = this.state.records.get(key)
    const versions = live(record)
    return {
      values: valuesOf(versions),
      get value() {
        if (versions.length > 1) throw new RingspunError('too-many-siblings', 'several values')
        return versions[0]?.value
      },
      context: record === undefined ? undefined : contextOf(record),
      expiresAt: versions.reduce(
        (least, { expiresAt }) => (least === 0 ? expiresAt : Math.min(least, expiresAt)),
        0,
      ),
    }
  }

  /** Always misses, so commands fall back to `get`. */
  getSync(): undefined {
    return undefined
  }

  /** Mirrors `TypedKeys`. */
  readonly types = {
    read: async (key: KeyInput): Promise<Held | undefined> => {
      const [version, ...others] = live(this.state.records.get(await this.enter('get', key)))
      if (version === undefined) return undefined
      if (others.length > 0) throw new RingspunError('too-many-siblings', 'several values')
      const held = { value: version.value as Uint8Array, encoding: 0, expires: version.expiresAt }
      return version.type === undefined ? held : { ...held, type: version.type }
    },
    operate: async (key: KeyInput, wanted: TypedOperation): Promise<Result> => {
      const text = await this.enter('operate', key)
      const [version] = live(this.state.records.get(text))
      const stamp = ++this.dots.last
      const origin = { stamp, actor: 1, counter: 1 }
      const { expiresAt: expires = 0, type, value = nothing } = version ?? {}
      const present = version && { type, codec: 0, value, expires, state: 'live' as const, origin }
      const writing = { node: 1, stamp, expires: 0, isExact: false, random: Math.random }
      const { valueBytesMax } = this.cluster.options
      const made = apply(present, { ...wanted, valueBytesMax }, writing)
      if ('refused' in made) {
        if (made.refused === 'unchanged') return { count: made.count, parts: [] }
        const details = { refused: made.refused, number: made.count.toString() }
        throw new RingspunError(refusalCodes[made.refused], made.refused, details)
      }
      const isGone = made.type !== undefined && isEmptied(made.type, made.value)
      this.write(text, isGone ? undefined : made.value, made.expires, {}, made.type)
      return decodeResult(made.result as Uint8Array)
    },
  }

  counter(): never {
    throw new Error('commands use `types`')
  }

  map(): never {
    return this.counter()
  }

  set(): never {
    return this.counter()
  }

  private write(
    key: string,
    value: Uint8Array | undefined,
    expiresAt: number,
    options: WriteOptions & { returnPrevious?: boolean | undefined },
    type?: DataType,
  ): WriteResult<Uint8Array> {
    const { records, properties } = this.state
    const record: Record_ = records.get(key) ?? { versions: [] }
    const before = live(record)
    const replaced = options.context === undefined ? noDots : dotsOf(options.context)
    const wins = properties.conflicts === 'last-write-wins'
    record.versions = wins ? [] : record.versions.filter((version) => !replaced.has(version.dot))
    const kept = value === undefined ? undefined : Uint8Array.from(value)
    record.versions.push({ dot: ++this.dots.last, value: kept, expiresAt, type })
    records.set(key, record)
    const change = value === undefined ? 'delete' : 'put'
    this.cluster.core.current.events.wrote({ type: change, bucket: this.name, key, stamp: this.dots.last })
    return {
      context: contextOf(record),
      w: options.w ?? 2,
      dw: 0,
      level: 'memory',
      existed: before.length > 0,
      previous: options.returnPrevious ? valuesOf(before) : [],
    }
  }

  async get(key: KeyInput, options: ReadOptions = {}): Promise<GetResult<Uint8Array>> {
    const text = await this.enter('get', key)
    checkQuorum(options)
    return this.result(text)
  }

  async put(key: KeyInput, value: Uint8Array, options: PutOptions = {}): Promise<WriteResult<Uint8Array>> {
    const text = await this.enter('put', key)
    checkQuorum(options)
    if (value.length > this.cluster.options.valueBytesMax) {
      throw new RingspunError('value-too-large', `the value has ${value.length} bytes`)
    }
    const before = this.result(text)
    checkCondition(before, options)
    const kept = options.keepExpiry ? before.expiresAt : 0
    const expiresAt = options.expiresAt ?? (options.ttl === undefined ? kept : Date.now() + options.ttl)
    return this.write(text, value, expiresAt, options)
  }

  async delete(key: KeyInput, options: WriteOptions = {}): Promise<WriteResult<Uint8Array>> {
    const text = await this.enter('delete', key)
    checkQuorum(options)
    checkCondition(this.result(text), options)
    return this.write(text, undefined, 0, options)
  }

  async expire(
    key: KeyInput,
    expiresAt: number,
    options: WriteOptions = {},
  ): Promise<WriteResult<Uint8Array>> {
    const text = await this.enter('expire', key)
    const versions = live(this.state.records.get(text))
    if (versions.length === 0) throw new RingspunError('condition-failed', 'there is no live value')
    const { type, value = nothing } = versions[0] as Version
    const event = { node: 1, stamp: ++this.dots.last }
    const touched = type === undefined ? value : withExpiry(value, expiresAt, event)
    return this.write(text, touched, expiresAt, options, type)
  }

  getMany(keys: readonly KeyInput[], options?: ReadOptions): Promise<GetResult<Uint8Array>[]> {
    return Promise.all(keys.map((key) => this.get(key, options)))
  }

  inBatches(read) {
    return read({ mayHaveLocks: false, isOutdated: () => false, getMany: (keys) => this.getMany(keys) })
  }

  putMany(
    entries: readonly (readonly [KeyInput, Uint8Array])[],
    options?: PutOptions,
  ): Promise<WriteResult<Uint8Array>[]> {
    return Promise.all(entries.map(([key, value]) => this.put(key, value, options)))
  }

  async has(key: KeyInput, options?: ReadOptions): Promise<boolean> {
    return (await this.get(key, options)).values.length > 0
  }

  deleteMany(keys: readonly KeyInput[], options?: WriteOptions): Promise<WriteResult<Uint8Array>[]> {
    return Promise.all(keys.map((key) => this.delete(key, options)))
  }

  async scan({ cursor, limit = 128, prefix = '' }: ScanOptions = {}): Promise<ScanPage<Uint8Array>> {
    await this.cluster.before?.('scan', '')
    // Keys are listed in sorted order, so a cursor is simply the last key returned.
    const all = [...this.state.records].filter(([, record]) => live(record).length > 0).map(([key]) => key)
    const wanted = all.filter((key) => key.startsWith(binary(prefix)))
    const rest = wanted.sort().filter((key) => cursor === undefined || key > cursor.slice(1))
    const page = rest.slice(0, limit)
    return {
      entries: page.map((key) => ({ key: Buffer.from(key, 'latin1'), values: this.result(key).values })),
      cursor: rest.length > limit ? `>${page[page.length - 1]}` : undefined,
    }
  }

  range(options: RangeOptions = {}): RangeResult<Uint8Array> {
    const { from = '', to = 'ÿ', reverse = false, ...others } = options
    const page = this.scan(others).then(({ entries, cursor }) => {
      const isWithin = ({ key }: { readonly key: Uint8Array }) =>
        binary(key) >= binary(from as Uint8Array) && binary(key) < binary(to as Uint8Array)
      const wanted = entries.filter(isWithin)
      return { entries: reverse ? wanted.toReversed() : wanted, cursor }
    })
    return page as never
  }

  async *keys(options?: ScanOptions): AsyncGenerator<Uint8Array> {
    for await (const { key } of this.entries(options)) yield key
  }

  async *entries(options?: ScanOptions): AsyncGenerator<ScanPage<Uint8Array>['entries'][number]> {
    let cursor: string | undefined
    do {
      const page = await this.scan({ ...options, ...(cursor === undefined ? {} : { cursor }) })
      yield* page.entries
      cursor = page.cursor
    } while (cursor !== undefined)
  }

  async count(): Promise<number> {
    await this.cluster.before?.('count', '')
    return [...this.state.records.values()].filter((record) => live(record).length > 0).length
  }

  watch(): never {
    throw new Error('not faked')
  }

  async clear(): Promise<number> {
    await this.cluster.before?.('clear', '')
    const { records } = this.state
    for (const key of records.keys()) this.write(key, undefined, 0, { context: '' })
    return records.size
  }
}

function live(record: Record_ | undefined): Version[] {
  const now = Date.now()
  return (
    record?.versions.filter(
      ({ value, expiresAt }) => value !== undefined && (expiresAt === 0 || expiresAt > now),
    ) ?? []
  )
}

function valuesOf(versions: readonly Version[]): Uint8Array[] {
  return versions.map(({ type, value }) =>
    type === undefined ? value : plainValue(type, value as Uint8Array, 'bytes'),
  ) as Uint8Array[]
}

function checkQuorum({
  r,
  w,
  dw,
}: {
  r?: number | undefined
  w?: number | undefined
  dw?: number | undefined
}): void {
  const bad = (count: number | undefined, least: number): boolean =>
    count !== undefined && (count < least || count > 3)
  if (bad(r, 1) || bad(w, 1) || bad(dw, 0)) throw new RingspunError('quorum-invalid', 'n is 3')
}

function checkCondition(
  { values, context }: GetResult<Uint8Array>,
  options: Pick<PutOptions, 'condition' | 'context'>,
): void {
  const { condition } = options
  const isMet =
    condition === 'unchanged' ? context === options.context : (condition === 'present') === values.length > 0
  if (condition !== undefined && !isMet)
    throw new RingspunError('condition-failed', `the key is not ${condition}`)
}

function contextOf(record: Record_): string {
  return `c${record.versions.map(({ dot }) => dot).join('.')}`
}

function dotsOf(context: string): ReadonlySet<number> {
  if (context === '') return noDots
  if (!/^c[0-9.]*$/.test(context)) throw new RingspunError('context-invalid', 'not a context')
  return new Set(context.slice(1).split('.').map(Number))
}

function fakeStatus(): ClusterStatus {
  return {
    version: '0.1.0',
    id: 'fake',
    partitions: 256,
    epoch: 1,
    ...defaults,
    uptimeMs: 1,
    requestsInFlight: 0,
    requestsWaiting: 0,
    requestsShed: 0,
    readRepairs: 0,
    nodes: [],
  }
}
