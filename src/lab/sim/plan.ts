// Generates the plan of a run from its seed: the cluster, the faults and their times, and the client
// operations. Each seed omits some kinds of faults and favors others (swarm testing; Groce et al., ISSTA
// 2012). A plan is plain data, so a run can be repeated, and shrunk by omitting faults and operations. Each
// of those has its own random stream, so omitting one does not change the others.
//
// Plans draw from the lists of faults (`faultKinds` in faults.ts) and of workloads (`styles`), so
// making a list longer changes the plan of every seed. To preserve the plans of known seeds, draw a new kind
// from `laterRandom`, as `damage` and `restore` do.

import { type Random, randomBelow, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Level } from '../../core/protocol/write.js'
import { majorityOf } from '../../core/quorum/transition.js'
import type { RingHash } from '../../core/ring/ring.js'
import type { Conflicts } from '../../core/versions/object.js'
import { exactPrefix } from './client.js'
import { type FaultKind, faultKinds, type SimFault } from './faults.js'
import { threadNetwork } from './network.js'
import { drawTriggered } from './triggers.js'

/**
 * The worst data loss that a run may cause. It determines which acknowledged writes must survive
 * (`Oracle.survives`).
 */
export type Budget =
  /** Threads, links and disks fail temporarily, but no data is destroyed. */
  | 'threads'
  /** The process may also die. */
  | 'process'
  /** The power may also fail. */
  | 'power'
  /** One node loses all its data, once. */
  | 'wipe'
  /** One node's disk returns flipped bits and errors. */
  | 'rot'

/**
 * The workloads that a plan mixes (workload.ts). Three others are added separately: `ranging` runs range
 * queries (ranging.ts), `application` uses the data of `RunOptions.application`, and `counting` updates
 * counters and sets (counting.ts).
 */
export const styles = [
  'register',
  'cart',
  'counter',
  'bait',
  'hot',
  'latest',
  'conditional',
  'expiry',
  'batch',
  'listing',
] as const

/** Some runs add `exact` to the other styles (`drawExact`). `merging` runs only on its own. */
export type Style =
  (typeof styles)[number] | 'exact' | 'merging' | 'application' | 'counting' | 'ranging' | 'doomed'

export interface SimOperation {
  readonly index: number
  readonly at: Millis
  readonly client: number
  readonly style: Style
  readonly key: string
  readonly w: number
  readonly r: number
  readonly dw: number
  readonly level: Level
  /** Whether the quorums count only primaries (pr = r, pw = w), and not hints. */
  readonly isStrict: boolean
  readonly timeoutMs: Millis
  /** The gateway's thread. 0 is the client's own thread. */
  readonly via: NodeId
  /** The seed for random choices while the operation runs. */
  readonly seed: number
}

/** The settings of a run's exact bucket. */
export interface ExactPlan {
  readonly w: number
  readonly level: Level
  /** The probability that a thread is interrupted when it accesses the decider table (deciders.ts). */
  readonly interruptions: number
  /** If false, gateways read the replicas through messages, as in a process that cannot map their memory. */
  readonly readsMemory: boolean
}

export interface SimPlan {
  readonly seed: number
  readonly nodes: number
  readonly copies: number
  readonly partitions: number
  readonly memoryBytes: number
  readonly antiEntropyEveryMs: Millis
  readonly reapAfterMs: Millis
  readonly gossipEveryMs: Millis
  readonly budget: Budget
  readonly seconds: number
  readonly paddingBytes: number
  /** The maximum delay of a healthy network. */
  readonly delayMsMax: Millis
  /** The maximum duration of a commit on a healthy disk. */
  readonly commitMsMax: Millis
  /** An extra disk delay for each page of objects. See `PlanOptions.pageMs`. */
  readonly pageMs?: Millis | undefined
  /** Whether a turn's acknowledgements are batched into one message, as they are between real threads. */
  readonly gathers: boolean
  readonly hash: RingHash
  /** The probability of taking a rare branch (`Turn.rarely`), or 0 for never. */
  readonly rare: number
  readonly exact: ExactPlan | undefined
  /** Whether events trigger faults and reads. */
  readonly triggers: boolean
  /** Whether the run ends by checking the replies of counters and sets (contention.ts). */
  readonly checksReplies: boolean
  /** Whether the run ends by checking the order of writes across gateways (write-order.ts). */
  readonly checksOrder: boolean
  readonly faults: readonly SimFault[]
  readonly operations: readonly SimOperation[]
}

