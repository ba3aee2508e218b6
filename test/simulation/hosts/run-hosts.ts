// Runs one plan for several hosts that share a home, and returns the violations. The same plan produces the
// same run, event for event.
//
//     plan.ts              generates the hosts, faults and operations from a seed
//     host.ts              a complete cluster (world.ts) with the real replicator and client code
//     waiting-timeline.ts  the shared clock, which settles promises between events
//     host-faults.ts       injects faults into the hosts and the home (start here to add a fault)
//     host-clients.ts      the client operations (start here to add a workload)
//     host-judge.ts        the guarantees for clients (start here to add an invariant)
//     hosts-ending.ts      heals all faults and checks the final state

import type { RareBranch } from '../../../dist/actors/actor.js'
import { type Random, seededRandom } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import { describeThrown } from '../../../dist/lab/sim/checks.js'
import { Oracle } from '../../../dist/lab/sim/oracle.js'
import type { RunOutcome } from '../../../dist/lab/sim/run.js'
import { World, wallClockStart } from '../../../dist/lab/sim/world.js'
import { SimulatedHome } from '../home/simulated-home.js'
import { SimHost } from './host.js'
import { HostClients } from './host-clients.js'
import { HostFaults } from './host-faults.js'
import { HostJudge, type HostViolation } from './host-judge.js'
import { endHosts } from './hosts-ending.js'
import type { HostFaultKind, HostsPlan } from './plan.js'
import { WaitingTimeline } from './waiting-timeline.js'

export interface HostsOutcome extends Omit<RunOutcome, 'violations' | 'rare' | 'faults' | 'outcomes'> {
  readonly violations: readonly HostViolation[]
  readonly faults: ReadonlyMap<HostFaultKind, number>
  readonly outcomes: HostClients['outcomes']
}

interface HostsRunOptions {
  /** Resolves when all pending microtasks have run. */
  readonly settle: () => Promise<void>
  /** Whether to keep the transcripts as readable lines. */
  readonly trace?: boolean
}

/** The time in which all hosts complete their handshake with the home, before the first fault. */
const faultFreeMs: Millis = 1_500
const partitions = 4
const memoryBytes = 512 * 1024

export async function runHosts(
  plan: HostsPlan,
  { settle, trace = false }: HostsRunOptions,
): Promise<HostsOutcome> {
  const { seed, forgetAfterMs, hostAwayMs } = plan
  const timeline = new WaitingTimeline(settle)
  const home = new SimulatedHome({
    clock: {
      now: () => timeline.now,
      wall: () => wallClockStart + timeline.now,
      after: (ms, run) => timeline.after(ms, run),
    },
    random: seededRandom(seed, 2),
  })
  let isOver = false
  const hosts = Array.from({ length: plan.hosts }, (_, at) => {
    const world = worldOf(plan, at, timeline, trace, () => isOver)
    const random = seededRandom(seed, 100 + at)
    return new SimHost({ name: `host-${at + 1}`, world, timeline, home, random, forgetAfterMs, hostAwayMs })
  })
  await timeline.pass(faultFreeMs)
  home.faults = plan.homeFaults
  const faults = new HostFaults(plan, hosts, home, timeline)
  const oracle = new Oracle([], true)
  const judge = new HostJudge(oracle, faults, () => timeline.now)
  const clients = new HostClients(seed, hosts, oracle, judge, faults)
  for (const operation of plan.operations) timeline.schedule(operation.at, () => clients.perform(operation))
  try {
    for (let second = 0; second < plan.seconds; second++) {
      await timeline.pass(1_000)
      for (const { world } of hosts) oracle.noteWall(world.wall())
    }
    isOver = true
    await endHosts({ hosts, home, timeline, oracle, judge, clients, faults })
  } catch (error) {
    judge.fail('an invariant is broken', describeThrown(error))
  }
  return {
    seed,
    violations: judge.violations,
    digest: [home.stored.revision, ...hosts.map(({ world }) => world.transcript.digest)].join(' '),
    virtualMs: timeline.now,
    events: timeline.happened,
    faults: faults.counts,
    outcomes: clients.outcomes,
    lines: trace ? mergedTranscript(hosts) : [],
  }
}

function worldOf(
  { seed, nodes, reapAfterMs, rare }: HostsPlan,
  at: number,
  timeline: WaitingTimeline,
  trace: boolean,
  isOver: () => boolean,
): World {
  const random: Random = seededRandom(seed, 200 + at)
  const rarely = (_branch: RareBranch) => !isOver() && random() < rare
  return new World({
    // Each host needs different node incarnations and a different ring seed.
    seed: seed * 8 + at,
    ...{ nodes, partitions, memoryBytes, reapAfterMs, timeline },
    antiEntropyEveryMs: 1_000,
    transcript: trace ? 'lines' : 'digest',
    ...(rare > 0 && { rarely }),
  })
}

/** Merges the transcripts in time order, and prefixes each line with its host. */
function mergedTranscript(hosts: readonly SimHost[]): string[] {
  const all = hosts.flatMap(({ name, world }) =>
    world.transcript.lines.map((line) => ({ at: Number.parseFloat(line), text: `${name} ${line}` })),
  )
  return all.sort((a, b) => a.at - b.at).map(({ text }) => text)
}
