// Counts the hits, records and bytes of operations, so that a run that found nothing does not just look fast.

/** The data that successful operations moved. Bytes are those of values, or of a command's arguments. */
export interface Payload {
  /** The number of reads that returned at least one record, and that returned none. */
  hits: number
  misses: number
  /** The number of records returned. For a command, each string in its reply is a record. */
  records: number
  /** The number of records that scans asked for. */
  recordsRequested: number
  bytesRead: number
  bytesWritten: number
}

export function newPayload(): Payload {
  return { hits: 0, misses: 0, records: 0, recordsRequested: 0, bytesRead: 0, bytesWritten: 0 }
}

export function resetPayload(payload: Payload): void {
  payload.hits = 0
  payload.misses = 0
  payload.records = 0
  payload.recordsRequested = 0
  payload.bytesRead = 0
  payload.bytesWritten = 0
}

export function addPayload(sums: Record<string, Payload>, type: string, more: Payload): void {
  let sum = sums[type]
  if (sum === undefined) {
    sum = newPayload()
    sums[type] = sum
  }
  sum.hits += more.hits
  sum.misses += more.misses
  sum.records += more.records
  sum.recordsRequested += more.recordsRequested
  sum.bytesRead += more.bytesRead
  sum.bytesWritten += more.bytesWritten
}

/** Counts the versions of one key. */
export function countRecord(payload: Payload, values: readonly Uint8Array[]): void {
  if (values.length > 0) payload.records++
  for (const value of values) payload.bytesRead += value.length
}

/** Counts an operation as a hit or a miss, after its records have been counted. */
export function countLookup(payload: Payload): void {
  if (payload.records > 0) payload.hits++
  else payload.misses++
}

/** Counts the reply to a command. Statuses and integers are neither hits nor misses. */
export function countReply(payload: Payload, reply: unknown): void {
  if (countStrings(payload, reply)) countLookup(payload)
}

/** Returns whether the reply contains a string, a nil or an empty array. */
function countStrings(payload: Payload, reply: unknown): boolean {
  if (Array.isArray(reply))
    return reply.reduce((isLookup, item) => countStrings(payload, item) || isLookup, reply.length === 0)
  if (!(reply instanceof Uint8Array)) return reply === null
  payload.records++
  payload.bytesRead += reply.length
  return true
}
