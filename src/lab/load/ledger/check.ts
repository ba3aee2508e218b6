// Reads one client's share of the keys back after a run, and collects the keys with anomalies.
//
// A restarting node or an undelivered hint may hide a write temporarily. A fault therefore counts as
// persistent only if it is still there after the target's settling time.

import { sleep } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import { now, threadClock } from '../../../runtime/threads/clock.js'
import type { Connection, Found } from '../targets/connection.js'
import type { Operation, Workload } from '../workload.js'
import type { Disappearance } from './evictions.js'
import { type Anomaly, type Ledger, type LedgerCounts, Ticket } from './ledger.js'
import type { SampledWrite } from './write-sample.js'

/**
 * 'unreadable' means that the read failed. 'uncontained' means that the value of a workload that merges does
 * not contain an acknowledged write.
 */
export type Fault =
  | { readonly key: string; readonly kind: Anomaly }
  | { readonly key: string; readonly kind: 'unreadable' | 'uncontained' | 'missing'; readonly reason: string }

/** The result of one client's verification. It can be sent between threads. */
export interface Findings {
  readonly counts: LedgerCounts
  /** The number of keys that were read back. */
  readonly keys: number
  readonly crowded: number
  /** The anomalies of all reads, during and after the run. */
  readonly seen: readonly Fault[]
  /** The faults that remained at the end. */
  readonly persistent: readonly Fault[]
  readonly disappearances: readonly Disappearance[]
}

interface ReadBack {
  readonly connection: Connection
  readonly ledger: Ledger
  readonly workload: Pick<Workload, 'contains'>
  readonly sample: readonly SampledWrite[]
  /** Whether the target has evicted values, in which case it is pointless to wait for a missing key. */
  readonly hasEvicted: boolean
  /** Whether the run has given up on the target, in which case it does not wait for it again. */
  readonly isTargetGone: boolean
}

const readsInFlight = 64
const pauseMs: Millis = 250
/** After this many failed reads in a row, the target counts as unreachable for the rest of a pass. */
const failuresInRowMax = 4 * readsInFlight

export async function readBack(parts: ReadBack): Promise<Findings> {
  const { ledger } = parts
  let crowded = 0
  const keys = ledger.ownKeys.filter((key) => {
    const history = ledger.historyOf(key)
    if (history?.isCrowded) crowded++
    return history?.isWritten && !history.isCrowded
  })
  const faults = await findPersistent(parts, keys, judgeOf(ledger))
  const seen: Fault[] = ledger.ownKeys.flatMap(
    (key) => ledger.historyOf(key)?.anomalies.map((kind) => ({ key, kind })) ?? [],
  )
  if (ledger.corruptKey !== undefined) seen.push({ key: ledger.corruptKey, kind: 'corrupt' })
  const unreadable = faults.filter(({ kind }) => kind === 'unreadable').length
  const persistent = [...faults, ...(await findUncontained(parts))]
  return {
    counts: ledger.counts,
    keys: keys.length - unreadable,
    crowded,
    seen,
    persistent,
    disappearances: ledger.disappearances.all,
  }
}

/** Reads the client's keys once, so that no earlier eviction can excuse the loss of those that are found. */
export async function confirmKeys(connection: Connection, ledger: Ledger): Promise<void> {
  await findOnce(readOf(connection), ledger.ownKeys, judgeOf(ledger))
}

function readOf(connection: Connection): Read {
  return (key) => new Promise((resolve, reject) => connection.get(key, { resolve, reject }))
}

function judgeOf(ledger: Ledger): Judge {
  return async (key, read) => {
    const ticket = new Ticket()
    ledger.startRead(ticket, key, now())
    const { values } = await read(key).catch((error: unknown) => {
      ledger.cancelRead(ticket)
      throw error
    })
    const kind = ledger.endRead(ticket, key, values, now())
    return kind && { key, kind }
  }
}

/** Each sampled write must be contained in its key's value, unless a later delete may have removed it. */
function findUncontained(parts: ReadBack): Promise<readonly Fault[]> {
  const { ledger, workload, sample } = parts
  const writes = new Map<string, Operation[]>()
  for (const { key, operation, began } of sample) {
    const history = ledger.historyOf(key)
    if (history === undefined || history.isCrowded || began <= history.removedAt) continue
    const known = writes.get(key)
    if (known === undefined) writes.set(key, [operation])
    else known.push(operation)
  }
  return findPersistent(parts, [...writes.keys()], async (key, read) => {
    const { values } = await read(key)
    const missing = writes.get(key)?.filter((write) => workload.contains?.(values, write) === false)
    if (!missing?.length) return undefined
    // A key that was evicted and written again has lost its earlier contents.
    if (values.length === 0 || ledger.historyOf(key)?.anomalies.includes('missing'))
      return { key, kind: 'missing' }
    return { key, kind: 'uncontained', reason: `is missing ${missing.length} acknowledged writes` }
  })
}

type Read = (key: string) => Promise<Found>
type Judge = (key: string, read: Read) => Promise<Fault | undefined>

async function findPersistent(parts: ReadBack, keys: readonly string[], judge: Judge): Promise<Fault[]> {
  const { connection } = parts
  const get = readOf(connection)
  const getFromAll: Read = (key) => connection.getFromAll?.(key) ?? get(key)
  let faults = await findOnce(get, keys, judge)
  for (const until = now() + connection.guarantees.settleMs; now() < until;) {
    const suspects = faults.filter((fault) => maySettle(parts, fault)).map(({ key }) => key)
    if (suspects.length === 0) break
    await sleep(threadClock, pauseMs)
    const certain = faults.filter((fault) => !maySettle(parts, fault))
    faults = [...certain, ...(await findOnce(getFromAll, suspects, judge))]
  }
  return faults
}

function maySettle({ connection, hasEvicted, isTargetGone }: ReadBack, { kind }: Fault): boolean {
  const { guarantees } = connection
  if (kind === 'unreadable') return !isTargetGone
  if (kind === 'corrupt' || kind === 'absent' || guarantees.consistency === 'linearizable') return false
  if (kind === 'uncontained') return guarantees.keepsSiblings
  return kind !== 'missing' || !hasEvicted
}

async function findOnce(read: Read, keys: readonly string[], judge: Judge): Promise<Fault[]> {
  const faults: Fault[] = []
  let next = 0
  let failuresInRow = 0
  let reason = ''
  const readSome = async () => {
    while (next < keys.length && failuresInRow < failuresInRowMax) {
      const key = keys[next++] as string
      try {
        const fault = await judge(key, read)
        if (fault !== undefined) faults.push(fault)
        failuresInRow = 0
      } catch (error) {
        failuresInRow++
        reason = `cannot be read: ${(error as Error).message}`
        faults.push({ key, kind: 'unreadable', reason })
      }
    }
  }
  await Promise.all(Array.from({ length: readsInFlight }, readSome))
  for (const key of keys.slice(next)) faults.push({ key, kind: 'unreadable', reason })
  return faults
}