export interface PlanOptions {
  /** The number of nodes, from 2 to 16. By default, the seed picks 3 to 6. */
  readonly nodes?: number | undefined
  /** The number of replicas of each key, at most `nodes`. By default, the seed picks it, usually 3. */
  readonly copies?: number | undefined
  /** The virtual time during which faults occur. By default, the seed picks 60 to 180 seconds. */
  readonly seconds?: number | undefined
  /** The indexes of the faults and operations to keep. By default, all are kept. */
  readonly faults?: ReadonlySet<number> | undefined
  readonly operations?: ReadonlySet<number> | undefined
  /** An extra disk delay per page of objects, which continues after the faults end. The default is none. */
  readonly pageMs?: Millis | undefined
  /** The kinds of faults to inject. By default, the seed picks them. */
  readonly kinds?: readonly FaultKind[] | undefined
  /** If false, events trigger no faults and no reads. The rest of the plan stays the same. */
  readonly triggers?: boolean | undefined
  /**
   * A single style for all operations, with the options of its bucket in `bucket`. By default, styles are
   * mixed and each operation draws its own options.
   */
  readonly style?: Style | undefined
  readonly bucket?: BucketSettings | undefined
  /** See `ExactPlan.readsMemory`. By default, it is true in three of four runs. */
  readonly readsMemory?: boolean | undefined
}

/** The quorums and conflict mode, with the same meaning as in a bucket's options (Dynamo 4.5, 6). */
export interface BucketSettings {
  readonly r?: number | undefined
  readonly w?: number | undefined
  readonly dw?: number | undefined
  readonly conflicts?: Conflicts | undefined
}

const budgetOfKind: Readonly<Partial<Record<FaultKind, Budget>>> = {
  process: 'process',
  power: 'power',
  wipe: 'wipe',
  restore: 'wipe',
  rollback: 'wipe',
  rot: 'rot',
}

const drawnSeparately: ReadonlySet<FaultKind> = new Set(['damage', 'restore', 'clear', 'rollback', 'evict'])

export function planOf(seed: number, options: PlanOptions = {}): SimPlan {
  const random = seededRandom(seed, 1)
  // Features that were added later draw from this stream, so that existing seeds keep their plans.
  const laterRandom = seededRandom(seed, 4)
  const budget = budgetOf(random(), options.kinds)
  // The value is drawn even if an option overrides it, so that the following draws stay the same.
  const nodesDrawn = 3 + randomBelow(random, 4)
  // A single copy cannot survive the loss of a node or of a row.
  const copiesAt = random()
  const replicasMin = budget === 'wipe' || budget === 'rot' ? 2 : 1
  const drawnReplicaCount = copiesAt < 0.7 ? 3 : copiesAt < 0.82 ? 2 : replicasMin
  const secondsDrawn = 60 + randomBelow(random, 120)
  const nodes = options.nodes ?? nodesDrawn
  const copies = Math.min(nodes, options.copies ?? drawnReplicaCount)
  const seconds = options.seconds ?? secondsDrawn
  const memoryBytes = (512 * 1024) << randomBelow(random, 2)
  const plan = {
    seed,
    nodes,
    copies,
    partitions: 4 << randomBelow(random, 3),
    memoryBytes,
    antiEntropyEveryMs: random() < 0.6 ? 200 + randomBelow(random, 800) : 1_000 + randomBelow(random, 5_000),
    reapAfterMs: random() < 0.3 ? 0 : 2_000 + randomBelow(random, 20_000),
    gossipEveryMs: random() < 0.5 ? 0 : 500 + randomBelow(random, 1_000),
    budget,
    seconds,
    // Large values cause evictions from memory, so that reads reach the corrupt disk. Twenty siblings still
    // fit.
    paddingBytes:
      random() < 0.3 || budget === 'rot'
        ? Math.floor((memoryBytes / 180) * random())
        : randomBelow(random, 100),
    delayMsMax: random() < 0.5 ? threadNetwork.delayMsMax : 0.1 + 20 * random() ** 2,
    commitMsMax: random() < 0.3 ? 0 : 50 * random() ** 2,
    rare: random() < 0.4 ? 0 : random() * 0.2,
    triggers: options.triggers ?? true,
    gathers: laterRandom() < 0.3,
    hash: laterRandom() < 0.1 ? ('md5' as const) : ('halfsip' as const),
  }
  const bursts = Array.from({ length: 8 + randomBelow(random, 24) }, () => random() * seconds * 1_000)
  const strict = randomBelow(random, 3) / 2
  const served = random() < 0.5 ? 0 : random() * 0.4
  const bold = random() < 0.2 ? 0.9 : 0
  const kindsDrawn = kindsOf(plan.budget, random, laterRandom)
  const kinds = options.kinds ?? kindsDrawn
  // Some runs start without faults, because the checks are much stricter until the first fault.
  const faultFreeMs = random() < 0.25 ? seconds * 500 : 0
  const faults = drawFaults(plan, kinds, bursts, 4 + randomBelow(random, 20))
  if (options.kinds === undefined && options.style !== 'application') faults.push(...drawClears(plan, bursts))
  if (plan.triggers) faults.push(...drawTriggered(plan, options.kinds ?? [...kinds, 'evict'], bursts))
  if (options.kinds?.includes('pause') ?? seed % 3 === 0) faults.push(...drawShortPauses(plan, bursts))
  const count = 150 + randomBelow(random, 200)
  const operations =
    options.style === 'exact' ? [] : drawOperations(plan, { bursts, strict, served, bold }, count, options)
  const exact = drawExact(plan, options)
  if (options.style === undefined) operations.push(...drawCounting(plan, bursts, exact !== undefined))
  if (exact !== undefined) operations.push(...drawExactOperations(plan, exact, bursts))
  if (options.style === undefined) operations.push(...drawRanging(plan, bursts), ...doomedKeys(plan, faults))
  return {
    ...plan,
    ...(options.pageMs !== undefined && { pageMs: options.pageMs }),
    exact,
    checksReplies: seed % 4 === 3 && options.style === undefined && options.kinds === undefined,
    checksOrder: seed % 4 === 1 && options.style === undefined && options.kinds === undefined,
    faults: faults.filter(({ index, at }) => at >= faultFreeMs && (options.faults?.has(index) ?? true)),
    operations: operations
      .filter(({ index }) => options.operations?.has(index) ?? true)
      .sort((a, b) => a.at - b.at),
  }
}

