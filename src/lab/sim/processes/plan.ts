// Derives from a seed what happens in one run: the cluster's options, its client processes, the faults and
// the operations. Each seed switches on only some workloads, shapes and kinds of fault (swarm testing, Groce
// et al., 2012), because in a run that does everything, one write soon hides the loss of another.
//
// Invariant: removing a fault or an operation changes no other one, so that a failing plan can be shrunk.

import { type Random, randomBelow, seededRandom } from '../../../base/random.js'
import type { Millis } from '../../../base/units.js'
import type { ClusterOptions } from '../../../client/api/api.js'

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
export type WorkloadName = keyof typeof workloadWeights

/**
 * A `chain` awaits each of its calls for one key, and a `pipeline` does not. A `burst` makes all of its calls
 * at once, each for a new key. A `sweep` runs one short chain for many of the usual keys at once.
 */
export type Shape = 'chain' | 'pipeline' | 'burst' | 'sweep'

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
  /** From `stormMs` on, this does not include the time that the cluster needs to recover. */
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
  /** Faults start only before this time. */
  readonly stormMs: Millis
  readonly options: ClusterOptions & { readonly nodes: number; readonly memory: number }
  readonly diskMs: Millis
  readonly keys: number
  readonly clients: readonly ClientPlan[]
  readonly workloads: readonly WorkloadName[]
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
export const aftermathMs: Millis = 600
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

export function planOf(seed: number, selection: Selection = {}): Plan {
  const random = seededRandom(seed, 2)
  const options: Plan['options'] = {
    nodes: pick(random, [3, 3, 4]),
    partitions: 16,
    memory: pick(random, [16, 64, 64]) * MiB,
    ...pick(random, [{}, {}, {}, { threads: 3 }, { threads: 3 }, { threads: pick(random, [0, 1]) }]),
    ...pick(random, [{}, {}, {}, { timeout: 1_000 }, { timeout: 2_500 }]),
    ...(random() < 0.08 && { routing: 'server' }),
  }
  const socketShare = pick(random, [0, 0.4, 0.4, 0.6])
  const clients = Array.from({ length: pick(random, [2, 3, 3]) }, (_, at) => ({
    usesSocket: random() < socketShare,
    isPrevious: at === seed % 2,
  }))
  const setting = {
    seed,
    stormMs,
    options,
    clients,
    diskMs: pick(random, [0.3, 0.3, 2, 8]),
    keys: pick(random, [3, 12, 32]),
    workloads: choose(random, workloadWeights, pick(random, [1, 1, 1, 2, 3])),
    faults: faultsOf(seededRandom(seed, 3), clients.length),
  }
  const kept = <T extends { index: number }>(all: readonly T[], indexes: ReadonlySet<number> | undefined) =>
    all.filter(({ index }) => indexes?.has(index) ?? true)
  return {
    ...setting,
    faults: kept(setting.faults, selection.faults),
    operations: kept(operationsOf(seededRandom(seed, 4), setting), selection.operations),
  }
}

function faultsOf(random: Random, clients: number): Fault[] {
  const faults: Fault[] = []
  const add = (at: Millis, kind: FaultKind, ms: Millis, target = random()) =>
    faults.push({ index: faults.length, at: Math.round(at), kind, ms: Math.round(ms), target })
  // A thread that is busy stays so until the other faults have ended, and `ms` is the length of one task.
  const taskMs = random() < 0.2 ? pick(random, [30, 200, 500]) : 0
  for (let client = 0; client < clients && taskMs > 0; client++)
    if (random() < 0.7) add(0, 'busy-client', taskMs, (client + 0.5) / clients)
  if (random() < 0.06) return faults
  const kinds = choose(random, faultWeights, pick(random, [1, 1, 2, 2, 4]))
  const gapMs = pick(random, [1_500, 4_000, 8_000])
  const msMax = pick(random, [900, 2_500, 2_500, 5_000, 16_000])
  for (let at = 400 + random() * 1_000; at < stormMs; at += random() * gapMs)
    add(at, pick(random, kinds), msMax * (0.4 + 0.6 * random()))
  return faults
}

function operationsOf(random: Random, plan: Omit<Plan, 'operations'>): Operation[] {
  const sizes = [8, 8, 8, 8, 8, ...[2_000, 30_000, 300_000].filter(() => random() < 0.4)]
  const shapes = (['chain', 'pipeline', 'burst'] as const).filter(() => random() < 0.7)
  const draw = (at: Millis, shape: Shape, calls: number, valueBytes = pick(random, sizes)) => {
    const workload = pick(random, plan.workloads)
    // Most calls of a memory-only cache send no message, so a run can afford more of them.
    const scale = workload === 'cache' ? 4 : 1
    return {
      at: Math.round(at * 10) / 10,
      client: randomBelow(random, plan.clients.length),
      workload,
      shape,
      calls: Math.min(calls, operationCallsMax * scale, Math.floor((operationBytesMax * scale) / valueBytes)),
      key: randomBelow(random, plan.keys),
      valueBytes,
    }
  }
  const all: Omit<Operation, 'index'>[] = []
  const gapMs = pick(random, [60, 150, 400])
  for (let at = 0; at < stormMs + aftermathMs; at += random() * gapMs) {
    const shape = random() < 0.35 && shapes.length > 0 ? pick(random, shapes) : undefined
    all.push(shape === undefined ? draw(at, 'chain', 1) : draw(at, shape, 2 + randomBelow(random, 3)))
  }
  // A sweep is sure to meet the node that a fault has hit.
  const sweepGapMs = pick(random, [Number.POSITIVE_INFINITY, 600, 1_500])
  for (let at = random() * sweepGapMs; at < stormMs + aftermathMs; at += random() * sweepGapMs)
    all.push(draw(at, 'sweep', 1 + randomBelow(random, plan.keys)))
  // Some applications load their data when they start.
  if (random() < 0.2) all.push(draw(0, 'burst', 1_000, 8))
  // Long operations are expensive, so there are only a few, and most of them meet a fault.
  const faults = plan.faults.filter(({ kind }) => kind !== 'busy-client')
  for (let count = shapes.length === 0 ? 0 : randomBelow(random, 4); count > 0; count--) {
    const fault = random() < 0.8 ? pick(random, faults) : undefined
    const at = fault ? fault.at + pick(random, [-5, 5, 100, 1_500]) * random() : random() * stormMs * 1.1
    const shape = pick(random, shapes)
    const calls = pick(random, shape === 'burst' ? [200, 1_500] : [40, 120, 500])
    all.push(draw(at, shape, Math.ceil(calls * (0.5 + 0.5 * random()))))
  }
  return all.sort((a, b) => a.at - b.at).map((operation, index) => ({ ...operation, index }))
}
