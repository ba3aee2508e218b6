// Derives from a seed what happens in one run: the cluster's options, its client processes, the faults and
// the operations. Each seed switches on only some workloads, shapes and kinds of fault (swarm testing, Groce
// et al., 2012), because in a run that does everything, one write soon hides the loss of another.
//
// Invariant: removing a fault or an operation changes no other one, so that a failing plan can be shrunk.

import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import type { ClusterOptions } from '../../../dist/client/api/api.js'

/** How often a seed chooses each kind of fault. */
const faultWeights = {
  'pause-node': 8,
  'pause-nodes': 3,
  'kill-node': 2,
  'pause-client': 2,
  'kill-client': 2,
  'close-client': 1,
  'pause-holder': 2,
  'kill-holder': 2,
  'hand-over': 2,
  'change-ring': 2,
}
export type FaultKind = keyof typeof faultWeights | 'busy-client'
export const faultKinds = [...Object.keys(faultWeights), 'busy-client'] as readonly FaultKind[]

/** How often a seed chooses each workload. */
const workloadWeights = {
  cache: 10,
  'kept-cache': 3,
  'last-write-wins': 4,
  siblings: 4,
  exact: 1,
  lists: 2,
  counters: 1,
  locks: 1,
}
/** The same for wide seeds. Add a new workload at the end, because its position chooses its random stream. */
const wideWorkloadWeights = {
  ...workloadWeights,
  lists: 2,
  'changing-bucket': 3,
  entries: 2,
  maps: 1,
  sets: 1,
  'bounded-counters': 1,
  ledger: 3,
  messages: 1,
  operator: 1,
}
export type WorkloadName = keyof typeof wideWorkloadWeights
export const workloadNames = Object.keys(wideWorkloadWeights) as readonly WorkloadName[]

/**
 * A `chain` awaits each of its calls for one key, and a `pipeline` does not. A `burst` makes all of its calls
 * at once, each for a new key. A `sweep` runs one short chain for many of the usual keys at once. In a
 * `crowd`, all processes mix all actions on one key. `arrivals` come at a steady rate, for one key.
 */
export type Shape = 'chain' | 'pipeline' | 'burst' | 'sweep' | 'crowd' | 'arrivals'

/**
 * What a run adds to its short operations: `long` chains, pipelines and bursts, `crowds` just before a
 * fault starts and ends, or `arrivals` that exceed the capacity of a queue. Narrow seeds have only the first.
 */
export type Load = 'long' | 'crowds' | 'arrivals'
export const loads = weighted<Load>([
  [2, 'long'],
  [3, 'crowds'],
  [1, 'arrivals'],
])

/**
 * The less usual habits of an application, each of which a seed switches on separately:
 *
 * - `sequences`: a sweep makes up to four calls of any kind for each key, and may not await them.
 * - `own-timeouts`: some of a bucket's writes pass a short or a long `timeout`.
 * - `reading-updates`: some updates write nothing, and their functions may be slow.
 * - `failing-loaders`: half of the loaders fail, and most cached values soon expire.
 * - `evictions`: a cache's usual keys do not fit into its budget.
 * - `aborts`: some calls pass a signal, which is soon aborted.
 * - `explanations`: some calls ask for an explanation.
 *
 * Only wide seeds have the last two.
 */
const narrowHabits = ['sequences', 'own-timeouts', 'reading-updates', 'failing-loaders', 'evictions'] as const
export const habits = [...narrowHabits, 'aborts', 'explanations'] as const
export type Habit = (typeof habits)[number]

/** Faults strike during the storm. The aftermath starts when the cluster has recovered. */
export type Phase = 'storm' | 'aftermath'

export interface Fault {
  readonly index: number
  readonly at: Millis
  readonly kind: FaultKind
  readonly ms: Millis
  /** A fraction that selects the node or the client. */
  readonly target: number
}

export interface Operation {
  readonly index: number
  readonly phase: Phase
  /** The time since the start of the phase. */
  readonly at: Millis
  readonly client: number
  readonly workload: WorkloadName
  readonly shape: Shape
  readonly calls: number
  readonly key: number
  readonly valueBytes: number
}

export interface ClientPlan {
  readonly usesSocket: boolean
  /** Whether the process first runs the previous release, if there is one. A restart switches releases. */
  readonly isPrevious: boolean
}