/** Returns the budget for the worst of the given kinds. Without kinds, the random number `at` selects it. */
function budgetOf(at: number, kinds: readonly FaultKind[] | undefined): Budget {
  if (kinds !== undefined) {
    const worst = (['wipe', 'rot', 'power', 'process'] as const).find((kind) => kinds.includes(kind))
    return worst ?? (kinds.includes('restore') || kinds.includes('rollback') ? 'wipe' : 'threads')
  }
  if (at < 0.4) return 'threads'
  if (at < 0.6) return 'process'
  if (at < 0.82) return 'power'
  return at < 0.92 ? 'wipe' : 'rot'
}

/**
 * Returns the kinds of faults to draw from. A kind that is listed twice is twice as likely. Each kind is
 * omitted from about a third of the runs.
 */
function kindsOf(budget: Budget, random: Random, laterRandom: Random): FaultKind[] {
  const kinds: FaultKind[] = []
  for (const kind of faultKinds) {
    if (drawnSeparately.has(kind)) continue
    const weight = random() < 0.35 ? 0 : 1 + randomBelow(random, 4)
    const isWithin =
      budgetOfKind[kind] === undefined ||
      budgetOfKind[kind] === budget ||
      (kind === 'process' && budget === 'power')
    if (isWithin) for (let i = 0; i < weight; i++) kinds.push(kind)
  }
  const own = (Object.keys(budgetOfKind) as FaultKind[]).find((kind) => budgetOfKind[kind] === budget)
  if (laterRandom() < 0.25) kinds.push('damage', 'damage')
  if (budget === 'wipe' && laterRandom() < 0.5)
    kinds.push('restore', 'restore', 'restore', 'restore', 'restore')
  if (random() < 0.15) kinds.push('ring', 'ring', 'ring', 'split', 'cut', 'isolate', 'away')
  if (own !== undefined) kinds.push(own, own, own, own)
  // Only the first loss of a run happens, and a rollback takes longest, so it replaces the other kinds.
  if (budget === 'wipe' && laterRandom() < 0.3)
    return kinds.map((kind) => (budgetOfKind[kind] === 'wipe' ? 'rollback' : kind))
  return kinds
}

type Drawn = Pick<SimPlan, 'seed' | 'nodes' | 'copies' | 'seconds' | 'budget'>

