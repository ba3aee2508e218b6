// Loads the requests of a trace file into a compact in-memory form: a key number, a size, an operation and a
// TTL per request.
//
// A file may be larger than memory, so only a limited number of requests is read. The user is notified if
// there are more.

import { crc32 } from 'node:zlib'
import { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { peekSample, sampleOf } from '../../../tables/rows.js'
import type { LayoutOptions } from '../../../tables/table.js'
import { type Fault, readText } from '../../../tables/text.js'
import { detectTrace, type TraceTable } from './columns.js'
import { isSkipped, readCount, readRequest, type TraceOperation, type TraceRequest } from './requests.js'

export interface TraceOptions extends LayoutOptions {
  /** The column names, such as `time.key.size`. If unset, read from the header or inferred from the data. */
  readonly columns?: string | undefined
  /** The encoding of a file without a byte order mark. The default is UTF-8. */
  readonly encoding?: string | undefined
  /** The maximum number of requests to read, over all clients. */
  readonly requestsMax: number
  /** The keys are divided among the clients by hash, so that the requests for one key stay in order. */
  readonly client: number
  readonly clients: number
}

const operations: readonly TraceOperation[] = ['get', 'put', 'delete']

export class Trace {
  /** Notes for the user: how the file was read, and whether it was truncated. */
  readonly notes: string[] = []
  /** The number of requests for this client. */
  length = 0
  /** The number of requests for all clients. */
  total = 0
  /** The number of rows whose HTTP method has no counterpart in a cache. */
  skipped = 0
  /** The position of each request among those of all clients. */
  private positions = new Uint32Array(1024)
  private readonly keys: string[] = []
  private readonly numbers = new Map<string, number>()
  private keyOfRequest = new Uint32Array(1024)
  /** Each value's size plus one, or 0 if the file gives no size. */
  private sizes = new Float64Array(1024)
  /** Each value's TTL, or 0 if the file gives none. */
  private ttls = new Float64Array(1024)
  private operations = new Uint8Array(1024)

  add({ key, size, operation, ttl }: TraceRequest, position: number): void {
    if (this.length === this.operations.length) this.grow()
    let number = this.numbers.get(key)
    if (number === undefined) {
      number = this.keys.length
      const copy = detached(key)
      this.keys.push(copy)
      this.numbers.set(copy, number)
    }
    this.keyOfRequest[this.length] = number
    this.sizes[this.length] = size === undefined ? 0 : size + 1
    this.operations[this.length] = operations.indexOf(operation)
    this.ttls[this.length] = ttl ?? 0
    this.positions[this.length] = position
    this.length++
  }

  /** Returns the request at `0 <= index < length`. */
  at(index: number): TraceRequest {
    const size = this.sizes[index] as number
    return {
      key: this.keys[this.keyOfRequest[index] as number] as string,
      size: size === 0 ? undefined : size - 1,
      operation: operations[this.operations[index] as number] as TraceOperation,
      ttl: this.ttls[index] || undefined,
    }
  }

  /** Returns how many of the first `requests` requests are this client's, if the trace keeps repeating. */
  shareOf(requests: number): number {
    const rest = requests % this.total
    const last = this.positions.subarray(0, this.length).findLastIndex((position) => position < rest)
    return Math.floor(requests / this.total) * this.length + last + 1
  }

  private grow(): void {
    const length = this.length * 2
    const grown = <A extends Uint32Array | Float64Array | Uint8Array>(array: A, larger: A): A => {
      larger.set(array)
      return larger
    }
    this.keyOfRequest = grown(this.keyOfRequest, new Uint32Array(length))
    this.positions = grown(this.positions, new Uint32Array(length))
    this.sizes = grown(this.sizes, new Float64Array(length))
    this.ttls = grown(this.ttls, new Float64Array(length))
    this.operations = grown(this.operations, new Uint8Array(length))
  }
}

/** Copies a key, because as a substring it would keep a much longer string in memory. */
function detached(key: string): string {
  return Buffer.from(key).toString()
}

export async function loadTrace(file: string, options: TraceOptions): Promise<Trace> {
  const { columns, encoding, requestsMax } = options
  const fault: Fault = (line, reason) => {
    const place = line === undefined ? file : `${file}, line ${line}`
    return new RingspunError('trace-invalid', `${place}: ${reason}`, { file, line })
  }
  const trace = new Trace()
  const text = await peekSample(readText(file, encoding, fault))
  const table = detectTrace(sampleOf(text, fault), options, columns, fault)
  const isComplete = await addRequests(trace, table, text.all, options, fault)
  trace.notes.push(...table.reader.notes(table.choices).map((note) => `${file}: ${note}`))
  if (trace.skipped > 0) trace.notes.push(`${file}: ${describeSkipped(trace)}`)
  if (!isComplete)
    trace.notes.push(`${file} has more than ${requestsMax} requests: the run uses the first of them`)
  return trace
}

/** Adds this client's share of the requests. Resolves with false if the file has too many. */
async function addRequests(
  trace: Trace,
  { reader, columns }: TraceTable,
  chunks: AsyncIterable<Buffer>,
  { requestsMax, client, clients }: TraceOptions,
  fault: Fault,
): Promise<boolean> {
  const ttls = new Map<string, Millis>()
  for await (const rows of reader.rows(chunks)) {
    for (const row of rows) {
      if (trace.total === requestsMax) return false
      if (row.error !== undefined) throw fault(row.line, row.error)
      if (isSkipped(columns, row)) {
        trace.skipped++
        continue
      }
      const read = readRequest(columns, row, fault)
      const request = columns.ttl === undefined ? read : withLastTtl(read, ttls)
      const isOwn = clients === 1 || crc32(request.key) % clients === client
      for (let left = readCount(columns, row, fault); left > 0; left--) {
        if (trace.total === requestsMax) return false
        if (isOwn) trace.add(request, trace.total)
        trace.total++
      }
    }
  }
  if (trace.total === 0)
    throw fault(undefined, `has no requests${trace.skipped > 0 ? `: ${describeSkipped(trace)}` : ''}`)
  return true
}

function describeSkipped({ skipped }: Trace): string {
  return `skipped ${skipped} ${skipped === 1 ? 'row' : 'rows'} whose method is not a read, write or delete, such as OPTIONS`
}

/**
 * Most traces record a TTL only for writes. A read inherits the TTL of its key's last write, because a key
 * that is filled after a miss would otherwise never expire again.
 */
function withLastTtl(request: TraceRequest, ttls: Map<string, Millis>): TraceRequest {
  const { key, operation, ttl } = request
  if (operation === 'get') return { ...request, ttl: ttl ?? ttls.get(key) }
  if (operation === 'delete' || ttls.get(key) === ttl) return request
  if (ttl === undefined) ttls.delete(key)
  else ttls.set(detached(key), ttl)
  return request
}
