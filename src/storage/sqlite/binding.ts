// Loads `node:sqlite` and declares the part of it that the store uses. Bun and Deno have the module too.

import { RingspunError } from '../../base/errors.js'
import { nodeProcess } from '../../base/system/node-process.js'

type Parameter = Uint8Array | number | null

/** A corrupt file can put a value of any type into any column. */
export type Columns = Readonly<Record<string, unknown>>

export interface Statement {
  run(...parameters: Parameter[]): { readonly changes: number; readonly lastInsertRowid: number }
  get(...parameters: Parameter[]): Columns | undefined
  all(...parameters: Parameter[]): Columns[]
}

export interface Connection {
  exec(sql: string): void
  prepare(sql: string): Statement
  close(): void
}

interface Binding {
  readonly DatabaseSync: new (path: string, options: { readonly readOnly: boolean }) => Connection
}

let binding: Binding | undefined

/** Throws `storage-unavailable` if the runtime does not provide the module. */
export function sqlite(): Binding {
  binding ??= nodeProcess.getBuiltinModule('node:sqlite') as Binding | undefined
  if (binding !== undefined) return binding
  const reason = 'the SQLite store needs node:sqlite, which this runtime does not provide'
  throw new RingspunError('storage-unavailable', reason)
}