function drawFaults(
  plan: Drawn,
  kinds: readonly FaultKind[],
  bursts: readonly Millis[],
  count: number,
): SimFault[] {
  if (kinds.length === 0) return []
  const faults: SimFault[] = []
  const victim = 1 + randomBelow(seededRandom(plan.seed, 2), plan.nodes)
  for (let index = 0; index < count; index++) {
    const random = seededRandom(plan.seed, 10_000 + index)
    const burst = bursts[randomBelow(random, bursts.length)] as Millis
    // Most faults occur during a burst of operations.
    const at =
      random() < 0.8 ? Math.max(0, burst + random() * random() * 500 - 30) : random() * plan.seconds * 1_000
    const kind = kinds[randomBelow(random, kinds.length)] as FaultKind
    const node = 1 + randomBelow(random, plan.nodes)
    const other = randomBelow(random, plan.nodes + 1)
    const ms = random() < 0.5 ? random() * 500 : random() * random() * 30_000
    // All faults that destroy data or make it unreadable hit the same node.
    const isOne = kind === 'wipe' || kind === 'rot' || kind === 'restore' || kind === 'rollback'
    faults.push({ index, at, kind, node: isOne ? victim : node, other, ms, amount: random() })
  }
  return faults
}

/** A quarter of the runs also have clears, in addition to their other faults. */
function drawClears({ seed }: Drawn, bursts: readonly Millis[]): SimFault[] {
  const random = seededRandom(seed, 5)
  const count = random() < 0.25 ? 1 + randomBelow(random, 6) : 0
  return Array.from({ length: count }, (_, at) => ({
    index: firstClear + at,
    at: (bursts[randomBelow(random, bursts.length)] as Millis) + random() * 400,
    kind: 'clear',
    node: 1,
    other: 0,
    ms: 0,
    amount: 0,
  }))
}

const firstShortPause = 5_000

/** Pauses that end before any failure detector notices them, so that only hedges go around the node. */
function drawShortPauses({ seed, nodes }: Drawn, bursts: readonly Millis[]): SimFault[] {
  const random = seededRandom(seed, 12)
  return bursts.map((burst, at) => ({
    index: firstShortPause + at,
    at: burst + random() * random() * 50,
    kind: 'pause',
    node: 1 + randomBelow(random, nodes),
    other: 0,
    ms: 30 + random() * 260,
    amount: 0,
  }))
}

/** Adds operations on counters and sets to a third of the runs, and to every run that has an exact bucket. */
function drawCounting(plan: Drawn, bursts: readonly Millis[], isExact: boolean): SimOperation[] {
  const random = seededRandom(plan.seed, 6)
  if (random() >= 1 / 3 && !isExact) return []
  const pace = { bursts, strict: 0, served: 0.2, bold: 0 }
  const operations = drawOperations(plan, pace, 60, { style: 'counting' })
  return operations.map((operation) => ({ ...operation, index: firstCounting + operation.index }))
}

/** Every fourth seed has range queries. */
function drawRanging(plan: Drawn, bursts: readonly Millis[]): SimOperation[] {
  const random = seededRandom(plan.seed, 9)
  if (plan.seed % 4 !== 2) return []
  const operations = drawOperations(plan, { bursts, strict: 0.8, served: 0.2 * random(), bold: 0 }, 120, {
    style: 'ranging',
  })
  return operations.map((operation) => ({ ...operation, index: firstRanging + operation.index }))
}

/** How long a doomed key lives. */
export const doomedMs: Millis = 1_000

/** Adds a key for each rollback, which is written just before the disk is copied and deleted just after. */
function doomedKeys({ copies }: Drawn, faults: readonly SimFault[]): SimOperation[] {
  const quorums = { w: copies, r: copies, dw: copies, level: 'disk', isStrict: true } as const
  return faults
    .filter(({ kind }) => kind === 'rollback')
    .map(({ index, at }) => ({
      ...quorums,
      index: firstDoomed + index,
      at: Math.max(0, at - doomedMs / 2),
      client: 0,
      style: 'doomed',
      key: `s.doomed${index}`,
      timeoutMs: 5_000,
      via: 0,
      seed: firstDoomed + index,
    }))
}

/** The first indexes of the added workloads, which come after those of all regular operations. */
const firstDoomed = 4_000
const firstRanging = 3_000
const firstCounting = 1_000

/** The first index of a clear, which comes after those of all other faults. */
const firstClear = 1_000

const keysOf: Readonly<Record<Style, number>> = {
  register: 5,
  cart: 2,
  counter: 1,
  bait: 6,
  hot: 1,
  latest: 4,
  conditional: 2,
  expiry: 3,
  batch: 5,
  listing: 1,
  exact: 0,
  merging: 4,
  application: 4,
  counting: 2,
  ranging: 12,
  doomed: 0,
}

