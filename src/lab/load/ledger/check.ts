// Reads the written keys back after a run, and finds acknowledged writes that are missing.
//
// A restarting node or an undelivered hint may hide a write temporarily. A key is therefore reported only if
// the write is still missing after the target's settling time.

import type { Millis } from '../../../base/units.js'
import { now, setTimeout } from '../../../runtime/threads/clock.js'
import type { Connection, Found } from '../targets/connection.js'
import type { Workload } from '../workload.js'
import { faultOf, type KeptWrite, type LedgerReport, markOf } from './ledger.js'

export interface Fault {
  readonly key: string
  /**
   * 'older' means that the key has a value that an acknowledged write had replaced. 'unreadable' means that
   * the read failed, which proves nothing. 'overwritten' means that a concurrent writer replaced a write
   * without reading it.
   */
  readonly kind: FaultKind
  readonly reason: string
}

type FaultKind = 'missing' | 'older' | 'unreadable' | 'overwritten'

const readsInFlight = 64
const pauseMs: Millis = 250

/** Describes what is wrong with a key's versions at time `at`, or returns undefined if they are correct. */
type Judge = (key: string, values: readonly Uint8Array[], at: Millis) => string | undefined

export function findFaults(
  connection: Connection,
  { keys }: LedgerReport,
  isMarked: boolean,
  settles: boolean,
): Promise<readonly Fault[]> {
  return findPersistentFaults(connection, [...keys.keys()], settles, (key, values, at) => {
    const record = keys.get(key)
    if (record === undefined) return undefined
    const marks = values.map((value) => markOf(value, isMarked))
    return faultOf(record, marks, at)
  })
}

/**
 * Checks a workload that merges values: each sampled write must be contained in its key's value, unless a
 * later delete may have removed it.
 */
export function findUncontained(
  connection: Connection,
  workload: Workload,
  kept: readonly KeptWrite[],
  deletes: ReadonlyMap<string, Millis>,
  settles: boolean,
): Promise<readonly Fault[]> {
  const writes = new Map<string, KeptWrite[]>()
  for (const write of kept) {
    if (write.began <= (deletes.get(write.key) ?? Number.NEGATIVE_INFINITY)) continue
    const known = writes.get(write.key)
    if (known === undefined) writes.set(write.key, [write])
    else known.push(write)
  }
  return findPersistentFaults(connection, [...writes.keys()], settles, (key, values) => {
    const missing = writes
      .get(key)
      ?.filter(({ operation }) => workload.contains?.(values, operation) === false)
    return missing?.length ? `is missing ${missing.length} acknowledged writes` : undefined
  })
}

async function findPersistentFaults(
  connection: Connection,
  keys: readonly string[],
  settles: boolean,
  judge: Judge,
): Promise<readonly Fault[]> {
  const until = now() + (settles ? connection.settleMs : 0)
  let suspects = keys
  let read: Read = (key) => connection.get(key)
  for (;;) {
    const faults = await findOnce(read, suspects, judge)
    if (faults.length === 0 || now() >= until) return faults
    suspects = faults.map(({ key }) => key)
    read = (key) => connection.getFromAll?.(key) ?? connection.get(key)
    await new Promise((resolve) => setTimeout(resolve, pauseMs))
  }
}

type Read = (key: string) => Found | Promise<Found>

async function findOnce(read: Read, keys: readonly string[], judge: Judge): Promise<Fault[]> {
  const faults: Fault[] = []
  let next = 0
  const readSome = async () => {
    while (next < keys.length) {
      const key = keys[next++] as string
      try {
        const { values } = await read(key)
        const reason = judge(key, values, now())
        if (reason !== undefined)
          faults.push({ key, kind: values.length === 0 ? 'missing' : 'older', reason })
      } catch (error) {
        faults.push({ key, kind: 'unreadable', reason: `cannot be read: ${(error as Error).message}` })
      }
    }
  }
  await Promise.all(Array.from({ length: readsInFlight }, readSome))
  return faults
}
