// The final phase of a multi-host run. All faults are healed. Within a bounded time, the hosts and the home
// must then be equal, and every acknowledged write either present or replaced. Finally, all of them must
// purge their tombstones and expired values.

import type { StoredObject } from '../../../dist/core/versions/object.js'
import { liveSiblings, sameObject } from '../../../dist/core/versions/read.js'
import { foundOf, idOf, type Oracle } from '../../../dist/lab/sim/oracle.js'
import { copiesOf, corrupt, intactCopyOf } from '../../../dist/lab/sim/replicas.js'
import { wallClockStart } from '../../../dist/lab/sim/world.js'
import { readEntry } from '../../../dist/replication/entry.js'
import type { SimulatedHome } from '../home/simulated-home.js'
import { homedKey, type SimHost } from './host.js'
import type { HostClients } from './host-clients.js'
import type { HostFaults } from './host-faults.js'
import type { HostJudge } from './host-judge.js'
import type { WaitingTimeline } from './waiting-timeline.js'

const secondsMax = 180
/** Hosts usually purge their dead objects within this time. */
const forgetSecondsMax = 40
/** How long to verify that no host uploads anything while there are no writes. */
const idleMs = 3_000

interface HostsRun {
  readonly hosts: readonly SimHost[]
  readonly home: SimulatedHome
  readonly timeline: WaitingTimeline
  readonly oracle: Oracle
  readonly judge: HostJudge
  readonly clients: HostClients
  readonly faults: HostFaults
}

export async function endHosts(run: HostsRun): Promise<void> {
  const { home, timeline, oracle, judge, faults } = run
  faults.heal()
  const difference = await waitWhile(run, () => differenceOf(run))
  if (difference !== undefined) return judge.fail('hosts do not become equal', difference)
  const { revision } = home.stored
  await timeline.pass(idleMs)
  const needless = home.stored.entries.filter((entry) => entry.revision > revision)
  if (needless.length > 0) judge.fail('a host carries what the home has', `${needless.length} entries`)
  checkHistory(run)
  // A clock that was ahead has created tombstones that will not be due for purging in time.
  if (faults.clockIsAccurate) await forget(run)
  const later = await waitWhile(run, () => differenceOf(run))
  if (later !== undefined) judge.fail('hosts do not become equal', `at the end: ${later}`)
  for (const key of oracle.keys)
    judge.checkHistory(foundOf(key, intactCopyOf((run.hosts[0] as SimHost).world, key)), undefined)
}

async function forget(run: HostsRun): Promise<void> {
  const check = () => firstDead(run)
  if ((await waitWhile(run, check, forgetSecondsMax)) === undefined) return
  // If a host died before it purged an entry from the home, its weekly comparison finds that entry.
  for (const host of run.hosts) host.restartToCompare()
  const dead = await waitWhile(run, check)
  if (dead !== undefined) run.judge.fail('what is dead is never forgotten', dead)
}

/** Waits until `wrong` reports no problem, then returns undefined. Returns the last problem on a timeout. */
async function waitWhile(
  { timeline, oracle }: HostsRun,
  wrong: () => string | undefined,
  seconds = secondsMax,
): Promise<string | undefined> {
  let found: string | undefined
  for (let second = 0; second < seconds; second++) {
    await timeline.pass(1_000)
    oracle.noteWall(wallClockStart + timeline.now)
    found = wrong()
    if (found === undefined) return undefined
  }
  return found
}

function checkHistory({ hosts, oracle, judge }: HostsRun): void {
  for (const key of oracle.keys) {
    const object = intactCopyOf((hosts[0] as SimHost).world, key)
    judge.checkHistory(foundOf(key, object), object)
  }
}

/** Describes the first way in which the hosts and the home have not converged. */
function differenceOf(run: HostsRun): string | undefined {
  const { hosts, home, oracle, clients } = run
  if (clients.unanswered > 0) return `${clients.unanswered} writes have no response`
  for (const { name, world, status } of hosts) {
    if (!world.whole) return `not all nodes of ${name} are up`
    if (status === undefined) return `${name} is not open`
    const { connected, owedKeys, behindMs } = status
    if (!connected || owedKeys > 0 || behindMs > 0)
      return `${name} has not finished replicating: ${JSON.stringify(status)}`
  }
  const inHome = entriesOf(home)
  for (const key of oracle.keys) {
    const there = liveIn(inHome.get(homedKey(key)))
    for (const { name, world } of hosts) {
      const copies = copiesOf(world, key)
      const [first] = copies
      if (
        copies.includes(corrupt) ||
        !copies.every((copy) => sameObject(copy as StoredObject, first as StoredObject))
      )
        return `the replicas of ${key} differ on ${name}`
      const here = liveIn(first as StoredObject | undefined)
      if (here !== there) return `${name} has ${here} in ${key}, but the home has ${there}`
    }
  }
  return undefined

  function liveIn(object: StoredObject | undefined): string {
    const live = object === undefined ? [] : liveSiblings(object, wallClockStart + run.timeline.now)
    return `[${live.map(({ value }) => idOf(value)).join(' ')}]`
  }
}

function entriesOf({ stored }: SimulatedHome): Map<string, StoredObject> {
  const objects = new Map<string, StoredObject>()
  for (const { bytes } of stored.entries) {
    const entry = readEntry(bytes)
    if (entry !== undefined) objects.set(entry.key, entry.object)
  }
  return objects
}

/** Describes the first key that has only tombstones or expired values left, on a host or in the home. */
function firstDead({ hosts, home, oracle, timeline }: HostsRun): string | undefined {
  const isDead = (object: StoredObject | undefined) =>
    object !== undefined && liveSiblings(object, wallClockStart + timeline.now).length === 0
  for (const [key, object] of entriesOf(home))
    if (isDead(object)) return `${key.replace('\0', '/')} in the home`
  for (const key of oracle.keys)
    for (const host of hosts) if (isDead(intactCopyOf(host.world, key))) return `${key} on ${host.name}`
  return undefined
}
