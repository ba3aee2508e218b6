// Verifies the writes after a run. It merges the ledgers of all clients, has each client read back a share of
// the keys, and classifies the faults that they find.

import type { Millis } from '../../../base/units.js'
import type { ClientControl } from '../client.js'
import type { Check } from '../report.js'
import { isCheckable, type LedgerReport, mergedReport } from './ledger.js'

interface Circumstances {
  /** The number of values that the target evicted during the run. */
  readonly evictions: number
  /** How far the wall clock was adjusted during the run. */
  readonly wallShiftMs: Millis
}

const wallShiftMsMax: Millis = 3
const examplesMax = 10

export async function checkLedgers(
  clients: readonly ClientControl[],
  { evictions, wallShiftMs }: Circumstances,
): Promise<Check> {
  const all = mergedReport(await Promise.all(clients.map((client) => client.ledger())))
  const shares = clients.map((): LedgerReport => ({ ...all, keys: new Map() }))
  let at = 0
  for (const [key, record] of all.keys) shares[at++ % shares.length]?.keys.set(key, record)
  const settles = evictions === 0
  const found = await Promise.all(
    clients.map((client, index) => client.check(shares[index] as LedgerReport, settles)),
  )
  const findings = found.flat()
  const faults = findings.filter(({ kind }) => kind !== 'overwritten')
  const isProven = (kind: string) =>
    kind === 'unreadable' ? false : evictions === 0 && (kind !== 'older' || wallShiftMs <= wallShiftMsMax)
  const unreadable = new Set(faults.filter(({ kind }) => kind === 'unreadable').map(({ key }) => key))
  const read = [...all.keys].filter(([key]) => !unreadable.has(key))
  const crowded = read.filter(([, record]) => !isCheckable(record)).length
  const lost = faults.filter(({ kind }) => isProven(kind))
  return {
    writes: all.writes,
    keys: read.length - crowded,
    crowded,
    lost: lost.length,
    uncertain: faults.length - lost.length,
    unreadable: unreadable.size,
    overwritten: findings.length - faults.length,
    examples: faults.slice(0, examplesMax).map(({ key, reason }) => `${key} ${reason}`),
    evictions,
  }
}
