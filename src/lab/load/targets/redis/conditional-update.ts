// The counterpart of `bucket.update` in the Redis protocol: a read, and a write that takes effect only if the
// key is unchanged. Both are repeated if another writer has intervened.
//
// Invariant: a connection has one update in flight per key, so its own updates never compete with each other.

import { retry } from '../../../../base/retry.js'
import { isDatabaseBucket } from '../../../../client/arguments/keys.js'
import { timeoutMsDefault } from '../../../../client/arguments/option-checks.js'
import type { Reply } from '../../../../redis-client/reply-reader.js'
import type { Word } from '../../../../redis-client/request-writer.js'
import type { Router } from '../../../../redis-client/router.js'
import { now, threadClock } from '../../../../runtime/threads/clock.js'
import { workloadError } from '../../workload.js'
import { type Change, failureOf } from '../connection.js'

/** WATCH applies to a whole connection, which many operations share, so Redis compares in a script. */
const setIfUnchanged =
  "if (redis.call('GET', KEYS[1]) or nil) == ARGV[2] then return redis.call('SET', KEYS[1], ARGV[1]) end"

function refusal(code: string, message: string): Error {
  return Object.assign(new Error(message), { code, outcome: 'refused' })
}

const conflict = refusal('condition-failed', 'other writers kept changing the key')
const overdue = refusal('expired', 'the update waited too long for the earlier updates of its key')

export class ConditionalUpdates {
  /** For each key that is being updated, the promise of its last update. */
  private readonly tails = new Map<string, Promise<unknown>>()

  /** `bucket` is undefined unless the server is ringspun. */
  constructor(
    private readonly router: Router,
    private readonly bucket: string | undefined,
  ) {}

  async update(key: string, change: Change): Promise<void> {
    if (this.bucket !== undefined && isDatabaseBucket(this.bucket))
      throw workloadError(
        'it has updates, but ringspun has conditional writes only in database 0: use that database, or the type get-put',
      )
    const calledAt = now()
    const isRetryable = (error: unknown) => failureOf(error).code === 'condition-failed'
    const run = () => {
      const policy = { deadline: now() + timeoutMsDefault, pauseMsMin: 1, pauseMsMax: 4, isRetryable }
      return retry(threadClock, policy, () => this.attempt(key, change))
    }
    // Against a server that is down, the waiting updates would otherwise time out one after another.
    const afterFailure = () => (now() < calledAt + timeoutMsDefault ? run() : Promise.reject(overdue))
    const own = (this.tails.get(key) ?? Promise.resolve()).then(run, afterFailure)
    this.tails.set(key, own)
    await own.finally(() => this.tails.get(key) === own && this.tails.delete(key))
  }

  private async attempt(key: string, change: Change): Promise<void> {
    const { bucket } = this
    const send = (...words: Word[]) =>
      new Promise<Reply>((resolve, reject) => this.router.request(key, words, { resolve, reject }))
    if (bucket === undefined) {
      const found = (await send('GET', key)) as Buffer | null
      const values = found === null ? [] : [found]
      if ((await send('EVAL', setIfUnchanged, '1', key, change(values), ...values)) === null) throw conflict
    } else {
      const [context, ...values] = (await send('RS.GET', bucket, key)) as Buffer[]
      const condition = context === undefined ? ['absent'] : ['unchanged', 'CONTEXT', context]
      await send('RS.PUT', bucket, key, change(values), 'CONDITION', ...condition)
    }
  }
}
