// Builds the record of a new job, and keeps a job within the size of one value as it gains a lock and errors.
//
// Invariant: an accepted job can always be taken, fail and be removed. The application's fields must leave
// room for that, and errors are truncated to fit.

import type { JobJson } from 'bullmq'
import { RingspunError } from '../../base/errors.js'
import type { JobQueue } from './queue.js'
import { delayed, type JobFields, numberOf, type StoredJob, waiting } from './records.js'

/** A new job at its place in the queue. */
export function newJob(queue: JobQueue, job: JobFields, turn = queue.store.turn()): StoredJob {
  const opts = JSON.parse(JSON.stringify(job.opts ?? {})) as JobJson['opts']
  const timestamp = numberOf(job.timestamp, Date.now())
  const delay = numberOf(job.delay ?? opts.delay)
  const priority = numberOf(job.priority ?? opts.priority)
  // BullMQ passes placeholders for results that a new job cannot have.
  const { failedReason: _reason, returnvalue: _value, stacktrace: _trace, ...given } = job
  const fields = { ...given, opts, delay, priority, timestamp }
  checkJobSize(fields, queue.store.valueBytesMax)
  const born = queue.store.token()
  const stored = { queue: queue.name, list: 'wait', rank: 0, turn, job: fields, born } as const
  return delay > 0 ? delayed(stored, turn, timestamp + delay) : waiting(stored, turn, Boolean(opts.lifo))
}

/** The bytes that the application must leave free: a quarter for bookkeeping, and the rest for errors. */
function reserveOf(valueBytesMax: number): number {
  return Math.min(64 * 1024, Math.floor(valueBytesMax / 4))
}

/** An upper bound of the stored size. Fields that are JSON already are not escaped a second time. */
function bytesOf({ data = '', returnvalue = '', progressJson = '', ...others }: Partial<JobFields>): number {
  const texts = [data, returnvalue, progressJson, JSON.stringify(others)]
  return texts.reduce((bytes, text) => bytes + Buffer.byteLength(text), 0)
}

function checkSize(job: Partial<JobFields>, limit: number, what: string): void {
  const bytes = bytesOf(job)
  if (bytes <= limit) return
  const reason = `job ${job.id} takes ${bytes} bytes ${what}, but the limit is ${limit}`
  throw new RingspunError('value-too-large', reason, { bytes, limit })
}

export function checkJobSize(job: JobFields, valueBytesMax: number): void {
  const { failedReason: _reason, stacktrace: _traces, returnvalue: _result, ...given } = job
  checkSize(given, valueBytesMax - reserveOf(valueBytesMax), 'for its data, options and progress')
}

export function checkResultSize(job: JobFields, valueBytesMax: number): void {
  checkSize(job, valueBytesMax - reserveOf(valueBytesMax) / 32, 'with its result')
}

/** Drops the oldest stack traces, and then the end of the failure reason, until the job fits. */
export function withErrorsCut(job: JobFields, valueBytesMax: number): JobFields {
  const { failedReason, stacktrace } = job
  if (failedReason === undefined && stacktrace === undefined) return job
  const limit = valueBytesMax - reserveOf(valueBytesMax) / 4
  let cut = job
  let traces: readonly string[] | undefined
  while (bytesOf(cut) > limit) {
    traces ??= JSON.parse(stacktrace ?? '[]') as string[]
    const reason = cut.failedReason ?? ''
    if (traces.length > 0) {
      traces = traces.slice(Math.ceil(traces.length / 2))
      cut = { ...cut, stacktrace: JSON.stringify(traces) }
    } else if (reason !== '') cut = { ...cut, failedReason: reason.slice(0, reason.length / 2) }
    else break
  }
  return cut
}
