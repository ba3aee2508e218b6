// The entry with which the home records that a bucket is exact. It has the bucket's empty key, which no
// application can write. A host that does not have the bucket yet creates it as exact, even if a host with
// other options has uploaded ordinary entries under the same name.

import { encodeEntry, homeKeyOf } from '../../../replication/entry.js'
import { exactName } from '../../../replication/exact-names.js'
import type { ReplicatorParts } from '../../../replication/parts.js'
import { withTimeout } from '../../../replication/timing.js'
import { placeholder } from './entries.js'

const recordKey = (bucket: string) => exactName(`${bucket}\0`)

/** Stores the record, unless the home has it already. */
export async function recordAsExact(
  { home, clock, nextDot }: ReplicatorParts,
  bucket: string,
): Promise<void> {
  const key = recordKey(bucket)
  const bytes = encodeEntry(key, placeholder(nextDot(), false))
  await withTimeout(clock, 'a put', () => home.put(homeKeyOf(key), bytes, 0))
}

export async function isRecordedAsExact(
  { home, clock }: Pick<ReplicatorParts, 'home' | 'clock'>,
  bucket: string,
): Promise<boolean> {
  return (await withTimeout(clock, 'a get', () => home.get(homeKeyOf(recordKey(bucket))))) !== undefined
}
