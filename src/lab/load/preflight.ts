// Compares a workload with its target before anything is written. It refuses a run that cannot do what was
// asked, or that may displace other data without permission.

import { closest } from '../../base/closest.js'
import type { Prepared } from './client.js'
import { kinds } from './measured.js'
import { optionError } from './option-error.js'
import type { RunSettings } from './options.js'
import type { ServerReport } from './report.js'
import { levelError, levelTypeOf } from './service-level.js'
import type { Target } from './targets/connection.js'
import { throwawayKeysMax, throwawayValueBytesMax } from './throwaway-keys.js'

/** Rough allowances for the bookkeeping of a key in Redis, and for the size classes of its allocator. */
const keyOverheadBytes = 100
const allocationFactor = 1.25

export function refuseUnfitRun(
  settings: RunSettings,
  prepared: readonly Prepared[],
  servers: readonly ServerReport[],
  isCache: boolean,
): void {
  const { sla, client, target } = settings
  const declared = [...new Set(prepared.flatMap((each) => each.types ?? []))]
  const rows = declared.length > 0 ? declared : client.templates.map(({ name }) => name)
  refuseUnknownOperations(sla, rows.length > 0 ? rows.map(levelTypeOf) : kinds)
  const types = settings.custom ? [] : declared
  if (isCache && types.includes('scan'))
    throw optionError(
      'workload',
      'the workload has scans, but a cache cannot list its keys: choose another workload',
    )
  for (const { address, deniedCommands } of servers) {
    if (deniedCommands.includes('SCAN') && types.includes('scan'))
      throw optionError('workload', `the workload has scans, but ${address} does not allow SCAN`)
    // Templates may only read.
    if (deniedCommands.includes('DEL') && !client.keep && client.templates.length === 0) {
      const remedy = 'allow DEL, or choose a --prefix that this user may write'
      throw optionError(
        'target',
        `${address} does not allow deleting keys that start with ${target.prefix}, so they would stay behind: ${remedy}`,
      )
    }
  }
  const [risk] = settings.allowEvictions ? [] : evictionRisks(settings, prepared[0] as Prepared, servers)
  if (risk !== undefined)
    throw optionError(
      'target',
      `${risk}: use fewer --keys or a server with more room, or pass --allow-evictions`,
    )
}

function refuseUnknownOperations(sla: RunSettings['sla'], names: readonly string[]): void {
  for (const { kind, text } of sla) {
    if (kind === undefined || names.includes(kind)) continue
    const near = closest(kind, names)
    const known = near === undefined ? `only ${[...new Set(names)].join(' and ')}` : `did you mean ${near}?`
    const reason = `the workload has no ${kind} operations, ${known}`
    throw levelError(text, reason)
  }
}

/** Compared runs that overwrite each other's keys would each accuse the server of losing writes. */
export async function refuseSharedKeys(targets: readonly Target[]): Promise<void> {
  if (new Set(targets.map(({ prefix }) => prefix)).size === targets.length) return
  const users = new Map<string, Target>()
  for (const target of targets) {
    if (target.address?.type !== 'redis') continue
    const { servers = [] } = await target.observe()
    for (const { runId, address } of servers) {
      const keySpace = `${runId ?? address} ${target.address.server.database} ${target.prefix}`
      const other = users.get(keySpace) ?? target
      if (other !== target) {
        const reason = `${other.name} and ${target.name} are the same database, so their runs would overwrite each other's keys: omit --prefix, or run them one at a time`
        throw optionError('prefix', reason)
      }
      users.set(keySpace, target)
    }
  }
}

/** Returns how many of the keys that a server had before the run its policy allows it to evict. */
export function evictableKeys({ evictionPolicy = '', keys = 0, expiringKeys = 0 }: ServerReport): number {
  if (evictionPolicy === 'noeviction') return 0
  return evictionPolicy.startsWith('volatile-') ? expiringKeys : keys
}

export function warningsBeforeRun(
  settings: RunSettings,
  prepared: Prepared,
  servers: readonly ServerReport[],
): string[] {
  const unfound = servers
    .filter(({ deniedCommands }) => deniedCommands.includes('CLUSTER SLOTS'))
    .map(
      ({ address }) =>
        `${address} is a node of a Redis Cluster: allow CLUSTER SLOTS, so that the other primaries can be found`,
    )
  return [...unfound, ...evictionRisks(settings, prepared, servers)]
}

function evictionRisks(
  { client, hasDefaultWarmUp }: RunSettings,
  { entryBytes }: Prepared,
  servers: readonly ServerReport[],
): string[] {
  const newKeys = client.reuse ? 0 : client.keys / servers.length
  const bytesOf = (keys: number, bytes: number) => keys * (bytes * allocationFactor + keyOverheadBytes)
  // The warm-up writes its throwaway keys while the initial keys are stored.
  const warmUpKeys = hasDefaultWarmUp ? Math.min(throwawayKeysMax / servers.length, 2 * newKeys) : 0
  const needed =
    entryBytes === undefined
      ? undefined
      : bytesOf(newKeys, entryBytes) + bytesOf(warmUpKeys, Math.min(entryBytes, throwawayValueBytesMax))
  const size = (bytes: number) => `${(bytes / 2 ** 20).toFixed(1)} MiB`
  return servers.flatMap((server) => {
    const { address, memoryBytes = 0, memoryBytesMax = 0 } = server
    const free = Math.max(0, memoryBytesMax - memoryBytes)
    const others = evictableKeys(server)
    if (memoryBytesMax === 0 || others === 0 || (needed !== undefined && needed <= free)) return []
    const demand = needed === undefined ? 'keeps adding keys' : `needs about ${size(needed)}`
    return `${address} may evict up to ${others.toLocaleString('en-US')} existing keys: it has ${size(free)} free, and the run ${demand}`
  })
}
