// Opens a cluster that several processes share: checks the options, attaches to the holder, and compares its options with those given.

import { resolve } from 'node:path'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { Millis } from '../base/units.js'
import type { ClusterOptions } from '../client/api.js'
import { describe } from '../client/keys.js'
import type { Shape } from '../client/option-checks.js'
import { checkOptions, integer, invalidOption, oneOf } from '../client/option-checks.js'
import { absoluteModule, defaultNames } from '../client/options.js'
import type { SharedClusterOptions } from './api.js'
import { checkOpening, openHolderFolder } from './holder-folder.js'
import { SharedCluster } from './shared-cluster.js'

/** Longer than a deploy that ends all workers and then begins new ones. */
const lingerMsDefault: Millis = 60_000

/** Options that belong to the cluster, and count as the holder has them. The directory fixes the others. */
const commonNames = [
  'memory',
  'valueBytesMax',
  'reapAfterMs',
  'gossipEveryMs',
  ...defaultNames,
  'home',
] as const

export function isShared(options: ClusterOptions | undefined): options is SharedClusterOptions {
  const shared = (options as Partial<SharedClusterOptions> | undefined)?.shared
  return shared !== undefined && shared !== false
}

export async function openShared(options: SharedClusterOptions): Promise<SharedCluster> {
  const sharing = sharingOf(options.shared)
  if (options.dir === undefined) {
    const reason = 'processes share a cluster by its data directory: set the option dir'
    throw new RingspunError('option-invalid', reason, { option: 'dir' })
  }
  const home = moduleOfHome(options)
  const settings = checkOpening(options)
  // The holder has another working directory.
  const given = { ...options, dir: resolve(options.dir), ...(home !== undefined && { home }) }
  const folder = openHolderFolder(given.dir)
  const cluster = await new SharedCluster({ given, settings, folder, ...sharing }).begin()
  const differing = differences(given, cluster.options)
  if (differing.length > 0) {
    const text = `the nodes of ${given.dir} run already, and keep their options until their process ends: ${differing.join(', ')}`
    settings.log('warn', text)
  }
  return cluster
}

/** The process with the nodes loads it: connections cannot pass between processes. */
function moduleOfHome({ home }: ClusterOptions): string | undefined {
  if (typeof home === 'string') return absoluteModule(home)
  if (home === undefined) return undefined
  const reason = `processes that share a cluster take its home from a module: set home to the path of one that exports it, got ${describe(home)}`
  throw new RingspunError('option-invalid', reason, { option: 'home' })
}

interface Sharing {
  readonly lingerMs: Millis
  readonly memory: 'socket' | undefined
  readonly http: number | undefined
}

const sharingShape: Shape<Sharing> = {
  lingerMs: integer(0, limits.lingerMsMax),
  memory: oneOf('socket'),
  http: integer(0, 65_535),
}

function sharingOf(shared: SharedClusterOptions['shared']): Sharing {
  const given = shared === true ? {} : shared
  if (typeof given !== 'object' || given === null)
    throw invalidOption('shared', 'true, false or { lingerMs, memory, http }', given)
  checkOptions(given, sharingShape, 'shared')
  const { lingerMs = lingerMsDefault, memory, http } = given
  return { lingerMs, memory, http }
}

function differences(given: ClusterOptions, inForce: SharedCluster['options']): string[] {
  return commonNames.flatMap((name) =>
    given[name] === undefined || given[name] === inForce[name]
      ? []
      : `${name} is ${inForce[name]}, not ${given[name]}`,
  )
}
