// Derives from a seed what happens in one run: the cluster's options, its client processes, the faults and
// the operations. Each seed switches on only some workloads, shapes and kinds of fault (swarm testing, Groce
// et al., 2012), because in a run that does everything, one write soon hides the loss of another.
//
// Invariant: removing a fault or an operation changes no other one, so that a failing plan can be shrunk.

import { type Random, randomBelow, seededRandom } from '../../../base/random.js'
import type { Millis } from '../../../base/units.js'
import type { ClusterOptions } from '../../../client/api/api.js'

export const faultKinds = [
  'pause-node',
  'pause-nodes',
  'kill-node',
  'pause-client',
  'busy-client',
  'kill-client',
  'close-client',
  'pause-holder',
  'kill-holder',
  'hand-over',
  'change-ring',
] as const
export type FaultKind = (typeof faultKinds)[number]

/** The share of the seeds that use each workload. */
const workloadShares = {
  cache: 0.6,
  'kept-cache': 0.25,
  'last-write-wins': 0.3,
  siblings: 0.3,
  exact: 0.15,
  lists: 0.2,
  counters: 0.1,
  locks: 0.15,
}
export type WorkloadName = keyof typeof workloadShares

/**
 * A `chain` awaits each of its calls for one key, a `pipeline` does not, and a `burst` makes all of its calls
 * at once, each for a key of its own.
 */
export type Shape = 'chain' | 'pipeline' | 'burst'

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
const stormMs: Millis = 5_000
export const aftermathMs: Millis = 600
const operationBytesMax = 12 * MiB

export function pick<T>(random: Random, items: readonly T[]): T {
  return items[randomBelow(random, items.length)] as T
}

/** Returns a subset with at least one item. */
export function swarm<T>(random: Random, items: readonly T[], shareOf: (item: T) => number): T[] {
  for (;;) {
    const chosen = items.filter((item) => random() < shareOf(item))
    if (chosen.length > 0) return chosen
  }
}

export function planOf(seed: number, selection: Selection = {}): Plan {
  const random = seededRandom(seed, 2)
  const options: Plan['options'] = {
    nodes: pick(random, [3, 3, 4]),
    partitions: 16,
    memory: pick(random, [16, 64, 64]) * MiB,
    ...pick(random, [{}, {}, { threads: 3 }, { threads: 3 }, { threads: 1 }, { threads: 0 }]),
    ...pick(random, [{}, {}, {}, { timeout: 1_000 }, { timeout: 2_500 }]),
    ...(random() < 0.08 && { routing: 'server' }),
  }
  const socketShare = pick(random, [0, 0.4, 0.4, 0.4, 1])
  const clients = Array.from({ length: pick(random, [2, 3, 3]) }, (_, at) => ({
    usesSocket: random() < socketShare,
    isPrevious: at === seed % 2,
  }))
  const names = Object.keys(workloadShares) as WorkloadName[]
  const setting = {
    seed,
    stormMs,
    options,
    clients,
    diskMs: pick(random, [0.3, 0.3, 2, 8]),
    keys: pick(random, [2, 6, 24]),
    workloads: swarm(random, names, (name) => workloadShares[name]),
    faults: faultsOf(seededRandom(seed, 3)),
  }
  const kept = <T extends { index: number }>(all: readonly T[], indexes: ReadonlySet<number> | undefined) =>
    all.filter(({ index }) => indexes?.has(index) ?? true)
  return {
    ...setting,
    faults: kept(setting.faults, selection.faults),
    operations: kept(operationsOf(seededRandom(seed, 4), setting), selection.operations),
  }
}

function faultsOf(random: Random): Fault[] {
  if (random() < 0.08) return []
  const kinds = swarm(random, faultKinds, (kind) => (kind === 'pause-node' ? 0.45 : 0.2))
  const faults: Fault[] = []
  const add = (at: Millis, kind: FaultKind, ms: Millis) =>
    faults.push({ index: faults.length, at: Math.round(at), kind, ms: Math.round(ms), target: random() })
  // A thread that is busy stays so until the other faults have ended, and `ms` is the length of one task.
  if (kinds.includes('busy-client')) add(0, 'busy-client', pick(random, [20, 150, 500]))
  const others = kinds.filter((kind) => kind !== 'busy-client')
  const gapMs = pick(random, [1_500, 3_000, 6_000])
  for (let at = 500 + random() * 1_500; at < stormMs && others.length > 0; at += random() * gapMs)
    add(at, pick(random, others), pick(random, [600, 2_500, 2_500, 4_000, 14_000]) * (0.3 + 0.7 * random()))
  return faults
}

function operationsOf(random: Random, plan: Omit<Plan, 'operations'>): Operation[] {
  const sizes = [8, 8, 8, ...[2_000, 30_000, 300_000].filter(() => random() < 0.4)]
  const shapes = (['chain', 'pipeline', 'burst'] as const).filter(() => random() < 0.6)
  const draw = (at: Millis, shape: Shape, calls: number) => {
    const valueBytes = pick(random, sizes)
    return {
      at: Math.round(at * 10) / 10,
      client: randomBelow(random, plan.clients.length),
      workload: pick(random, plan.workloads),
      shape,
      calls: Math.min(calls, Math.floor(operationBytesMax / valueBytes)),
      key: randomBelow(random, plan.keys),
      valueBytes,
    }
  }
  const all: Omit<Operation, 'index'>[] = []
  const gapMs = pick(random, [20, 50, 120])
  for (let at = 0; at < stormMs + aftermathMs; at += random() * random() * gapMs * 2) {
    const shape = random() < 0.25 && shapes.length > 0 ? pick(random, shapes) : undefined
    all.push(shape === undefined ? draw(at, 'chain', 1) : draw(at, shape, 2 + randomBelow(random, 4)))
  }
  // Long operations are expensive, so there are only a few, and most of them meet a fault.
  for (let count = shapes.length === 0 ? 0 : randomBelow(random, 6); count > 0; count--) {
    const shape = pick(random, shapes)
    const fault = random() < 0.7 ? pick(random, plan.faults) : undefined
    const at = fault ? fault.at + pick(random, [-5, 5, 100, 1_500]) * random() : random() * stormMs * 1.1
    const calls = pick(random, shape === 'burst' ? [100, 400, 2_000] : [30, 100, 400])
    all.push(draw(Math.max(0, at), shape, Math.ceil(calls * (0.5 + 0.5 * random()))))
  }
  return all.sort((a, b) => a.at - b.at).map((operation, index) => ({ ...operation, index }))
}
