// Runs one plan in a new simulated world, and returns the violations. The same plan produces the same run,
// event for event. If two runs of a plan have different digests, the simulation has a bug.
//
//     plan.ts       generates the cluster, faults and operations from a seed
//     world.ts      the real actors, with a simulated clock, network.ts, disk.ts and node.ts
//     nemesis.ts    injects the faults (start here to add a fault)
//     triggers.ts   starts some of them on events, such as an acknowledgement
//     workload.ts   the client operations, sent through sessions.ts (start here to add a workload)
//     oracle.ts     the true history of all writes
//     checks.ts     compares responses and nodes with that history (start here to add an invariant)
//     promises/     checks acknowledgements and read quorums at the moment when they are made
//     ending.ts     heals all faults and checks the final state
//     contention.ts then checks the replies of counters and sets while nodes pause
//     write-order.ts checks the order of last-write-wins writes across gateways
//     shrink.ts     minimizes a failing plan

import type { RareBranch } from '../../actors/actor.js'
import { randomBelow, seededRandom } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import { type Application, ApplicationWorkload } from './application.js'
import { Checks, describeThrown, type Violation } from './checks.js'
import { simBucket } from './client.js'
import { checkRepliesUnderPauses } from './contention.js'
import { Counting } from './counting.js'
import type { Interruption } from './deciders.js'
import { Ending } from './ending.js'
import type { FaultKind } from './faults.js'
import { Nemesis } from './nemesis.js'
import { Oracle } from './oracle.js'
import type { SimPlan } from './plan.js'
import { Ranging } from './ranging.js'
import { Sessions } from './sessions.js'
import type { Timeline } from './timeline.js'
import { perform } from './workload.js'
import { World } from './world.js'
import { checkWriteOrder } from './write-order.js'

export interface RunOutcome {
  readonly seed: number
  readonly violations: readonly Violation[]
  readonly digest: string
  readonly virtualMs: Millis
  readonly events: number
  readonly faults: ReadonlyMap<FaultKind, number>
  /** For each rare branch, how often it was taken and how often it was reached. */
  readonly rare: ReadonlyMap<RareBranch, { taken: number; seen: number }>
  readonly outcomes: Sessions['outcomes']
  /** The transcript, if `trace` was set. */
  readonly lines: readonly string[]
}

/** The interval between calls of `Checks.checkLimits`. */
const limitsEveryMs: Millis = 1_000

export interface RunOptions {
  /** Whether to keep the transcript as readable lines. */
  readonly trace?: boolean
  /** The data model for operations of the `application` style. */
  readonly application?: Application | undefined
  /** Ends the run early if it returns true for a violation found while the faults are still active. */
  readonly endsAt?: (violation: Violation) => boolean
  /** Adds requests and checks to those of the plan, once the nodes are up. */
  readonly extend?: (sessions: Sessions, checks: Checks, nemesis: Nemesis) => void
}

/** Creates the world of a plan, and schedules its faults. The caller must start the world. */
export function worldWithFaults(plan: SimPlan, trace: boolean, timeline?: Timeline) {
  const rare = new Map<RareBranch, { taken: number; seen: number }>()
  let nemesis: Nemesis | undefined
  const world: World = new World({
    ...(timeline && { timeline }),
    seed: plan.seed,
    nodes: plan.nodes,
    n: plan.copies,
    partitions: plan.partitions,
    memoryBytes: plan.memoryBytes,
    network: { delayMsMax: plan.delayMsMax, gathers: plan.gathers },
    hash: plan.hash,
    // With 8 cores, an exact bucket spreads its deciders over the nodes.
    cores: plan.seed % 8 < 4 ? 2 : 8,
    antiEntropyEveryMs: plan.antiEntropyEveryMs,
    reapAfterMs: plan.reapAfterMs,
    gossipEveryMs: plan.gossipEveryMs,
    transcript: trace ? 'lines' : 'digest',
    wrapStore: (node, store) => nemesis?.wrapDisk(node, store) ?? store,
    interrupts: interruptions(plan, () => nemesis?.isOver ?? true),
    rarely: rareBranches(plan, rare, () => nemesis?.isOver ?? true),
  })
  if (plan.seed % 3 === 0) world.client.useWindow()
  nemesis = new Nemesis(world, plan)
  return { world, nemesis, rare }
}

export function runPlan(plan: SimPlan, options: RunOptions = {}): RunOutcome {
  const { trace = false, endsAt = () => false } = options
  const applying = options.application && new ApplicationWorkload(options.application)
  const { world, nemesis, rare } = worldWithFaults(plan, trace)
  const oracle = new Oracle(nemesis.damages, plan.reapAfterMs > 0, () => world.generations.of(simBucket))
  const checks = new Checks(world, oracle, nemesis, plan.copies)
  const sessions = new Sessions(world, oracle, checks, plan.paddingBytes)
  const counting = new Counting(sessions, checks, nemesis, plan.exact)
  const ranging = new Ranging(sessions, checks)
  nemesis.processDied = () => sessions.processDied()
  nemesis.nodeLost = () => sessions.rereadLatestKeys()
  if (plan.triggers) world.observers.push({ started: (node) => sessions.nodeStarted(node) })
  try {
    world.start()
    options.extend?.(sessions, checks, nemesis)
    for (const operation of plan.operations) {
      world.schedule(operation.at, () => perform(sessions, operation, plan.seed, applying, counting, ranging))
    }
    const isOver = () => checks.violations.some(endsAt)
    for (let second = 0; second < plan.seconds && !isOver(); second++) {
      world.pass(limitsEveryMs)
      checks.checkLimits()
    }
    if (!isOver()) new Ending(world, sessions, checks, nemesis, applying, counting).run()
    if (plan.checksReplies && checks.violations.length === 0) checkRepliesUnderPauses(world, checks)
    if (plan.checksOrder && checks.violations.length === 0)
      checkWriteOrder(world, (check, text) => checks.fail(check, text))
  } catch (error) {
    checks.fail('an invariant is broken', describeThrown(error))
  }
  return {
    seed: plan.seed,
    violations: checks.violations,
    ...world.summary,
    faults: nemesis.counts,
    rare,
    outcomes: sessions.outcomes,
  }
}

/** The maximum time for which a thread stalls in the middle of a turn. */
const stallMsMax: Millis = 900

/** Draws interruptions with the plan's probability until the faults end, and none after that. */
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

/**
 * Implements `Turn.rarely`. A rare branch is taken with the plan's probability until the faults end, and
 * never after that.
 */
function rareBranches(
  plan: SimPlan,
  counts: Map<RareBranch, { taken: number; seen: number }>,
  isOver: () => boolean,
): (branch: RareBranch) => boolean {
  const random = seededRandom(plan.seed, 3)
  return (branch) => {
    if (branch === 'read-by-messages') return plan.exact?.readsMemory === false
    const count = counts.getOrInsertComputed(branch, () => ({ taken: 0, seen: 0 }))
    count.seen++
    // Simulated clients seldom write at once, and have few keys. Odd seeds always take these paths.
    const isBySeed = branch === 'batch-of-one' || branch === 'keys-filtered'
    if (isBySeed ? plan.seed % 2 === 0 : plan.rare === 0 || isOver() || random() >= plan.rare) return false
    count.taken++
    return true
  }
}