export interface Plan {
  readonly seed: number
  /** Whether the run may use the whole API and every kind of load. Other runs stress the common calls. */
  readonly isWide: boolean
  readonly load: Load
  /** If false, the first client owns the nodes, and the others are threads that attach to its cluster. */
  readonly isShared: boolean
  /** Faults start only before this time. */
  readonly stormMs: Millis
  readonly options: ClusterOptions & { readonly nodes: number; readonly memory: number }
  readonly diskMs: Millis
  readonly keys: number
  readonly clients: readonly ClientPlan[]
  readonly workloads: readonly WorkloadName[]
  readonly habits: readonly Habit[]
  readonly faults: readonly Fault[]
  readonly operations: readonly Operation[]
}

/** The indexes of the faults and operations to keep. By default, all are kept. */
export interface Selection {
  readonly faults?: ReadonlySet<number> | undefined
  readonly operations?: ReadonlySet<number> | undefined
}

const MiB = 2 ** 20
const stormMs: Millis = 4_000
const aftermathMs: Millis = 600
const crowdedFaultsMax = 2
const crowdBytesMax = 30_000
const operationCallsMax = 300
const operationBytesMax = 2 * MiB

export function pick<T>(random: Random, items: readonly T[]): T {
  return items[randomBelow(random, items.length)] as T
}

/** Returns a list in which each item appears once for each unit of its weight. */
export function weighted<T>(table: readonly (readonly [weight: number, item: T])[]): T[] {
  return table.flatMap(([weight, item]) => Array.from({ length: weight }, () => item))
}

/** Chooses up to `count` different names. */
function choose<Name extends string>(random: Random, weights: Record<Name, number>, count: number): Name[] {
  const names = weighted((Object.keys(weights) as Name[]).map((name) => [weights[name], name]))
  return [...new Set(Array.from({ length: count }, () => pick(random, names)))]
}

/** Gives all names the same weight. */
function evenly<Name extends string>(weights: Record<Name, number>): Record<Name, number> {
  return Object.fromEntries(Object.keys(weights).map((name) => [name, 1])) as Record<Name, number>
}

/** Two of three seeds from a million on are wide. Tests pin seeds, so this rule is permanent. */
export function isWideSeed(seed: number): boolean {
  return seed >= 1_000_000 && seed % 3 !== 1
}

export function planOf(seed: number, selection: Selection = {}): Plan {
  const isWide = isWideSeed(seed)
  const style = seededRandom(seed, 8)
  const load = isWide ? pick(style, loads) : 'long'
  const isCrowded = load === 'crowds'
  const isShared = !isWide || style() < 0.8
  const random = seededRandom(seed, 2)
  const options: Plan['options'] = {
    nodes: pick(random, [3, 3, 4]),
    partitions: 16,
    memory: pick(random, [16, 64, 64]) * MiB,
    ...pick(random, [
      {},
      {},
      {},
      { threads: 3 },
      { threads: 3 },
      { threads: pick(random, isShared ? [0, 1] : [1, 2]) },
    ]),
    ...pick(random, [{}, {}, {}, { timeout: 1_000 }, { timeout: 2_500 }]),
    ...(random() < 0.08 && { routing: 'server' }),
  }
  // Each letter is a process with shared memory, or one that uses the socket.
  const clients = Array.from(pick(random, ['mm', 'mmm', 'ms', 'sm', 'msm', 'sms', 'ss']), (kind, at) => ({
    usesSocket: isShared && kind === 's',
    isPrevious: at === seed % 2,
  }))
  const faults = faultsOf(seededRandom(seed, 3), clients.length, isCrowded)
  const setting = {
    seed,
    isWide,
    load,
    isShared,
    stormMs,
    options,
    clients,
    diskMs: pick(random, [0.3, 0.3, 2, 8]),
    keys: pick(random, isCrowded ? [2, 3, 6] : [3, 12, 12, 24]),
    workloads: workloadsOf(random, isWide, load),
    habits: habitsOf(seededRandom(seed, 7), isWide),
    faults: isShared ? faults : withinProcess(faults, clients.length),
  }
  const kept = <T extends { index: number }>(all: readonly T[], indexes: ReadonlySet<number> | undefined) =>
    all.filter(({ index }) => indexes?.has(index) ?? true)
  return {
    ...setting,
    faults: kept(setting.faults, selection.faults),
    operations: kept(operationsOf(seededRandom(seed, 4), setting), selection.operations),
  }
}

