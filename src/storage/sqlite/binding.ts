// Loads `node:sqlite` and declares the part of it that the store uses. Node.js has the module from 22.13 on,
// and so do Bun and Deno.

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
  binding ??= loadWithoutWarning()
  if (binding !== undefined) return binding
  const reason = 'the SQLite store needs node:sqlite, which is part of Node.js 22.13 and later'
  throw new RingspunError('storage-unavailable', reason)
}

/** Node.js 22 warns that the module is experimental, and would do so again in the thread of every node. */
function loadWithoutWarning(): Binding | undefined {
  const { emitWarning } = nodeProcess
  nodeProcess.emitWarning = () => {}
  try {
    return nodeProcess.getBuiltinModule('node:sqlite') as Binding | undefined
  } finally {
    nodeProcess.emitWarning = emitWarning
  }
}
