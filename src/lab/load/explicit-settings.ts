// Combines the settings that a user gave, in a target's URL or in options, with the defaults of a workload.
//
// Invariant: an explicit setting takes effect, or the run is refused. A cluster's own defaults are not
// explicit, so they never override a workload.

import type { BucketProperties, ClusterOptions } from '../../client/api/api.js'
import { defaultNames } from '../../client/arguments/options.js'
import type { ClientSettings } from './client-settings.js'
import { optionError } from './option-error.js'
import type { TargetInput } from './targets/connection.js'
import { parseClusterUrl } from './targets/in-process.js'

type Properties = Partial<BucketProperties>
type Settings = Pick<ClientSettings, 'bucket' | 'parameters'>

/** An open cluster has none of these properties, and cannot tell which of its options were explicit. */
function optionsOf(target: TargetInput): ClusterOptions {
  if (typeof target !== 'string') return 'bucket' in target ? {} : target
  return target.startsWith('cluster:') ? parseClusterUrl(target) : {}
}

/** Adds the bucket properties that the target names to the run's own settings. */
export function withTargetSettings(target: TargetInput, workload: unknown, given: Settings): Settings {
  const options = optionsOf(target)
  const refuseOther = (name: keyof ClusterOptions, source: string, value: unknown): void => {
    // A URL is the label of its results, so nothing may override it.
    if (typeof target !== 'string' || options[name] === undefined) return
    if (value === undefined || value === options[name]) return
    const reason = `the target has ${name}=${options[name]}, but ${source} has ${name}=${value}: set only one of them`
    throw optionError('target', reason)
  }
  const bucket = { ...given.bucket }
  for (const name of defaultNames) {
    refuseOther(name, 'the bucket option', bucket[name])
    if (options[name] !== undefined) Object.assign(bucket, { [name]: bucket[name] ?? options[name] })
  }
  // These workloads send a time to live with each write, which would override the bucket's.
  if (bucket.ttl === undefined || (workload !== 'session' && workload !== 'cache'))
    return { ...given, bucket }
  const { ttl = bucket.ttl } = given.parameters
  refuseOther('ttl', 'the workload', Number(ttl))
  return { bucket, parameters: { ...given.parameters, ttl } }
}

/** Overrides a workload's bucket properties, and adapts those that depend on an overridden one. */
export function overrideProperties(defaults: Properties | undefined, explicit: Properties): Properties {
  const adapted = { ...defaults }
  const { n, dw } = explicit
  for (const name of ['r', 'w', 'dw'] as const) {
    const quorum = adapted[name]
    // A workload that waits for all replicas does so with any n.
    if (n !== undefined && quorum !== undefined)
      adapted[name] = quorum === adapted.n ? n : Math.min(quorum, n)
  }
  // A durable write quorum has no effect in memory.
  if (dw && adapted.durability === 'memory') delete adapted.durability
  return { ...adapted, ...explicit }
}
