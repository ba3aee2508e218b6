// Opens a cluster: reads or makes its data directory and its ring, and starts the nodes.

import { randomBytes } from 'node:crypto'
import type { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { createRing, type Ring, ringFromJson, ringToJson } from '../core/ring/ring.js'
import { clearInterval, setInterval } from '../runtime/threads/clock.js'
import type { Experiment } from '../runtime/threads/node-task.js'
import { endReadyThreads, prepareThreads } from '../runtime/threads/ready-threads.js'
import { type DataDirectory, openDataDirectory } from '../storage/data-directory.js'
import { whyWithoutStores } from '../storage/missing-store.js'
import { version } from '../version.js'
import type { ClusterOptions } from './api.js'
import { LocalCluster } from './cluster.js'
import { HostHome } from './home/host-home.js'
import { readHomeSettings } from './home/settings.js'
import { recordOptions } from './last-options.js'
import { foundingHistory, type Kept, readRing } from './operator/membership.js'
import { type ClusterSettings, checkClusterOptions } from './options.js'

const partitionsDefault = 256

/** The stored ring, for the n of this opening: the cluster's default n may have changed. */
function withCopies(ring: Ring, n: number): Ring {
  return ringFromJson({ ...ringToJson(ring), copies: Math.min(n, ring.nodes.length) })
}

/** Where no store can be opened, a cluster that only has memory does without. */
function withStores(settings: ClusterSettings, { path }: DataDirectory): ClusterSettings {
  const missing = settings.defaults.durability === 'memory' ? whyWithoutStores(path) : undefined
  if (missing === undefined) return settings
  settings.log('info', `${path} keeps nothing on disk. ${missing.message}`)
  const diskless = {
    code: 'storage-unavailable',
    reason: `is not possible here: ${missing.message}`,
  } as const
  return { ...settings, diskless }
}

/**
 * `experiment`: for measurements of the paper. `locked` is called when no other process can open the directory any more, before the first
 * piece of shared memory is made.
 */
export async function openCluster(
  options: ClusterOptions = {},
  experiment?: Experiment,
  locked: (dir: string) => Promise<void> = async () => {},
): Promise<LocalCluster> {
  const asked = checkClusterOptions(options)
  const homeSettings = options.home === undefined ? undefined : await readHomeSettings(options.home)
  const wanted = { nodes: options.nodes, partitions: asked.partitions, hash: asked.hash }
  const directory =
    asked.dir === undefined ? undefined : openDataDirectory(asked.dir, wanted, version, asked.nodes)
  try {
    for (const concern of directory?.concerns ?? []) asked.log('warn', concern)
    const identity = directory?.identity
    prepareThreads(identity?.nodes ?? asked.nodes)
    if (directory !== undefined) await locked(directory.path)
    // An existing directory fixes the number of nodes; `openDataDirectory` refuses an explicit `nodes` that differs.
    const checked =
      identity === undefined ? asked : checkClusterOptions({ ...options, nodes: identity.nodes })
    const settings = directory === undefined ? checked : withStores(checked, directory)
    const { n } = settings.defaults
    const nodes = Array.from({ length: settings.nodes }, (_, index) => index + 1)
    const found = readRing(directory)
    const ring =
      (found && withCopies(found.ring, n)) ??
      createRing({
        epoch: 1,
        partitions: identity?.partitions ?? settings.partitions ?? partitionsDefault,
        copies: n,
        nodes,
        hash: identity?.hash ?? settings.hash ?? 'halfsip',
        seed: identity?.seed ?? [randomBytes(4).readUInt32LE(0), randomBytes(4).readUInt32LE(0)],
      })
    const founding = found === undefined ? foundingHistory(nodes) : undefined
    const history = founding ?? (found as Kept).history
    const kept = { ring, history, settled: founding ?? (found as Kept).settled }
    const id = identity?.id ?? randomBytes(8).toString('hex')
    const home = homeSettings && directory && new HostHome(homeSettings, directory, settings.log)
    const cluster = new LocalCluster(settings, directory, kept, id, home, experiment)
    await cluster.start(found === undefined)
    if (directory !== undefined) recordOptions(directory, options)
    if (directory !== undefined)
      watchDirectory(directory, (error) => {
        asked.log('error', `${error.message}: all further requests are refused`)
        cluster.loseDirectory(error)
      })
    return cluster
  } catch (error) {
    directory?.close()
    throw error
  } finally {
    await endReadyThreads()
  }
}

const lookEveryMs: Millis = 500

/**
 * Calls `lost` once, when the directory is gone: deleted, renamed, replaced by another one, or on a disk that was taken away. The watch ends
 * with the directory's `close`.
 */
function watchDirectory(directory: DataDirectory, lost: (error: RingspunError) => void): void {
  let isLooking = false
  const look = async () => {
    if (isLooking) return
    isLooking = true
    const error = await directory.loss()
    isLooking = false
    if (error === undefined && directory.isOpen) return
    clearInterval(timer)
    if (error !== undefined && directory.isOpen) lost(error)
  }
  const timer = setInterval(() => void look(), lookEveryMs)
  timer.unref()
}
