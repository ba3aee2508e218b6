// The steps of a planned handover that need no pause. The process that runs the nodes keeps serving while a
// standby (standby.ts) loads, and while the nodes flush.
//
// Invariant: both steps have a time limit and may fail, because the shutdown is correct without them.

import type { Millis } from '../base/units.js'
import { finishCalls } from '../client/requests/finish-calls.js'
import type { LocalCluster } from '../owner/cluster/cluster.js'
import { now } from '../runtime/threads/clock.js'
import { pollUntil } from '../runtime/threads/poll-until.js'
import { within } from '../runtime/threads/within.js'
import type { HolderListener } from './holder-listener.js'
import { isSpawning } from './reach-holder.js'

const standbyMsMax: Millis = 10_000
/** The wait ends at the first check that finds no standby, as when all processes are blocked. */
const checkEveryMs: Millis = 1_000
const quietMs: Millis = 300
const flushMsMax: Millis = 5_000

/** Resolves when a standby has asked for the directory, or when none is to be expected. */
export async function awaitStandby(listener: HolderListener): Promise<void> {
  if (!listener.inviteAll()) return
  const isOver = () => listener.hasSuccessor() || !listener.isUsed
  for (const until = now() + standbyMsMax; now() < until;)
    if ((await pollUntil(isOver, checkEveryMs)) || !isSpawning(listener.folder)) return
}

/** Resolves once no attached process is writing, so that a longer wait for the standby would help nobody. */
export async function awaitQuiet(cluster: LocalCluster, listener: HolderListener): Promise<void> {
  // This omits the writes of a server's Redis clients, which lose their connections either way.
  const watch = cluster.watchAttachedWrites()
  const writes = {
    get acknowledged(): number {
      return watch.progress
    },
  }
  await finishCalls(writes, () => listener.hasSuccessor() || !listener.isUsed, quietMs)
  // The standby finishes loading while the nodes shut down, and reads continue as after a crash.
  if (listener.isUsed && isSpawning(listener.folder)) listener.expectSuccessor()
}

/** Closes the cluster, and then the connections of the processes that wait for the directory. */
export async function releaseDirectory(cluster: LocalCluster, listener: HolderListener): Promise<void> {
  // The shutdown would write the same rows, but while all writes wait.
  if (listener.isUsed && listener.hasSuccessor())
    await within(cluster.admin.flush(), { ms: flushMsMax }).catch(() => {})
  listener.refuse()
  await cluster.close().finally(() => listener.close())
}
