// Reads the keys of MGET, EXISTS and TOUCH without holding all their values at once. A short request can
// name a gigabyte of values, so the reader reserves memory before it reads (reply-budget.ts).

import { setImmediate as yieldToEventLoop } from 'node:timers/promises'
import type { GetResult } from '../../client/api/api.js'
import type { Batches, ClusterBucket } from '../../client/bucket/bucket.js'
import type { Arguments, Session } from './command.js'
import { CommandError } from './errors.js'

/** A page has as many keys as are expected to fill `pageBytes`. They are read from the nodes together. */
const pageKeysMax = 256
const pageBytes = 4 * 1024 * 1024

/** Receives the result of each key in order, and returns how many bytes it retains for the reply. */
type Keep = (result: GetResult<Uint8Array>) => number

/**
 * Reads the keys of the command, and sees each transaction whole or not at all. A concurrent transaction can
 * make the read start over, so `start` is called before each pass.
 */
export function readMany(session: Session, args: Arguments, start: () => Keep): Promise<void> {
  const bucket = session.bucket as ClusterBucket<Uint8Array>
  const read = (batches: Batches<Uint8Array>) => readPages(session, args, batches, start())
  return bucket.inBatches(read, args.length - 1 <= pageKeysMax)
}

async function readPages(
  session: Session,
  args: Arguments,
  batches: Batches<Uint8Array>,
  keep: Keep,
): Promise<void> {
  const { bucket, server } = session
  const draft = session.draftReply(args)
  let keptBytes = 0
  try {
    for (let at = 1; at < args.length && !batches.isOutdated();) {
      if (draft.isAbandoned()) throw new CommandError('ERR the connection is closed')
      const inMemory = batches.mayHaveLocks ? undefined : bucket.getSync(args[at] as Buffer)
      if (inMemory !== undefined) {
        keptBytes += keep(inMemory)
        const memory = draft.reserve(keptBytes)
        if (memory !== undefined) await memory
        if (++at % pageKeysMax === 0) await yieldToEventLoop()
        continue
      }
      const expected = server.valueSize.bytes
      const count = batches.mayHaveLocks
        ? pageKeysMax
        : Math.min(pageKeysMax, Math.ceil(pageBytes / expected))
      const keys = args.slice(at, at + count)
      const memory = draft.reserve(keptBytes + keys.length * expected)
      if (memory !== undefined) await memory
      let largest = 1
      for (const result of await batches.getMany(keys)) {
        largest = Math.max(largest, result.values[0]?.length ?? 0)
        keptBytes += keep(result)
      }
      server.valueSize.note(largest)
      at += keys.length
    }
  } finally {
    draft.release()
  }
}