/** Three seeds in eight have an exact bucket. It guarantees nothing if w replicas are lost at once. */
function drawExact({ seed, copies, budget }: Drawn, options: PlanOptions): ExactPlan | undefined {
  const { style, kinds, readsMemory } = options
  const random = seededRandom(seed, 8)
  const isDrawn = [1, 4, 5].includes(seed % 8) && style === undefined && kinds === undefined
  if (!isDrawn && style !== 'exact') return undefined
  const wMin = budget === 'wipe' || budget === 'rot' ? Math.min(2, copies) : 1
  const isMajority = random() < 0.6
  const drawn = wMin + randomBelow(random, copies - wMin + 1)
  return {
    w: isMajority ? majorityOf(copies).w : drawn,
    level: random() < 0.5 && budget !== 'power' ? 'os' : 'disk',
    interruptions: random() < 0.3 ? 0 : (style === 'exact' ? 0.15 : 0.05) * random(),
    readsMemory: readsMemory ?? random() < 0.75,
  }
}

/** The first index of an exact operation, which comes after those of all regular operations. */
const firstExact = 2_000
const exactCount = 160
/** The number of operations per key is small, so that the linearizability search stays feasible. */
const exactPerKey = 10
/**
 * The period over which the requests for one key are spread. For a mostly read key, it is long enough to
 * outlast most of the faults that hit its few writes.
 */
const exactSpreadMs: Millis = 600
const exactSpreadMsRead: Millis = 10_000

/**
 * Every second exact key is mostly read. Otherwise, a later write would soon hide the outcome of an
 * indeterminate write.
 */
export function isMostlyRead(key: string): boolean {
  return Number(key.slice(exactPrefix.length)) % 2 === 1
}

function drawExactOperations(
  plan: Drawn,
  { w, level }: ExactPlan,
  bursts: readonly Millis[],
): SimOperation[] {
  return Array.from({ length: exactCount }, (_, at) => {
    const random = seededRandom(plan.seed, 60_000 + at)
    const group = Math.floor(at / exactPerKey)
    const burst = bursts[group % bursts.length] as Millis
    const key = `${exactPrefix}${group}`
    return {
      index: firstExact + at,
      at: burst + random() * random() * (isMostlyRead(key) ? exactSpreadMsRead : exactSpreadMs),
      client: randomBelow(random, 4),
      style: 'exact',
      key,
      w,
      r: plan.copies - w + 1,
      dw: w,
      level,
      isStrict: true,
      timeoutMs: random() < 0.7 ? 5_000 : 20 + random() * 1_000,
      via: random() < 0.3 ? 1 + randomBelow(random, plan.nodes) : 0,
      seed: firstExact + at,
    }
  })
}

interface Pace {
  readonly bursts: readonly Millis[]
  readonly strict: number
  readonly served: number
  /** The fraction of writes with w = 1. */
  readonly bold: number
}

function drawOperations(plan: Drawn, pace: Pace, count: number, options: PlanOptions): SimOperation[] {
  const operations: SimOperation[] = []
  const { bucket = {} } = options
  const isGivenLatest = bucket.conflicts === 'last-write-wins'
  for (let index = 0; index < count; index++) {
    const random = seededRandom(plan.seed, 20_000 + index)
    const burst = pace.bursts[randomBelow(random, pace.bursts.length)] as Millis
    const drawnStyle = styles[randomBelow(random, styles.length)] as Style
    const style = options.style ?? drawnStyle
    const isLatest =
      style === 'latest' || style === 'ranging' || (style === 'expiry' && random() < 0.5) || isGivenLatest
    const name = style === 'batch' ? 'register' : style === 'ranging' ? 'range' : style
    const mayBeBold = plan.budget !== 'wipe' && plan.budget !== 'rot'
    const drawn = random() < pace.bold ? 1 : 1 + randomBelow(random, plan.copies)
    const w = bucket.w ?? Math.max(mayBeBold ? 1 : Math.min(2, plan.copies), drawn)
    const isDurable = plan.budget === 'process' || plan.budget === 'power' ? random() < 0.7 : random() < 0.3
    operations.push({
      index,
      at: random() < 0.8 ? burst + random() * random() * 400 : random() * plan.seconds * 1_000,
      client: randomBelow(random, 4),
      style,
      key: `${isLatest ? 'l' : 's'}.${name}${randomBelow(random, keysOf[style])}`,
      w,
      // The seed may have drawn fewer replicas than the given r.
      r: Math.min(bucket.r ?? 1 + randomBelow(random, plan.copies), plan.copies),
      dw: bucket.dw ?? (isDurable ? 1 + randomBelow(random, w) : 0),
      level: random() < 0.7 ? 'disk' : 'os',
      isStrict: random() < pace.strict,
      timeoutMs: random() < 0.7 ? 5_000 : 20 + random() * 1_000,
      via: random() < pace.served ? 1 + randomBelow(random, plan.nodes) : 0,
      seed: index,
    })
  }
  return operations.sort((a, b) => a.at - b.at)
}
