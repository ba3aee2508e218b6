// Completes the end of a job that other keys depend on: its parent, its deduplication marker or its
// scheduler.
//
// Invariant: the job stays in the list `ending` until all of them are up to date. Every step is idempotent,
// so any process can take over from a worker that has died.

import { notifyParent } from './children.js'
import { endMarker } from './deduplication.js'
import type { JobQueue } from './queue.js'
import type { End, JobFields, ListName, StoredJob } from './records.js'
import { removeJob } from './remove.js'
import { endSchedule } from './schedulers.js'

export function hasDependents({ parent, opts }: JobFields): boolean {
  return parent !== undefined || opts.deduplication?.id !== undefined
}

export async function completeEnd(queue: JobQueue, ending: StoredJob): Promise<void> {
  const { state, isRemoved, endsSchedule } = ending.end as End
  await endMarker(queue, ending)
  await notifyParent(queue, ending)
  if (endsSchedule) await endSchedule(queue, ending)
  const key = queue.jobKey(ending.job.id)
  const isSame = (found: StoredJob | undefined): found is StoredJob =>
    found?.list === 'ending' && found.born === ending.born && found.turn === ending.turn
  const ended = await (isRemoved
    ? removeJob(queue, key, isSame, { keepsMarker: true })
    : queue.store.change<StoredJob>(key, (found) =>
        isSame(found) ? { ...found, list: state, end: undefined } : undefined,
      ))
  if (ended !== undefined) emitFinished(queue, state, ending.job)
}

export function emitFinished(queue: JobQueue, state: ListName, job: JobFields): void {
  const { id: jobId, returnvalue, failedReason, attemptsMade = 0, opts } = job
  if (state === 'completed') {
    queue.emit('completed', { jobId, returnvalue, prev: 'active' })
    return
  }
  queue.emit('failed', { jobId, failedReason, prev: 'active' })
  if (attemptsMade >= (opts.attempts ?? 0)) queue.emit('retries-exhausted', { jobId, attemptsMade })
}
