// Backs up a running application. A separate thread creates the backup (backup-thread.ts), and this thread
// forwards its bytes.

import { resolve } from 'node:path'
import { Readable, type Writable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { RingspunError } from '../../base/errors.js'
import { holderRest } from '../../program.js'
import { receiveChunks } from '../../runtime/threads/background-thread.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { writeAtomically } from '../../storage/atomic-file.js'
import type { Summary } from '../../storage/backup/frames.js'
import type { Cluster } from '../api/api.js'
import type { BackupReport, ByteStream } from '../api/operator.js'
import { describe } from '../arguments/keys.js'
import { checkStreams } from '../cluster/stream-check.js'
import type { BackupSource, BackupTask } from './backup-thread.js'

/**
 * Yields the bytes of a backup one frame at a time, at the pace of the consumer. With `only`, it backs up
 * just that bucket, even if it is memory-only.
 */
export function backupInThread(
  cluster: Pick<Cluster, 'handle'>,
  only?: string,
  skipsCorrupt = false,
): AsyncGenerator<Buffer, Summary & { readonly bytes: number }> {
  return framesOf({ source: cluster.handle(), only, skipsCorrupt })
}

function framesOf(task: BackupTask): AsyncGenerator<Buffer, Summary & { readonly bytes: number }> {
  return receiveChunks(holderRest, 'makeBackup', task)
}

/** Writes a backup to a file, or to a stream, which it ends. Aborting `signal` destroys the stream. */
export async function writeBackup(
  source: () => BackupSource,
  target: string | ByteStream,
  signal?: AbortSignal,
): Promise<BackupReport> {
  const isStream = typeof (target as Partial<ByteStream> | null | undefined)?.write === 'function'
  if (!isStream && (typeof target !== 'string' || target === '')) {
    const reason = `backup needs a file name or a stream to write to, got ${describe(target)}`
    throw new RingspunError('option-invalid', reason, { option: 'stream' })
  }
  checkStreams('a backup')
  const begunAt = now()
  const begun = new Date(wall())
  let totals = { keys: 0, buckets: 0, bytes: 0 }
  const backup = async function* () {
    totals = yield* framesOf({ source: source(), only: undefined })
  }
  if (typeof target === 'string')
    await writeAtomically(resolve(target), Readable.from(backup(), { signal, highWaterMark: 1 }))
  else await pipeline(backup, target as Writable, { signal })
  return { ...totals, ms: Math.round(now() - begunAt), begun }
}
