// Logs the keys whose calls wait long for each other. A key's queue refuses no call on arrival, so an
// overloaded key would otherwise show only as latency.
//
// Invariant: a key is logged once, and a bucket's keys cannot flood the log.

import { bucketOf } from '../../base/internal-key.js'
import type { Key, Millis } from '../../base/units.js'
import { userKey } from '../arguments/keys.js'

/** A call that is still waiting for its key after this long is reported. */
export const longWaitMs: Millis = 5_000
const keysPerBucketMax = 10
const shownCharactersMax = 60

export class LongWaits {
  private readonly logged = new Map<string, Set<string>>()

  constructor(private readonly log: (level: 'warn', text: string) => void) {}

  report(key: Key): void {
    const bucket = bucketOf(key)
    const name = userKey(key).toString()
    const names = this.logged.getOrInsertComputed(bucket, () => new Set<string>())
    if (names.has(name) || names.size >= keysPerBucketMax) return
    names.add(name)
    this.log(
      'warn',
      `a call has waited ${longWaitMs / 1_000} seconds for earlier calls on key ${JSON.stringify(name.slice(0, shownCharactersMax))} in bucket ${bucket}. Move slow work out of the functions of updates and transactions, spread the calls over more keys, or pass a timeout to limit the wait`,
    )
  }
}
