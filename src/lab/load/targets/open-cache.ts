// The target `cache:`, which is `cluster.cache` on a shared cluster in a temporary directory. Every client
// opens that directory, as the processes of an application do.
//
// Invariant: closing the target stops its holder process, and removes the directory.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { wrap } from 'comlink'
import { limits } from '../../../base/limits.js'
import { attempt } from '../../../base/system/attempt.js'
import type { AnyCluster, ClusterOptions } from '../../../client/api/api.js'
import { memoryDefault, nodesDefault } from '../../../client/arguments/default-sizes.js'
import type { Cache } from '../../../client/cache/api/api.js'
import { holderPid } from '../../../processes/holder-folder.js'
import { Cluster } from '../../../processes/open.js'
import { endUnusedHolder } from '../../../processes/reach-holder.js'
import { processesDirectory } from '../../../storage/data-directory.js'
import { startChild } from '../child-process.js'
import { processMicros } from '../cpu-time.js'
import { optionError } from '../option-error.js'
import { processEndpoint } from '../process-endpoint.js'
import { CacheConnection } from './cache-connection.js'
import type { HolderControl } from './cache-holder.js'
import type { CacheAddress, Connection, Target } from './connection.js'
import { optionsInUrl } from './target-url.js'

const MiB = 2 ** 20
const budgetDefault = 64 * MiB
/** The largest value of a workload must fit together with the header of its entry. */
const valueBytesMax = 2 * limits.valueBytesMaxDefault

/** The units are binary, like those of Redis's `maxmemory`. */
function budgetOf(given: string | number): number {
  const [, digits, unit = 'b'] = /^(\d+)(?:([kmg])i?b)?$/.exec(String(given).toLowerCase()) ?? []
  const bytes = Number(digits) * 1024 ** 'bkmg'.indexOf(unit)
  if (bytes >= limits.bucketMemoryMin) return bytes
  throw optionError(
    'target',
    `the cache's memory must be at least 1mb, in bytes, kb, mb or gb, got ${JSON.stringify(given)}`,
  )
}

function parseCacheUrl(url: string): { budget: number; options: ClusterOptions } {
  const { memory = budgetDefault, ...rest } = optionsInUrl(url, 'cache:?memory=64mb')
  const unknown = Object.keys(rest).find((name) => name !== 'nodes' && name !== 'threads')
  if (unknown !== undefined) {
    const reason = `the target cache: takes memory, nodes and threads, but not ${JSON.stringify(unknown)}: see --processes, and the workload's origin and ttl`
    throw optionError('target', reason)
  }
  const budget = budgetOf(memory)
  const { threads, nodes = nodesDefault(undefined, threads) }: ClusterOptions = rest
  // A budget may take only three quarters of the nodes' memory.
  const needed = Math.ceil((4 * budget) / 3 / nodes / MiB) * MiB
  return {
    budget,
    options: { ...rest, valueBytesMax, memory: Math.max(needed, memoryDefault(nodes, valueBytesMax)) },
  }
}

/** As in Redis, an entry expires only if the workload gives it a time to live, and without jitter. */
async function attach({ dir, options, budget }: CacheAddress): Promise<[AnyCluster, Cache<Buffer>]> {
  const cluster = await Cluster.open({ ...options, dir, shared: { lingerMs: 0 } })
  try {
    const lifetimes = { ttl: Number.POSITIVE_INFINITY, jitter: 0, timeout: 3_600_000 }
    return [cluster, cluster.cache<Buffer>('load', { memory: budget, codec: 'bytes', ...lifetimes })]
  } catch (error) {
    await cluster.close()
    throw error
  }
}

export async function connectToCache(address: CacheAddress): Promise<Connection> {
  return new CacheConnection(...(await attach(address)))
}

/** Starts a holder process that executes events (cache-holder.ts). Its calls fail once it has exited. */
function startHolder(): { control: HolderControl; stop(): Promise<void> } {
  const program = new URL('./cache-holder.js', import.meta.url)
  const { child, died, stop } = startChild(program, 'the holder process of the target cache:')
  const remote = wrap<HolderControl>(processEndpoint(child, 'control'))
  const call = <T>(response: Promise<T>): Promise<T> => Promise.race([response, died])
  const control: HolderControl = {
    open: (options) => call(remote.open(options)),
    observe: () => call(remote.observe()),
    checkEvents: (events) => call(remote.checkEvents(events)),
    act: (action) => call(remote.act(action)),
    nodes: () => call(remote.nodes()),
    isChanging: () => call(remote.isChanging()),
  }
  return { control, stop }
}

/** Without events, the cluster starts its own holder process, as it does in an application. */
export async function openCache(url: string, hasEvents: boolean): Promise<Target> {
  const settings = parseCacheUrl(url)
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-load-'))
  const address: CacheAddress = { type: 'cache', dir, ...settings }
  const remove = (): void => attempt(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }))
  process.once('exit', remove)
  const own = hasEvents ? startHolder() : undefined
  const discard = async (): Promise<void> => {
    await own?.stop()
    // A holder that does not respond now exits by itself, because it has no clients left.
    await endUnusedHolder(dir).catch(() => {})
    process.off('exit', remove)
    remove()
  }
  const open = async () => {
    await own?.control.open({ ...settings.options, dir })
    return attach(address)
  }
  const [cluster, cache] = await open().catch(async (error: unknown) => {
    await discard()
    throw error
  })
  const holder = holderPid(processesDirectory(dir))
  return {
    name: url,
    description: `cluster.cache with a budget of ${Number((settings.budget / MiB).toFixed(1))} MiB, on a temporary shared cluster of ${cluster.options.nodes} nodes`,
    address,
    cluster: undefined,
    isTemporary: true,
    prefix: '',
    connect: () => connectToCache(address),
    observe: async () => ({
      // A node that restarts resets its share of the cache's statistics.
      ...((await own?.control.observe()) ?? { evictions: cache.stats().evictions ?? 0, wasDegraded: false }),
      cpuMicros: processMicros(holder),
    }),
    checkEvents: async (events) => own?.control.checkEvents(events),
    act: async (action) => own?.control.act(action),
    nodes: async () => own?.control.nodes() ?? cluster.status().nodes,
    isChanging: async () => own?.control.isChanging() ?? false,
    close: () => cluster.close().finally(discard),
  }
}
