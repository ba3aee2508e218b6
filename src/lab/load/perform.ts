// Executes operations on a target. An operation that can complete synchronously does so, without a promise.
//
// Every write is recorded in the ledger, either with the time of its acknowledgement or as indeterminate.

import type { Millis } from '../../base/units.js'
import { describe } from '../../client/keys.js'
import { deleteMark, type Ledger, type Marker } from './ledger/ledger.js'
import { type Connection, type Failure, type Found, failureOf } from './targets/connection.js'
import { asWorkloadError, isWorkloadFailure, type Operation, workloadError } from './workload.js'

/**
 * The versions that an operation read, if its type reads a key. For other types the value is meaningless,
 * because converting it would cost another promise.
 */
export type OperationResult = unknown

export function foundBy({ type }: Operation, result: OperationResult): Found | undefined {
  return type === 'get' || type === 'update' || type === 'fill' ? (result as Found) : undefined
}

/** The state of one operation in flight. The slot is reused for the next operation. */
export interface Slot {
  operation: Operation
  /** When the operation was sent. */
  began: Millis
  /** Whether the operation has sent a write. If so, `mark` and `ttl` describe that write. */
  hasWritten: boolean
  mark: number
  ttl: Millis | undefined
}

export class Performer {
  private readonly connection: Connection
  private readonly marker: Marker
  private readonly ledger: Ledger

  constructor(connection: Connection, marker: Marker, ledger: Ledger) {
    this.connection = connection
    this.marker = marker
    this.ledger = ledger
  }

  perform(slot: Slot): OperationResult | Promise<OperationResult> {
    const { operation } = slot
    slot.hasWritten = false
    const fault = operationFault(operation)
    if (fault !== undefined) throw workloadError(fault)
    switch (operation.type) {
      case 'get':
        return this.connection.get(operation.key)
      case 'put':
        return this.write(slot, operation.key, operation.value, operation.ttl, undefined, undefined)
      case 'delete':
        slot.hasWritten = true
        slot.mark = deleteMark
        slot.ttl = undefined
        return this.connection.delete(operation.key)
      case 'scan':
        return this.connection.scan(operation.entries)
      case 'update': {
        const found = this.connection.get(operation.key)
        const change = (read: Found) =>
          this.write(slot, operation.key, applyChange(operation, read.values), undefined, read.context, read)
        return found instanceof Promise ? found.then(change) : change(found)
      }
      case 'fill': {
        const found = this.connection.get(operation.key)
        const fill = (read: Found) => {
          if (read.values.length > 0) return read
          return delay(operation.originMs).then(() =>
            this.write(slot, operation.key, operation.value, operation.ttl, undefined, read),
          )
        }
        return found instanceof Promise ? found.then(fill) : fill(found)
      }
    }
  }

  /** Records an operation that succeeded. */
  succeeded(slot: Slot, ended: Millis): void {
    if (slot.hasWritten) this.note(slot, ended)
  }

  /**
   * Records an operation that failed. Rethrows an error that came from the workload rather than the target.
   */
  failed(slot: Slot, error: unknown): Failure {
    const failure = failureOf(error)
    if (isWorkloadFailure(failure.code)) throw error
    if (slot.hasWritten && failure.outcome === 'indeterminate') this.note(slot, Number.POSITIVE_INFINITY)
    return failure
  }

  private note(slot: Slot, ended: Millis): void {
    const { operation } = slot
    if (operation.type === 'scan') return
    this.ledger.note(operation.key, slot.mark, slot.ttl, slot.began, ended, operation)
  }

  private write(
    slot: Slot,
    key: string,
    value: Uint8Array,
    ttl: Millis | undefined,
    context: string | undefined,
    read: Found | undefined,
  ): OperationResult | Promise<OperationResult> {
    const marked = this.marker.mark(value)
    slot.hasWritten = true
    slot.mark = this.marker.last
    slot.ttl = ttl ?? this.connection.ttl
    const written = this.connection.put(key, marked, ttl, context)
    if (read === undefined) return written
    return written === undefined ? read : written.then(() => read)
  }
}

type Update = Extract<Operation, { readonly type: 'update' }>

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

function delay(ms: Millis): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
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
  return `draw must return an operation of type get, put, delete, update, fill or scan, got ${got}`
}
