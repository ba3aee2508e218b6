// Runs one plan in a world of its own and returns the violations. The same plan gives the same run, event for event; two
// different digests are a bug of the simulation.
//
//   plan.ts       draws cluster, faults and operations from a seed
//   world.ts      the real actors, with simulated clock, network.ts, disk.ts and node.ts
//   nemesis.ts    injects the faults                              to add a fault, begin there
//   workload.ts   what clients do, through sessions.ts            to add a workload, begin there
//   oracle.ts     the true history of all writes
//   checks.ts     compares answers and nodes with it              to add an invariant, begin there
//   ending.ts     heals all faults and checks the final state
//   shrink.ts       makes a failing plan smaller

import type { RareBranch } from '../../actors/actor.js'
import { randomBelow, seededRandom } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import { type Application, ApplicationWorkload } from './application.js'
import { Checks, type Violation } from './checks.js'
import { simBucket } from './client.js'
import { Counting } from './counting.js'
import type { Interruption } from './deciders.js'
import { Ending } from './ending.js'
import { Nemesis } from './nemesis.js'
import { Oracle } from './oracle.js'
import type { FaultKind, SimPlan } from './plan.js'
import { Ranging } from './ranging.js'
import { Sessions } from './sessions.js'
import { perform } from './workload.js'
import { World } from './world.js'

export interface RunOutcome {
  readonly seed: number
  readonly violations: readonly Violation[]
  readonly digest: string
  readonly virtualMs: Millis
  readonly events: number
  readonly faults: ReadonlyMap<FaultKind, number>
  /** How often each rare branch was taken, and could have been. */
  readonly rare: ReadonlyMap<RareBranch, { taken: number; seen: number }>
  readonly outcomes: Sessions['outcomes']
  /** The transcript, with `trace`. */
  readonly lines: readonly string[]
}

/** Interval of `Checks.checkLimits`. */
const limitsEveryMs: Millis = 1_000

export interface RunOptions {
  /** Keep the transcript as readable lines. */
  readonly trace?: boolean
  /** The data for operations of style `application`. */
  readonly application?: Application | undefined
  /** The run ends early when such a violation is found while the faults go on. */
  readonly endsAt?: (violation: Violation) => boolean
}

export function runPlan(plan: SimPlan, options: RunOptions = {}): RunOutcome {
  const { trace = false, endsAt = () => false } = options
  const applying = options.application && new ApplicationWorkload(options.application)
  const rare = new Map<RareBranch, { taken: number; seen: number }>()
  let nemesis: Nemesis | undefined
  const world: World = new World({
    seed: plan.seed,
    nodes: plan.nodes,
    n: plan.copies,
    partitions: plan.partitions,
    memoryBytes: plan.memoryBytes,
    network: { delayMsMax: plan.delayMsMax, gathers: plan.gathers },
    hash: plan.hash,
    // Every fourth seed has an exact bucket, and every second one of those spreads its deciders.
    cores: plan.seed % 8 < 4 ? 2 : 8,
    antiEntropyEveryMs: plan.antiEntropyEveryMs,
    reapAfterMs: plan.reapAfterMs,
    gossipEveryMs: plan.gossipEveryMs,
    transcript: trace ? 'lines' : 'digest',
    wrapStore: Nemesis.wrapDisk(
      () => nemesis,
      () => world,
      plan,
    ),
    interrupts: interruptions(plan, () => nemesis?.isOver ?? true),
    rarely: rareBranches(plan, rare, () => nemesis?.isOver ?? true),
  })
  nemesis = new Nemesis(world, plan)
  const oracle = new Oracle(nemesis.damages, plan.reapAfterMs > 0, () => world.generations.of(simBucket))
  const checks = new Checks(world, oracle, nemesis, plan.copies)
  const sessions = new Sessions(world, oracle, checks, plan.paddingBytes)
  const counting = new Counting(sessions, checks, nemesis, plan.exact)
  const ranging = new Ranging(sessions, checks)
  nemesis.processDied = () => sessions.processDied()
  nemesis.nodeLost = () => sessions.rereadLatestKeys()
  try {
    world.start()
    for (const operation of plan.operations) {
      world.schedule(operation.at, () => perform(sessions, operation, plan.seed, applying, counting, ranging))
    }
    const isOver = () => checks.violations.some(endsAt)
    for (let second = 0; second < plan.seconds && !isOver(); second++) {
      world.pass(limitsEveryMs)
      checks.checkLimits()
    }
    if (!isOver()) new Ending(world, sessions, checks, nemesis, applying, counting).run()
  } catch (error) {
    checks.fail(
      'an invariant is broken',
      error instanceof Error ? (error.stack ?? error.message) : String(error),
    )
  }
  return {
    seed: plan.seed,
    violations: checks.violations,
    digest: world.transcript.digest,
    virtualMs: world.now(),
    events: world.happened,
    faults: nemesis.counts,
    rare,
    outcomes: sessions.outcomes,
    lines: world.transcript.lines,
  }
}

/** The longest time for which a thread stands still in the middle of a turn. */
const stallMsMax: Millis = 900

/** With the plan's probability until the faults end, then never. */
function interruptions(
  { seed, exact, nodes }: SimPlan,
  isOver: () => boolean,
): () => Interruption | undefined {
  const random = seededRandom(seed, 7)
  const probability = exact?.interruptions ?? 0
  return () => {
    if (probability === 0 || isOver() || random() >= probability) return undefined
    if (random() < 0.5) return { kind: 'word-taken', by: 1 + randomBelow(random, nodes) }
    return { kind: 'thread-stalled', ms: stallMsMax * random() * random() }
  }
}

/** Decides `Turn.rarely`: with the plan's probability until the faults end, then never. */
function rareBranches(
  plan: SimPlan,
  counts: Map<RareBranch, { taken: number; seen: number }>,
  isOver: () => boolean,
): (branch: RareBranch) => boolean {
  const random = seededRandom(plan.seed, 3)
  return (branch) => {
    if (branch === 'read-by-messages') return plan.exact?.readsMemory === false
    let count = counts.get(branch)
    if (count === undefined) {
      count = { taken: 0, seen: 0 }
      counts.set(branch, count)
    }
    count.seen++
    if (plan.rare === 0 || isOver() || random() >= plan.rare) return false
    count.taken++
    return true
  }
}
