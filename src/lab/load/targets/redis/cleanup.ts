// Deletes the keys of a run from a Redis target, either by scanning for their prefix or by name.
//
// Invariant: a server that fails does not keep the others from being cleaned up. The first error is thrown
// only after everything else has been tried.

import { retry } from '../../../../base/retry.js'
import type { Pipe } from '../../../../redis-client/pipe.js'
import { type Reply, ReplyError } from '../../../../redis-client/reply-reader.js'
import type { Word } from '../../../../redis-client/request-writer.js'
import type { Router } from '../../../../redis-client/router.js'
import { threadClock } from '../../../../runtime/threads/clock.js'

const deletesAtOnce = 512
const triesMax = 4
/** A Set holds at most 2^24 entries. */
const namesPerSet = 2 ** 23

/** Retries briefly, because a connection may be reopening, or a proxy may time out. */
function withRetries<T>(attempt: () => Promise<T>): Promise<T> {
  let tries = 0
  const isRetryable = () => ++tries < triesMax
  return retry(threadClock, { deadline: Number.POSITIVE_INFINITY, pauseMsMax: 100, isRetryable }, attempt)
}

async function finishAll(tasks: readonly Promise<unknown>[]): Promise<void> {
  await Promise.allSettled(tasks)
  await Promise.all(tasks)
}

/** Each key gets its own command, because a cluster refuses commands that span hash slots. */
function deleteAll(router: Router, command: readonly string[], keys: readonly Word[]): Promise<void> {
  const send = (key: Word) =>
    new Promise<Reply>((resolve, reject) => router.request(key, [...command, key], { resolve, reject }))
  return finishAll(keys.map((key) => withRetries(() => send(key))))
}

export async function scanPage(
  pipe: Pipe,
  prefix: string,
  cursor: string,
  count: number,
): Promise<{ readonly next: string; readonly keys: readonly Buffer[] }> {
  const pattern = `${prefix.replace(/[\\*?[\]]/g, '\\$&')}*`
  const reply = await pipe.send(['SCAN', cursor, 'MATCH', pattern, 'COUNT', String(count)])
  const [next, keys] = Array.isArray(reply) ? reply : []
  if (!Array.isArray(keys)) throw new ReplyError('ERR the reply to SCAN is malformed')
  return { next: String(next), keys }
}

/** Returns the number of keys that the scan found. */
export async function deleteByPrefix(router: Router, prefix: string): Promise<number> {
  let found = 0
  const clean = async (pipe: Pipe) => {
    let cursor = '0'
    do {
      const { next, keys } = await withRetries(() => scanPage(pipe, prefix, cursor, deletesAtOnce))
      await deleteAll(router, ['DEL'], keys)
      found += keys.length
      cursor = next
    } while (cursor !== '0')
  }
  await finishAll((await router.primaries()).map(clean))
  return found
}

/** Remembers the keys that a connection may have written, for a target that cannot list them. */
export class WrittenKeys {
  private readonly sets = [new Set<string>()]

  /** `command` deletes the key that follows it. */
  constructor(private readonly command: readonly string[]) {}

  add(key: string): void {
    for (const set of this.sets) if (set.has(key)) return
    if (this.sets.at(-1)?.add(key).size === namesPerSet) this.sets.push(new Set())
  }

  async delete(router: Router, prefix: string): Promise<void> {
    const keys = this.sets.flatMap((set) => [...set])
    let failure: unknown
    for (let at = 0; at < keys.length; at += deletesAtOnce) {
      const names = keys.slice(at, at + deletesAtOnce).map((key) => prefix + key)
      try {
        await deleteAll(router, this.command, names)
      } catch (error) {
        failure ??= error
        if (!(await router.primaries()).some(({ isReady }) => isReady)) break
      }
    }
    if (failure !== undefined) throw failure
  }
}
