// Describes how durable a target's writes are, and warns if compared targets ran on unequal terms.
//
// Invariant: a setting that a server does not reveal is reported as unknown, and is never assumed.

import { bytes } from '../../monitor/format-number.js'
import type { LoadReport, Persistence } from './report.js'

export const persistenceTexts: Readonly<Record<Persistence, string>> = {
  none: 'does not log writes to disk',
  background: 'logs writes to disk, but does not wait for an fsync',
  fsync: 'waits for an fsync before it acknowledges a write',
  unknown: 'does not reveal whether it waits for an fsync',
}

export function persistenceOf({ bucket, servers }: Pick<LoadReport, 'bucket' | 'servers'>): Persistence {
  if (bucket?.durability === 'memory') return 'none'
  if (bucket !== undefined) return bucket.durability === 'disk' && bucket.dw > 0 ? 'fsync' : 'background'
  const levels = servers.map(({ appendOnly, appendFsync }): Persistence => {
    if (appendOnly === false) return 'none'
    if (appendOnly === undefined || appendFsync === undefined) return 'unknown'
    return appendFsync === 'always' ? 'fsync' : 'background'
  })
  // The slowest primary sets the tail latency.
  return (['fsync', 'unknown', 'background'] as const).find((level) => levels.includes(level)) ?? 'none'
}

type Difference = (earlier: LoadReport, later: LoadReport) => string | undefined

const durability: Difference = (a, b) => {
  if (a.persistence === undefined || b.persistence === undefined || a.persistence === b.persistence)
    return undefined
  const verb = a.persistence === 'unknown' || b.persistence === 'unknown' ? 'may differ' : 'differ'
  return `the targets ${verb} in durability: this one ${persistenceTexts[b.persistence]}, whereas ${a.target} ${persistenceTexts[a.persistence]}`
}

/** The URL of a new cluster shows its quorums, but the URL of a server does not. */
const quorums: Difference = (a, b) => {
  const [other, own] = [a, b].map(
    ({ bucket }) => bucket && [bucket.n, bucket.r, bucket.w, bucket.dw].join(', '),
  )
  if (!other || !own || other === own || !(a.servers.length || b.servers.length)) return undefined
  return `the targets differ in their quorums: (n, r, w, dw) is (${own}) here, and (${other}) on ${a.target}`
}

/** Memory limits count as equal within this factor. */
const memoryFactorMax = 1.1

/** Unequal memory matters only once a target has evicted. */
const memory: Difference = (a, b) => {
  const cache = a.cache ?? b.cache
  const { servers, target } = a.cache === undefined ? a : b
  if (cache === undefined || servers.length === 0 || ![cache, ...servers].some(({ evictions }) => evictions))
    return undefined
  let free = 0
  for (const { memoryBytesMax, memoryBytes = 0 } of servers) {
    if (memoryBytesMax === undefined) return undefined
    free += memoryBytesMax === 0 ? Number.POSITIVE_INFINITY : Math.max(0, memoryBytesMax - memoryBytes)
  }
  if (Math.max(free / cache.memory, cache.memory / free) <= memoryFactorMax) return undefined
  const room = Number.isFinite(free) ? `${bytes(free)} free` : 'no limit'
  return `the targets differ in memory, which affects their hit ratios: the cache had ${bytes(cache.memory)}, and ${target} had ${room}`
}

/** Gives each report one warning for each way in which its target differs from an earlier one. */
export function withComparisonWarnings(reports: readonly LoadReport[]): LoadReport[] {
  return reports.map((report, at) => {
    const added = [durability, quorums, memory].flatMap((differ) =>
      reports
        .slice(0, at)
        .flatMap((earlier) => differ(earlier, report) ?? [])
        .slice(0, 1),
    )
    return { ...report, warnings: [...new Set([...report.warnings, ...added])] }
  })
}
