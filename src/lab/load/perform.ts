// Executes operations on a target. Each slot performs one operation at a time, and is itself the receiver of
// its requests, so an operation needs no promise or closure.
//
// Invariant: the ledger learns of every read and write before it is sent, and again when it has completed.

import { sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { describe } from '../../client/arguments/keys.js'
import type { Receiver } from '../../redis-client/pipe.js'
import { now, setTimeout, threadClock } from '../../runtime/threads/clock.js'
import { type Ledger, Ticket } from './ledger/ledger.js'
import type { WriteSample } from './ledger/write-sample.js'
import type { OutageMeter } from './outages.js'
import { countLookup, countRecord, countReply, newPayload, resetPayload } from './payload.js'
import { type Connection, type Found, failureOf, type Loaded, type Scanned } from './targets/connection.js'
import { forward } from './targets/in-process.js'
import {
  type AnyOperation,
  asWorkloadError,
  type Call,
  Command,
  type Operation,
  workloadError,
} from './workload.js'

/** The parts that all slots of a client share. */
export interface Session {
  readonly connection: Connection
  readonly meter: OutageMeter
  /** Undefined if the run is not verified. */
  readonly ledger: Ledger | undefined
  /** Defined if the run is verified and the workload merges values. */
  readonly sample: WriteSample | undefined
}

/** Is notified when a slot's operation has completed, which may be before `perform` returns. */
export interface SlotOwner {
  succeeded(slot: Slot): void
  failed(slot: Slot, error: unknown): void
  /** Called at the start of each fetch from the simulated origin. */
  loading?(): void
}

const miss: Found = { values: [] }

/** Performs one operation outside the measured loop. */
export function performOnce(session: Session, operation: Operation): Promise<Slot> {
  return new Promise((resolve, reject) => {
    const slot = new Slot(session, { succeeded: resolve, failed: (_, error) => reject(error) })
    slot.began = now()
    slot.perform(operation)
  })
}

export class Slot implements Receiver<unknown> {
  operation: AnyOperation = { type: 'get', key: '' }
  /** When the operation was due and when it got this slot. The owner sets both. */
  intended: Millis = Number.NaN
  began: Millis = Number.NaN
  /** When the first request was handed to the connection, and when the operation completed. */
  sent: Millis = Number.NaN
  ended: Millis = Number.NaN
  /** The versions that the operation has read, if it reads a key. */
  found: Found | undefined
  /** How long the operation waited for the origin. Undefined if it may have waited for another's loader. */
  originWaitMs: Millis | undefined
  readonly payload = newPayload()
  private readonly ticket = new Ticket()
  private request: 'read' | 'read-through' | 'call' | 'write' | 'other' = 'other'
  private key = ''
  /** The value of this slot's latest load in a read-through. */
  private loaded: Buffer | undefined

  constructor(
    private readonly session: Session,
    private readonly owner: SlotOwner,
  ) {}

  perform(operation: AnyOperation): void {
    this.operation = operation
    this.found = undefined
    this.originWaitMs = 0
    this.request = 'other'
    resetPayload(this.payload)
    this.session.meter.sent++
    try {
      if (operation instanceof Command) this.command(operation)
      else if (operation?.type === 'call' && 'start' in operation) this.call(operation)
      else this.start(operation as Operation)
    } catch (error) {
      this.reject(error)
    }
  }

  resolve(result: unknown): void {
    const { request, ticket, key } = this
    const { ledger, sample, meter } = this.session
    const operation = this.operation as Operation
    this.ended = now()
    this.request = 'other'
    meter.succeeded++
    if (request === 'read') {
      const found = result as Found
      this.found = found
      countRecord(this.payload, found.values)
      countLookup(this.payload)
      ledger?.endRead(ticket, key, found.values, this.ended)
      if (operation.type === 'get-put') {
        this.writeAfterRead(operation, found)
        return
      }
      if (operation.type === 'fill' && found.values.length === 0) {
        this.fetchFromOrigin(operation, found)
        return
      }
    } else if (request === 'read-through') this.endReadThrough(result as Loaded)
    else if (request === 'call') {
      if (result === 'hit') this.payload.hits++
      else if (result === 'miss') this.payload.misses++
    } else if (request === 'write') {
      ledger?.endWrite(ticket, 'acknowledged', this.ended)
      sample?.add({ key, operation, began: this.began })
    } else countReply(this.payload, result)
    this.owner.succeeded(this)
  }

  reject(error: unknown): void {
    const { ledger, meter } = this.session
    meter.failed++
    this.ended = now()
    if (this.request === 'read' || this.request === 'read-through') ledger?.cancelRead(this.ticket)
    if (this.request === 'write') ledger?.endWrite(this.ticket, failureOf(error).outcome, this.ended)
    this.owner.failed(this, error)
  }

  private call(call: Call): void {
    this.request = 'call'
    this.sent = now()
    call.start(this)
  }

  private command(command: Command): void {
    const { words } = command
    for (let at = 1; at < words.length; at++) this.payload.bytesWritten += words[at]?.length ?? 0
    this.sent = now()
    this.session.connection.command?.(command, this)
  }

  private start(operation: Operation): void {
    const fault = operationFault(operation)
    if (fault !== undefined) throw workloadError(fault)
    if (operation.type === 'scan') {
      this.scan(operation.entries)
      return
    }
    const { connection, ledger } = this.session
    const { key } = operation
    this.key = key
    if (operation.type === 'put') this.put(operation.value, operation.ttl, undefined)
    else if (operation.type === 'update') forward(this.update(operation), this)
    else if (operation.type === 'delete') {
      ledger?.startDelete(this.ticket, key, now())
      this.request = 'write'
      this.sent = now()
      connection.delete(key, this)
    } else {
      ledger?.startRead(this.ticket, key, this.began)
      this.sent = now()
      if (operation.type === 'fill' && connection.getOrLoad !== undefined) {
        this.request = 'read-through'
        this.loaded = undefined
        this.originWaitMs = undefined
        connection.getOrLoad(key, operation.ttl, () => this.load(operation), this)
      } else {
        this.request = 'read'
        connection.get(key, this)
      }
    }
  }

  /** A cache may refresh a value in the background, when this slot already performs another operation. */
  private async load(operation: Fill): Promise<Uint8Array> {
    const { key, value, originMs } = operation
    const loaded = Buffer.from(this.session.ledger?.startLoad(key, value, now()) ?? value)
    if (this.operation === operation) this.loaded = loaded
    this.owner.loading?.()
    const from = now()
    if (originMs > 0) await sleep(threadClock, originMs)
    if (this.loaded === loaded) this.originWaitMs = now() - from
    return loaded
  }

  private endReadThrough(result: Loaded): void {
    const { ticket, payload, loaded } = this
    const { ledger } = this.session
    this.found = result.isHit ? result : miss
    countRecord(payload, this.found.values)
    countLookup(payload)
    payload.bytesWritten = loaded?.length ?? 0
    // The result of the call's own loader does not confirm that the cache stores anything.
    if (!result.isHit && loaded?.equals(result.values[0] as Uint8Array)) ledger?.cancelRead(ticket)
    else {
      this.originWaitMs = undefined
      ledger?.endRead(ticket, this.key, result.values, this.ended)
    }
  }

  private put(value: Uint8Array, ttl: Millis | undefined, context: string | undefined): void {
    const { connection, ledger } = this.session
    const expiry = ttl ?? (connection.properties?.ttl || undefined)
    const marked = ledger?.startPut(this.ticket, this.key, value, expiry, now()) ?? value
    this.request = 'write'
    this.payload.bytesWritten = value.length
    // The write of a fill or a get-put continues an operation that has already been sent.
    if ((this.operation as Operation).type === 'put') this.sent = now()
    connection.put(this.key, marked, ttl, context, this)
  }

  private fetchFromOrigin(operation: Fill, found: Found): void {
    this.owner.loading?.()
    if (operation.originMs === 0) return this.writeAfterRead(operation, found)
    const from = now()
    setTimeout(() => {
      this.originWaitMs = now() - from
      this.writeAfterRead(operation, found)
    }, operation.originMs)
  }

  private writeAfterRead(operation: Update | Fill, { values, context }: Found): void {
    this.session.meter.sent++
    try {
      if (operation.type === 'fill') this.put(operation.value, operation.ttl, undefined)
      else this.put(applyChange(operation, values), undefined, context)
    } catch (error) {
      this.reject(error)
    }
  }

  /** Each call of `change` is a write for the ledger. Only the input of the last call was really read. */
  private async update(operation: Update): Promise<void> {
    const { connection, ledger, sample } = this.session
    if (connection.update === undefined)
      throw workloadError('it has updates, but a cache has no atomic update: use the type get-put')
    const { key, ticket, payload } = this
    let write = new Ticket()
    let values: readonly Uint8Array[] = []
    ledger?.startRead(ticket, key, this.began)
    this.sent = now()
    try {
      await connection.update(key, (current) => {
        ledger?.endWrite(write, 'refused', now())
        write = new Ticket()
        values = current
        const value = applyChange(operation, current.map(copyOf))
        payload.bytesWritten = value.length
        const ttl = connection.properties?.ttl || undefined
        return copyOf(ledger?.startPut(write, key, value, ttl, now()) ?? value)
      })
    } catch (error) {
      ledger?.cancelRead(ticket)
      ledger?.endWrite(write, failureOf(error).outcome, now())
      throw error
    }
    ledger?.endRead(ticket, key, values, now())
    ledger?.endWrite(write, 'acknowledged', now())
    sample?.add({ key, operation, began: this.began })
    this.found = { values }
    countRecord(payload, values)
    countLookup(payload)
  }

  private scan(entries: number): void {
    this.sent = now()
    const page = this.session.connection.scan(entries)
    if (page === undefined) this.resolve(undefined)
    else forward(this.readAll(page, entries), this)
  }

  private async readAll(page: Promise<readonly Scanned[]>, entries: number): Promise<void> {
    const reads: Promise<Slot>[] = []
    for (const { key, values } of await page) {
      if (values === undefined) reads.push(performOnce(this.session, { type: 'get', key }))
      else {
        this.session.ledger?.inspect(key, values)
        countRecord(this.payload, values)
      }
    }
    for (const { found } of await Promise.all(reads)) countRecord(this.payload, (found as Found).values)
    this.payload.recordsRequested = entries
    countLookup(this.payload)
  }
}

type Fill = Extract<Operation, { readonly type: 'fill' }>
type Update = Extract<Operation, { readonly change: unknown }>

const copyOf = (value: Uint8Array): Buffer => Buffer.from(value)

/**
 * Calls the workload's `change`. Its errors are wrapped, because Node.js errors have a code and would
 * otherwise be mistaken for failures of the target.
 */
function applyChange({ key, change }: Update, values: readonly Uint8Array[]): Uint8Array {
  let value: Uint8Array
  try {
    value = change(values)
  } catch (error) {
    throw asWorkloadError(error)
  }
  const fault = valueFault(key, value)
  if (fault !== undefined) throw workloadError(fault)
  return value
}

// Validation runs before every operation, so it allocates nothing for a valid one.

/** Describes what is wrong with an operation that a workload drew, or returns undefined if it is valid. */
function operationFault(operation: Operation): string | undefined {
  if (typeof operation !== 'object' || operation === null) return notAnOperation(operation)
  switch (operation.type) {
    case 'get':
    case 'delete':
      return keyFault(operation)
    case 'put':
      return keyFault(operation) ?? valueFault(operation.key, operation.value) ?? ttlFault(operation.ttl)
    case 'update':
    case 'get-put':
      return keyFault(operation) ?? changeFault(operation.change)
    case 'fill':
      return (
        keyFault(operation) ??
        valueFault(operation.key, operation.value) ??
        numberFault('originMs', operation.originMs) ??
        ttlFault(operation.ttl)
      )
    case 'scan':
      return numberFault('entries', operation.entries)
    default:
      return notAnOperation(operation)
  }
}

function valueFault(key: string, value: unknown): string | undefined {
  if (value instanceof Uint8Array) return undefined
  const form = typeof value === 'string' ? 'Buffer.from(text)' : 'Buffer.from(JSON.stringify(data))'
  return `the value of ${JSON.stringify(key)} must be a Uint8Array, such as ${form}, got ${describe(value)}`
}

function keyFault({ type, key }: { readonly type: string; readonly key: unknown }): string | undefined {
  return typeof key === 'string' ? undefined : `the key of a ${type} must be a string, got ${describe(key)}`
}

function changeFault(change: unknown): string | undefined {
  if (typeof change === 'function') return undefined
  return `an update needs a change function that computes the new value from the current values, got ${describe(change)}`
}

function ttlFault(ttl: unknown): string | undefined {
  return ttl === undefined ? undefined : numberFault('ttl', ttl)
}

function numberFault(name: string, value: unknown): string | undefined {
  if (typeof value === 'number' && value >= 0) return undefined
  return `${name} must be a non-negative number, got ${describe(value)}`
}

function notAnOperation(drawn: unknown): string {
  const { type } = (drawn ?? {}) as { type?: unknown }
  const got = type === undefined ? describe(drawn) : `type ${describe(type)}`
  return `draw must return an operation of type get, put, delete, update, get-put, fill or scan, got ${got}`
}