function workloadsOf(random: Random, isWide: boolean, load: Load): WorkloadName[] {
  if (!isWide) return choose(random, workloadWeights, pick(random, [1, 1, 1, 2, 3]))
  return choose(random, wideWorkloadWeights, pick(random, load === 'long' ? [1, 1, 2] : [1, 2, 2, 3]))
}

function habitsOf(random: Random, isWide: boolean): Habit[] {
  return (isWide ? habits : narrowHabits).filter((habit) => random() < (habit === 'sequences' ? 0.4 : 0.2))
}

function faultsOf(random: Random, clients: number, isCrowded: boolean): Fault[] {
  const faults: Fault[] = []
  const add = (at: Millis, kind: FaultKind, ms: Millis, target = random()) =>
    faults.push({ index: faults.length, at: Math.round(at), kind, ms: Math.round(ms), target })
  const msMax = pick(random, [900, 2_500, 2_500, 5_000, 16_000])
  // A thread that is busy stays so until the other faults have ended, and `ms` is the length of one task.
  const taskMs = random() < (msMax > 5_000 ? 0.5 : 0.15) ? pick(random, [30, 300, 500]) : 0
  for (let client = 0; client < clients && taskMs > 0; client++)
    if (random() < 0.7) add(0, 'busy-client', taskMs, (client + 0.5) / clients)
  if (random() < 0.06) return faults
  const kinds = choose(random, isCrowded ? evenly(faultWeights) : faultWeights, pick(random, [1, 1, 2, 2, 4]))
  const gapMs = pick(random, isCrowded ? [3_000, 5_000] : [1_500, 5_000, 12_000])
  for (let at = 400 + random() * 1_000; at < stormMs; at += random() * gapMs)
    add(at, pick(random, kinds), msMax * (0.4 + 0.6 * random()))
  return faults
}

/**
 * Adapts faults to a cluster in one process. It has no holder that could pause or hand over by itself, and
 * only the attached threads come and go. The first of them gets the owner's faults, but no second busy task.
 */
function withinProcess(faults: readonly Fault[], clients: number): Fault[] {
  const isOf = (client: number, { kind, target }: Fault) =>
    kind.endsWith('-client') && Math.floor(target * clients) === client
  const isBusy = faults.some((fault) => fault.kind === 'busy-client' && isOf(1, fault))
  return faults.flatMap((fault): Fault | Fault[] => {
    if (fault.kind === 'pause-holder') return { ...fault, kind: 'pause-nodes' }
    if (fault.kind === 'hand-over') return { ...fault, kind: 'kill-holder' }
    if (!isOf(0, fault)) return fault
    return fault.kind === 'busy-client' && isBusy ? [] : { ...fault, target: fault.target + 1 / clients }
  })
}

type Setting = Omit<Plan, 'operations'>
type Draft = Omit<Operation, 'index'>

