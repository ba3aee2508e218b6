// A job is one value, and grows while it is done: it gets a lock, times and errors.
//
// Invariant: a job that was accepted can be taken and can fail. What the application gives leaves room for that, and errors are cut to fit.

import { RingspunError } from '../../base/errors.js'
import type { JobFields } from './records.js'

/** What the application must leave free of a value: a quarter for the job's lock and place, the rest for its errors. */
function roomIn(valueBytesMax: number): number {
  return Math.min(64 * 1024, Math.floor(valueBytesMax / 4))
}

/** No less than they take in a value. `data` is JSON already, which would grow as text within JSON. */
function bytesOf({ data, ...others }: Partial<JobFields>): number {
  return Buffer.byteLength(data ?? '') + Buffer.byteLength(JSON.stringify(others))
}

/** Refuses data, options and progress that leave no room. */
export function checkJobSize(job: JobFields, valueBytesMax: number): void {
  const { failedReason: _reason, stacktrace: _traces, returnvalue: _result, ...given } = job
  const bytes = bytesOf(given)
  const limit = valueBytesMax - roomIn(valueBytesMax)
  if (bytes <= limit) return
  const reason = `job ${job.id} has ${bytes} bytes, the limit is ${limit}: the rest of a value is for its errors`
  throw new RingspunError('value-too-large', reason, { bytes, limit })
}

/** The job without its oldest stack traces, and then without the end of its reason, as far as they do not fit. */
export function withErrorsCut(job: JobFields, valueBytesMax: number): JobFields {
  const { failedReason, stacktrace } = job
  if (failedReason === undefined) return job
  const limit = valueBytesMax - roomIn(valueBytesMax) / 4
  let cut = job
  let traces: readonly string[] | undefined
  while (bytesOf(cut) > limit) {
    traces ??= JSON.parse(stacktrace ?? '[]') as string[]
    const reason = cut.failedReason ?? ''
    if (traces.length > 0) {
      traces = traces.slice(Math.ceil(traces.length / 2))
      cut = { ...cut, stacktrace: JSON.stringify(traces) }
    } else if (reason !== '')
      cut = { ...cut, failedReason: reason.slice(0, reason.length / 2).toWellFormed() }
    else break
  }
  return cut
}
