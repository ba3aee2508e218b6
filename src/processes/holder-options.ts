// Chooses the cluster-wide options of the next holder from those that the attached processes have passed
// (client-marks.ts), so that it does not matter which of them starts it.
//
// Invariant: a bucket default reaches the next holder only while a living process passes it, or would get the
// same value on its own.

import type { Cluster, ClusterOptions } from '../client/api/api.js'
import { nodesMin } from '../client/arguments/default-sizes.js'
import { checkClusterOptions, defaultNames } from '../client/arguments/options.js'

/** The options for which the holder's values apply. The rest belong to one process, or to the directory. */
const commonNames = [
  'threads',
  'memory',
  'valueBytesMax',
  'reapAfterMs',
  'cleanupMs',
  'gossipEveryMs',
  ...defaultNames,
  'home',
] as const

type CommonName = (typeof commonNames)[number]
export type CommonOptions = Pick<ClusterOptions, CommonName>
type RunningOptions = Cluster['options']

/** The options of one process. They are unknown if it runs an earlier release, or if the disk was full. */
export type PassedOptions = CommonOptions | 'unknown'

/** Why a holder is replaced: an operator stopped it, it died, or it invited another deployment. */
export type HolderExit = 'stop' | 'crash' | 'handover'

export function commonOf(
  options: ClusterOptions | RunningOptions,
  isWanted: (name: CommonName) => boolean = () => true,
): CommonOptions {
  const names = commonNames.filter((name) => options[name] !== undefined && isWanted(name))
  return Object.fromEntries(names.map((name) => [name, options[name]]))
}

/** Fills in the defaults. Returns undefined if the options contradict each other or the number of nodes. */
function resolve(options: CommonOptions, nodes: number | undefined): CommonOptions | undefined {
  try {
    const settings = checkClusterOptions({ ...options, dir: '.', ...(nodes !== undefined && { nodes }) })
    return commonOf({ ...settings, ...settings.defaults, home: options.home } as ClusterOptions)
  } catch {
    return undefined
  }
}

/** Earlier sets take precedence. A set is left out if it does not fit, such as a large w after a small n. */
export function combineOptions(sets: readonly PassedOptions[], nodes: number | undefined): CommonOptions {
  let combined: CommonOptions = {}
  for (const set of sets) {
    // Validation is slow, and a thread may have many handles with the same options.
    if (set === 'unknown' || Object.keys(set).every((name) => name in combined)) continue
    const extended = { ...set, ...combined }
    if (resolve(extended, nodes) !== undefined) combined = extended
  }
  return combined
}

/**
 * Returns the options of the holder that follows the running one. Only a stop asks for new options. Otherwise
 * a value also stays for a process that has it as a default, so another program cannot change its buckets.
 */
export function nextOptions(
  running: RunningOptions,
  processes: readonly PassedOptions[],
  exit: HolderExit,
): CommonOptions {
  const { nodes } = running
  const known = processes.filter((passed) => passed !== 'unknown')
  const wanted = exit === 'stop' ? known : known.map((passed) => resolve(passed, nodes) ?? passed)
  const hasUnknown = known.length < processes.length
  const stays = (name: CommonName) => {
    if (wanted.some((options) => options[name] === running[name])) return true
    // The next holder can adopt the memory only if it has the same size.
    if (name === 'memory' && exit === 'handover') return true
    const isReplaced = known.some((passed) => passed[name] !== undefined)
    if (exit === 'stop') return hasUnknown && !isReplaced
    // A directory whose buckets have a home does not open without one.
    return hasUnknown || (name === 'home' && !isReplaced)
  }
  const passed = combineOptions(known, nodes)
  const next = { ...passed, ...commonOf(running, stays) }
  return resolve(next, nodes) === undefined ? passed : next
}

const durabilities: readonly unknown[] = ['memory', 'os', 'disk']

/**
 * Whether a handover would change the options under an application that may merely be restarting. A change
 * to a higher durability does not count, because writes are at risk until it happens.
 */
export function wouldChangeOptions(running: RunningOptions, processes: readonly PassedOptions[]): boolean {
  const next = resolve(nextOptions(running, processes, 'handover'), running.nodes) ?? {}
  if (durabilities.indexOf(next.durability) > durabilities.indexOf(running.durability)) return false
  return commonNames.some((name) => next[name] !== running[name])
}

/** Lists the options that a process passed in vain, and the bucket defaults that are not its own. */
export function differences(given: ClusterOptions, running: RunningOptions): string[] {
  const passed = commonOf(given)
  const isBucketDefault = (name: string) => defaultNames.some((each) => each === name)
  const own = { ...commonOf(resolve(passed, running.nodes) ?? {}, isBucketDefault), ...passed }
  // Programs pass `threads: 3` to size a new directory, so a holder with one thread per node also suits them.
  if (running.threads === undefined && (own.threads ?? 0) >= nodesMin) delete own.threads
  return commonNames
    .filter((name) => own[name] !== undefined && own[name] !== running[name])
    .map((name) => `${name} is ${running[name] ?? 'unset'}, not ${own[name]}`)
}
