// The log messages about nodes and buckets, and the optional logging of all decisions.

import { bucketOf } from '../../base/internal-key.js'
import type { Key, NodeId } from '../../base/units.js'
import { type Decisions, describeDecision } from '../../runtime/shared/decisions.js'
import { clearInterval, setInterval, wall } from '../../runtime/threads/clock.js'
import type { MachineEvents } from '../../runtime/threads/machine-options.js'
import { diskSpace } from '../../storage/free-space.js'
import type { ClusterSettings } from '../arguments/options.js'
import { areDecisionsLogged } from '../cluster/standard-error.js'

type LoggedEvents = Pick<
  MachineEvents,
  | 'silent'
  | 'returned'
  | 'storeDamaged'
  | 'storeRepaired'
  | 'dataLost'
  | 'storeKept'
  | 'hintsLost'
  | 'cacheDiskLow'
  | 'cacheDiskUsed'
>

export function loggedEvents(log: ClusterSettings['log'], dir: string | undefined): LoggedEvents {
  return {
    silent: (node, silentMs) =>
      log('warn', `node ${node} is slow: its event loop has been blocked for ${Math.round(silentMs)} ms`),
    returned: (node, silentMs) =>
      log(
        'info',
        `node ${node} is responsive again: its event loop was blocked for ${Math.round(silentMs)} ms`,
      ),
    storeDamaged: (node, reason, path) => {
      const what = path === undefined ? 'is missing' : `is corrupt and was moved to ${path} (${reason})`
      log('error', `the store of node ${node} ${what}; the node builds a new one from all readable copies`)
    },
    storeRepaired: (node) => log('info', `node ${node} has finished repairing its store`),
    dataLost: (partitions, prefixes) => {
      const buckets = listOfNames(prefixes.map((prefix) => bucketOf(prefix as Key) || 'any bucket'))
      const what = `keys may be lost in ${partitions} of the partitions, whose replicas were all corrupt (${buckets})`
      log(
        'error',
        `${what}; reads of missing keys there fail with data-lost until you run ringspun accept-loss`,
      )
    },
    storeKept: (node, reason) =>
      log('error', `the store of node ${node} is corrupt and was left as it is: ${reason}`),
    cacheDiskLow: () =>
      log(
        'warn',
        "the disk of the data directory is nearly full, so caches with keep: 'restart' evict their oldest entries from it, and keep new values only in memory until there is room. Free some space, or give these caches a budget with the disk option",
      ),
    cacheDiskUsed: async () => {
      const space = dir === undefined ? undefined : await diskSpace(dir).catch(() => undefined)
      if (space?.isUncertain !== true) return
      log(
        'warn',
        "the file system of the data directory reports an unusually large block size, so its free space may be overstated, and caches with keep: 'restart' may fill it. Give these caches a budget with the disk option, or install the optional package koffi",
      )
    },
    hintsLost: (node, count) => {
      const what = `node ${node} has lost ${count} hints (refused, dropped or corrupt)`
      log('warn', `${what}; anti-entropy repairs the replicas that miss these writes`)
    },
  }
}

/** The delay before a decision is logged, so that its repetitions have been counted. */
const logDelayMs = 1_000

/** Starts logging decisions, if enabled. Returns a function that stops it and logs the remaining ones. */
export function logDecisions(decisions: Decisions, log: ClusterSettings['log']): () => void {
  if (!areDecisionsLogged()) return () => {}
  let last = 0
  const logUntil = (until: number) => {
    for (const decision of decisions.after(last)) {
      if (decision.at > until) return
      last = decision.number
      log('info', describeDecision(decision))
    }
  }
  const timer = setInterval(() => logUntil(wall() - logDelayMs), logDelayMs / 4)
  timer.unref()
  return () => {
    clearInterval(timer)
    logUntil(Number.POSITIVE_INFINITY)
  }
}

export function fullText(node: NodeId): string {
  return `the disk of node ${node} is full: the node still serves reads, and will accept writes again when there is space`
}

/** The maximum number of buckets named in one log line. */
const namesMax = 20

function listOfNames(names: readonly string[]): string {
  return (names.length > namesMax ? [...names.slice(0, namesMax), '...'] : names).join(', ')
}

/** Returns the warning for `buckets` whose objects have a different mode than the cluster's default. */
export function keptModesText({ defaults }: ClusterSettings, buckets: readonly string[]): string {
  return `conflicts '${defaults.conflicts}' applies to new buckets only; these buckets keep their mode: ${listOfNames(buckets)}`
}
