// Carries out operations on a target. One that can be answered at once is, without a promise.
//
// Every write is noted in the ledger: when it was acknowledged, or that it may yet happen.

import type { Millis } from '../../base/units.js'
import { describe } from '../../client/keys.js'
import { type Ledger, type Marker, nothing } from './ledger/ledger.js'
import { type Connection, type Failure, type Found, failureOf } from './targets/connection.js'
import { isOfWorkload, namedError, type Operation, workloadError } from './workload.js'

/** What an operation has read, for the kinds that read a key. Of others it means nothing: another promise would cost time. */
export type Answer = unknown

export function foundBy({ type }: Operation, answer: Answer): Found | undefined {
  return type === 'get' || type === 'update' || type === 'fill' ? (answer as Found) : undefined
}

/** The place of an open operation. It is used again for the next. */
export interface Slot {
  operation: Operation
  /** When it was sent. */
  began: Millis
  /** Of the write that it has sent, if any. */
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

  perform(slot: Slot): Answer | Promise<Answer> {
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
        slot.mark = nothing
        slot.ttl = undefined
        return this.connection.delete(operation.key)
      case 'scan':
        return this.connection.scan(operation.entries)
      case 'update': {
        const found = this.connection.get(operation.key)
        const change = (read: Found) =>
          this.write(slot, operation.key, changed(operation, read.values), undefined, read.context, read)
        return found instanceof Promise ? found.then(change) : change(found)
      }
      case 'fill': {
        const found = this.connection.get(operation.key)
        const fill = (read: Found) => {
          if (read.values.length > 0) return read
          return after(operation.originMs).then(() =>
            this.write(slot, operation.key, operation.value, operation.ttl, undefined, read),
          )
        }
        return found instanceof Promise ? found.then(fill) : fill(found)
      }
    }
  }

  /** After the answer to the operation. */
  succeeded(slot: Slot, ended: Millis): void {
    if (slot.hasWritten) this.note(slot, ended)
  }

  /** Throws an error that is not of the target. */
  failed(slot: Slot, error: unknown): Failure {
    const failure = failureOf(error)
    if (isOfWorkload(failure.code)) throw error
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
  ): Answer | Promise<Answer> {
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

/** Errors of Node.js that `change` throws have codes, as failures of a target have. */
function changed({ key, change }: Update, values: readonly Uint8Array[]): Uint8Array {
  let value: Uint8Array
  try {
    value = change(values)
  } catch (error) {
    throw namedError(error)
  }
  const fault = valueFault(key, value)
  if (fault !== undefined) throw workloadError(fault)
  return value
}

function after(ms: Millis): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms))
}

// Finds what an operation lacks. It runs before each operation, so it allocates nothing for one that is whole.

/** What is wrong with an operation that a workload has drawn; undefined: nothing. */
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
  return `an update needs change, a function that makes the new value of those it gets, got ${describe(change)}`
}

function ttlFault(ttl: unknown): string | undefined {
  return ttl === undefined ? undefined : numberFault('ttl', ttl)
}

function numberFault(name: string, value: unknown): string | undefined {
  if (typeof value === 'number' && value >= 0) return undefined
  return `${name} must be a number from 0, got ${describe(value)}`
}

function notAnOperation(drawn: unknown): string {
  const { type } = (drawn ?? {}) as { type?: unknown }
  const got = type === undefined ? describe(drawn) : `type ${describe(type)}`
  return `draw must return an operation of type get, put, delete, update, fill or scan, got ${got}`
}
