// Reads all accounts as a range, by key or by balance, in the steps of client/bucket/range-reader.ts. The
// pages are tiny, so that transactions move accounts between them.

import { bucketPrefix } from '../../../dist/base/internal-key.js'
import type { Key, Millis } from '../../../dist/base/units.js'
import { type Bounds, boundsAfter, end, type Page } from '../../../dist/core/indexing/pages.js'
import { fieldOf, keyOfEntry, siblingsEntry } from '../../../dist/core/indexing/terms.js'
import { textsIn } from '../../../dist/core/protocol/key-list.js'
import { isLocked } from '../../../dist/core/versions/lock-version.js'
import { placeField } from '../../../dist/lab/sim/oracle.js'
import { type IsolatedRead, type ReadView, readIsolated } from '../../../dist/transactions/isolated-read.js'
import type { SnapshotObject } from '../../../dist/transactions/snapshot.js'
import { SnapshotRange } from '../../../dist/transactions/snapshot-range.js'
import { bankBucket, type TransactionClient } from './client.js'

export interface AccountRange {
  readonly isByBalance: boolean
  readonly isReverse: boolean
  /** An iteration always has a snapshot. A single call first tries without one. */
  readonly isIteration: boolean
  readonly limit: number
  readonly pauseMs: Millis
}

const timeoutMs: Millis = 30_000
const prefix = bucketPrefix(bankBucket)

export function readAccounts(client: TransactionClient, range: AccountRange): Promise<SnapshotObject[]> {
  return readBank(client, range.isIteration, { read: (view) => readPages(client, range, view) })
}

/** Runs an isolated read as a single call, or as the one step of a loop. */
export async function readBank<R>(
  client: TransactionClient,
  isLoop: boolean,
  read: IsolatedRead<R>,
): Promise<R> {
  const open = () => client.transactions.snapshots.open(bankBucket, timeoutMs)
  if (!isLoop) return readIsolated(client.activity, bankBucket, open, read)
  const snapshot = await open()
  return snapshot.step(bankBucket, read.read).finally(() => snapshot.close())
}

async function readPages(
  client: TransactionClient,
  range: AccountRange,
  { snapshot, mayHaveLocks }: ReadView,
): Promise<SnapshotObject[]> {
  const { keys: exact, resolver } = client.transactions
  const { isByBalance, isReverse, limit } = range
  const fields = isByBalance ? [fieldOf(placeField)] : []
  const fetch = (bounds: Bounds, most: number) => fetchEntries(client, range, bounds, most)
  const readCurrent = (key: Key) => {
    const found = client.peek(key)
    return found && !isLocked(found.object) ? found.object : resolver.read(key, client.now() + timeoutMs)
  }
  let rest: Bounds = { from: '', to: end }
  const inSnapshot =
    snapshot && new SnapshotRange(snapshot, { ...rest, fields, isReverse, prefix: () => prefix, fetch })
  if (isByBalance && mayHaveLocks && snapshot === undefined)
    await resolver.completeCommitted(prefix, client.now() + timeoutMs)
  const rows: SnapshotObject[] = []
  for (;;) {
    const { entries, isCut } = await (inSnapshot?.take(limit) ?? fetch(rest, limit))
    if (entries.length === 0) return rows
    const keys = entries.map((entry) => (prefix + keyOfEntry(entry, fields.length)) as Key)
    const objects = await (snapshot?.readKeys(keys, true) ?? Promise.all(keys.map(readCurrent)))
    for (const [at, key] of keys.entries()) {
      const object = objects[at]
      if (object && siblingsEntry(object.siblings, fields, key, prefix.length) === entries[at])
        rows.push({ key, object })
    }
    if (!isCut) return rows
    rest = boundsAfter(rest, entries.at(-1) as string, isReverse)
    await exact.sleep(range.pauseMs)
  }
}

async function fetchEntries(
  client: TransactionClient,
  { isByBalance, isReverse }: AccountRange,
  { from, to }: Bounds,
  limit: number,
): Promise<Page> {
  const { n, r } = client.quorumsOf()
  const fields = isByBalance ? [placeField] : []
  const message = { type: 'range', prefix, fields, from, to, limit, isReverse, n, r } as const
  // Pages of an even size come from shared memory if possible, so that both ways are covered.
  const page = limit % 2 === 0 ? client.peekRange(message) : undefined
  if (page !== undefined) return page
  const deadline = client.now() + timeoutMs
  const { entries, isCut } = await client.transactions.keys.retry(deadline, () =>
    client.range(message, deadline),
  )
  return { entries: textsIn(entries), isCut }
}
