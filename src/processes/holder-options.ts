// Chooses the cluster-wide options of the next holder from the running options and those that the attached
// processes have passed (client-marks.ts). It has no state.
//
// Invariants:
// 1. A crash or an upgrade drops no option and lowers none, because the process that depends on an option may
//    merely be restarting.
// 2. `ringspun stop` applies the passed options, but puts writes at risk only if all processes ask for it.
// 3. A process gets no weaker durability than its own, unless the bucket has its own setting.

import { mayBePreviousDefault } from '../base/previous-release.js'
import { attempt } from '../base/system/attempt.js'
import type { ClusterOptions } from '../client/api/api.js'
import { nodesMin } from '../client/arguments/default-sizes.js'
import { checkClusterOptions, defaultNames, effectiveDefaults } from '../client/arguments/options.js'
import type { Given } from '../client/catalog/given-properties.js'
import { strengthOf } from '../client/catalog/leftover-options.js'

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
/** The effective options of a holder, including the defaults. */
export type RunningOptions = CommonOptions & Pick<ClusterOptions, 'nodes'>

/** Only a stop changes these. The next holder can adopt the memory only if it has the same size. */
const fixedNames: readonly CommonName[] = ['n', 'conflicts', 'memory']
/** A lower value of these can lose acknowledged writes. */
const protectedNames: readonly CommonName[] = ['durability', 'dw', 'ttl']

/** The options of one process. They are unknown if the disk was full. */
export type PassedOptions = CommonOptions | 'unknown'

export function commonOf(
  options: ClusterOptions,
  isWanted: (name: CommonName) => boolean = () => true,
): CommonOptions {
  const names = commonNames.filter((name) => options[name] !== undefined && isWanted(name))
  return Object.fromEntries(names.map((name) => [name, options[name]]))
}

/** Fills in the defaults. Returns undefined if the options contradict each other or the number of nodes. */
function resolve(options: CommonOptions, nodes: number | undefined): CommonOptions | undefined {
  const given = { ...options, dir: '.', ...(nodes !== undefined && { nodes }) }
  const settings = attempt(() => checkClusterOptions(given))
  return (
    settings &&
    commonOf({ ...settings, ...effectiveDefaults(settings), home: options.home } as ClusterOptions)
  )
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

/** Whether both sets have the option, and `a` has the lower value. A ttl of 0 is the longest. */
function isLower(name: CommonName, a: CommonOptions, b: CommonOptions): boolean {
  if (a[name] === undefined || b[name] === undefined) return false
  if (name === 'durability' || name === 'ttl') return strengthOf(name, a) < strengthOf(name, b)
  return Number(a[name]) < Number(b[name])
}

/** Omits the dw that follows from durability 'memory', so that a higher durability gets its own default. */
function inherited(running: RunningOptions): CommonOptions {
  return commonOf(running, (name) => name !== 'dw' || running.dw !== 0 || running.durability !== 'memory')
}

/**
 * Returns the options after a crash, a signal or an upgrade. A passed value replaces the running one only if
 * it is not lower, and if no attached process would choose the running one.
 */
export function optionsAfterExit(
  running: RunningOptions,
  processes: readonly PassedOptions[],
): CommonOptions {
  const known = processes.filter((passed) => passed !== 'unknown')
  const wanted = processes.map((passed) => (passed === 'unknown' ? running : resolve(passed, running.nodes)))
  let next = inherited(running)
  if (mayBePreviousDefault(running.conflicts) && wanted.every((options) => options?.conflicts === undefined))
    next = commonOf(next, (name) => name !== 'conflicts')
  for (const name of commonNames) {
    const isKept = fixedNames.includes(name) || wanted.some((options) => options?.[name] === running[name])
    if (isKept && running[name] !== undefined) continue
    const raising = known.find((passed) => passed[name] !== undefined && !isLower(name, passed, running))
    const raised = raising && { ...next, [name]: raising[name] }
    if (raised !== undefined && resolve(raised, running.nodes) !== undefined) next = raised
  }
  return next
}

/** Returns the options after `ringspun stop`. If processes disagree, a running value takes precedence. */
export function optionsAfterStop(
  running: RunningOptions,
  processes: readonly PassedOptions[],
): RunningOptions {
  if (processes.length === 0) return running
  const known = processes.filter((passed) => passed !== 'unknown')
  const hasUnknown = known.length < processes.length
  const isVetoed = (name: CommonName, passed: CommonOptions) =>
    protectedNames.includes(name) &&
    isLower(name, passed, running) &&
    (hasUnknown || known.some((other) => other[name] !== passed[name]))
  const confirmed = commonOf(running, (name) => known.some((passed) => passed[name] === running[name]))
  const accepted = known.map((passed) => commonOf(passed, (name) => !isVetoed(name, passed)))
  const kept = commonOf(inherited(running), (name) => hasUnknown || known.some((passed) => name in passed))
  // If a set does not fit as a whole, each of its options still may.
  const singles = [...accepted, kept].flatMap(Object.entries).map(([name, value]) => ({ [name]: value }))
  const { nodes } = running
  const next = resolve(combineOptions([confirmed, ...accepted, ...singles], nodes), nodes)
  return { ...next, ...(nodes !== undefined && { nodes }) }
}

/** Returns the lines that `ringspun stop` prints about the options. */
export function describeStop(
  running: RunningOptions,
  next: RunningOptions,
  processes: readonly PassedOptions[],
): string[] {
  const changed = commonNames.filter((name) => next[name] !== running[name])
  const unmet = new Set(
    processes.flatMap((passed) => (passed === 'unknown' ? [] : differences(passed, next))),
  )
  return [
    ...changed.map((name) => `changed: ${name} from ${running[name] ?? 'unset'} to ${next[name] ?? 'unset'}`),
    ...[...unmet].map((difference) => `not applied: ${difference}`),
    ...(unmet.size > 0
      ? ['to apply these values, pass the same valid options in every attached process']
      : []),
  ]
}

/**
 * Returns the properties to add to a bucket's `own`, if it would inherit less durability than a process has
 * passed. They are stored, so they name 'disk' even for 'os': a later process may pass 'disk'.
 */
export function missingDurability(
  passed: CommonOptions,
  current: RunningOptions,
  own: Given,
): Given | undefined {
  if (own.durability !== undefined || !isLower('durability', current, passed)) return undefined
  const needsDw = current.dw === 0 && passed.dw !== 0 && own.dw === undefined && own.exact !== true
  return { durability: 'disk', ...(needsDw && { dw: 1 }) }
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