function operationsOf(random: Random, plan: Setting): Operation[] {
  const larger = pick(random, [[], [2_000], [2_000, 30_000], [300_000], [2_000, 300_000]])
  const shapes = (['chain', 'pipeline', 'burst'] as const).filter(() => random() < 0.7)
  const all: Draft[] = []
  const isLong = plan.load === 'long'
  const add = (phase: Phase, at: Millis, shape: Shape, calls: number, largerShare: number) => {
    const valueBytes = random() < largerShare ? (pick(random, larger) ?? 8) : 8
    const workload = pick(random, plan.workloads)
    // Most calls of a memory-only cache send no message, so a run can afford more of them.
    const scale = workload === 'cache' ? 3 : 1
    all.push({
      phase,
      at: Math.round(at * 10) / 10,
      client: randomBelow(random, plan.clients.length),
      workload,
      shape,
      calls: Math.min(calls, operationCallsMax * scale, Math.floor((operationBytesMax * scale) / valueBytes)),
      key: randomBelow(random, plan.keys),
      valueBytes,
    })
  }
  const addLong = (phase: Phase, at: Millis) => {
    const shape = pick(random, shapes) ?? 'sweep'
    const calls = { chain: [60, 600], pipeline: [40, 400], burst: [200, 1_000], sweep: [plan.keys] }[shape]
    add(phase, at, shape, Math.ceil(pick(random, calls) * (0.5 + 0.5 * random())), 0.2)
  }
  const gapMs = pick(random, plan.isWide ? [200, 400, 1_000] : [80, 300, 1_000])
  for (const [phase, ms] of [['storm', stormMs] as const, ['aftermath', aftermathMs] as const]) {
    for (let at = 0; at < ms; at += random() * gapMs) {
      const shape = random() < 0.35 ? pick(random, shapes) : undefined
      add(phase, at, shape ?? 'chain', shape === undefined ? 1 : 2 + randomBelow(random, 3), 0.2)
    }
    add(phase, random() * aftermathMs, 'sweep', plan.keys, 0)
  }
  // Some applications load their data when they start.
  if (random() < 0.25 && !plan.isWide) add('storm', 0, 'burst', 1_000, 0)
  if (random() < 0.2 && isLong) addLong('aftermath', 0)
  // Sweeps and long operations are expensive, so they are spent on the faults.
  const faults = plan.faults.filter(({ kind }) => kind !== 'busy-client')
  const near = () => {
    const { at, ms, kind } = pick(random, faults) ?? { at: 0, ms: stormMs, kind: 'pause-' }
    const spanMs = kind.startsWith('pause-') ? ms : 500
    const offsets = [-5 * random(), 100 * random(), spanMs * random(), spanMs - 1_000 * random()]
    return Math.max(0, at + pick(random, offsets))
  }
  for (let count = pick(random, plan.isWide ? [1, 2] : [1, 2, 4]); count > 0; count--) {
    // Several processes sweep the same keys in quick succession.
    for (let left = 1 + randomBelow(random, 3), at = near(); left > 0; left--, at += 60 * random())
      add('storm', at, 'sweep', plan.keys, 0.3)
  }
  if (isLong)
    for (let count = randomBelow(random, plan.isWide ? 3 : 4); count > 0; count--) addLong('storm', near())
  else all.push(...(plan.load === 'crowds' ? crowdsOf(random, plan, larger) : arrivalsOf(random, plan)))
  const inOrder = all.sort((a, b) => Number(b.phase === 'storm') - Number(a.phase === 'storm') || a.at - b.at)
  return inOrder.map((operation, index) => ({ ...operation, index }))
}

/** Each workload has a crowd at the start and the end of the first faults, and one in the aftermath. */
function crowdsOf(random: Random, plan: Setting, larger: readonly number[]): Draft[] {
  const crowdsAt = (phase: Phase, time: Millis) =>
    plan.workloads.flatMap((workload) => {
      const crowd = { phase, workload, shape: 'crowd', key: randomBelow(random, plan.keys) } as const
      const at = Math.max(0, time - pick(random, [1, 5, 30, 100]) * random())
      const valueBytes = Math.min(pick(random, [8, 8, pick(random, larger) ?? 8]), crowdBytesMax)
      return plan.clients.map((_, client) => ({
        ...crowd,
        at,
        client,
        valueBytes,
        calls: pick(random, [4, 10, 20]),
      }))
    })
  const times = plan.faults
    .filter(({ kind }) => kind !== 'busy-client')
    .slice(0, crowdedFaultsMax)
    .flatMap(({ at, ms, kind }) => [at, at + (kind.startsWith('pause-') ? ms : 300 * random())])
  return [...times.flatMap((at) => crowdsAt('storm', at)), ...crowdsAt('aftermath', random() * aftermathMs)]
}

/** Arrivals outlast the faults, and most of them meet none, so that only their queue delays them. */
function arrivalsOf(random: Random, plan: Setting): Draft[] {
  const phase = pick(random, ['storm', 'aftermath', 'aftermath'] as const)
  return plan.workloads.map((workload) => ({
    phase,
    at: Math.round(random() * aftermathMs),
    client: randomBelow(random, plan.clients.length),
    workload,
    shape: 'arrivals',
    calls: pick(random, [90, 120, 160]),
    key: randomBelow(random, plan.keys),
    valueBytes: 8,
  }))
}
