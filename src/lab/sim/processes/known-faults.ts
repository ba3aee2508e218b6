// The faults of the product that the simulation has found, and that are not fixed yet. A seed that fails
// because of the product never changes a check or a guarantee. It gets an entry here instead, which excuses
// only the violations that have the fault's signature.
//
// Invariant: the pinned seed of every entry still shows its fault, so the fix must remove the entry.

import type { Call, Disturbance, History } from './history.js'
import type { Plan } from './plan.js'

/** What a check has reported, and the run in which it did so. */
export interface Evidence {
  /** The calls that the check has named, in its order. */
  readonly calls: readonly Call[]
  /** The violation's text, as the search prints it. */
  readonly text: string
  readonly history: History
  readonly plan: Plan
}

export interface KnownFault {
  /** A sentence that says what the product does wrong. */
  readonly name: string
  readonly seed: number
  /** The checks that the fault breaks. */
  readonly checks: readonly string[]
  /** Whether a violation of one of these checks has the fault's signature. */
  matches(evidence: Evidence): boolean
}

const waitChecks = ['a call exceeds its bound', 'a call waits for nodes that hang']

/** The faults of one kind that overlap with a call. */
function faultsBeside(call: Call, history: History, kind: Disturbance['kind']): Disturbance[] {
  return history.disturbances.filter(
    (each) => each.kind === kind && each.from < call.endedAt && call.startedAt < each.until,
  )
}

function isSocketChange({ client, extraMs }: Call): boolean {
  return client.usesSocket && extraMs !== undefined
}

export const knownFaults: readonly KnownFault[] = [
  {
    name: 'A socket client keeps the values of failed changes that it has sent to a hung holder.',
    seed: 1_000_201,
    checks: ['a queue holds the values of calls that have ended'],
    matches: ({ text }) => text.endsWith('RelayedCalls.sent'),
  },
  {
    name: 'The updates and transactions that queue up for one key are not shed.',
    seed: 2_000_031,
    checks: ['a growing queue is not shed'],
    matches: ({ calls: [call] }) => call?.name === 'slowUpdate' || call?.name === 'transaction',
  },
  {
    name: 'Updates that write nothing prolong the default timeout of calls for other keys.',
    seed: 111_677,
    checks: waitChecks,
    matches: ({ calls: [call], history }) =>
      history.calls.some(
        ({ name, outcome, client, space, key, endedAt }) =>
          name === 'readByUpdate' &&
          outcome === 'ok' &&
          client === call?.client &&
          space === call.space &&
          key !== call.key &&
          call.startedAt < endedAt &&
          endedAt < call.endedAt,
      ),
  },
  {
    name: "A holder that resumes restarts the timeout of a socket client's change, although its nodes hang.",
    seed: 471_125,
    checks: waitChecks,
    matches: ({ calls: [call], history }) =>
      call !== undefined &&
      isSocketChange(call) &&
      faultsBeside(call, history, 'pause-holder').some(({ until }) => until < call.endedAt) &&
      history.during(call.startedAt, call.endedAt).some(({ kind }) => kind.startsWith('pause-node')),
  },
  {
    name: "Beside hung nodes, a busy socket client's change of a kept cache gets a second timeout.",
    seed: 431_078,
    checks: ['a call waits for nodes that hang'],
    matches: ({ calls: [call], history }) =>
      call !== undefined &&
      isSocketChange(call) &&
      call.space === 'kept-cache' &&
      faultsBeside(call, history, 'pause-nodes').length > 0 &&
      faultsBeside(call, history, 'busy-client').some(({ client }) => client === call.client),
  },
]

/** The list describes this build, so it excuses nothing if another `build` is tested. */
export function knownFaultsOf(build: string | undefined): readonly KnownFault[] {
  return build === undefined ? knownFaults : []
}
