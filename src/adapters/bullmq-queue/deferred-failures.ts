// The reasons for which a worker fails a job without calling its processor.
//
// Invariant: these strings never change, because they are all that a stored job records of such a failure.

export const childMissing = 'a child job is missing from the restored backup'
export const stalledTooOften = 'job stalled more than allowable limit'
/** BullMQ's worker gives this reason itself, for `maxStartedAttempts`. */
const startedTooOften = 'job started more than allowable limit'

export const childFailed = (child: string) => `child ${child} failed`

export function isDeferredFailure(reason = ''): boolean {
  return (
    [childMissing, stalledTooOften, startedTooOften].includes(reason) ||
    /^child [^:]*:.* failed$/s.test(reason)
  )
}
