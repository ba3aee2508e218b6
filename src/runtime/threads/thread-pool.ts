// Starts and ends the Piscina pools in which nodes and background jobs run. Each pool has one thread.

import { createRequire } from 'node:module'
import type { MessagePort, StructuredSerializeOptions } from 'node:worker_threads'
import type { Piscina } from 'piscina'
import { findProgram } from '../../base/installation/installation.js'
import { threadFlags } from './thread-flags.js'

export function createPool(program: () => URL, options: ConstructorParameters<typeof Piscina>[0]): Piscina {
  const { href: filename } = findProgram(program)
  // Load Piscina only now. In a bundle, a static import would fail before `findProgram` could throw its
  // clearer error.
  const { Piscina: Pool } = createRequire(filename)('piscina') as typeof import('piscina')
  const oneThread = { minThreads: 1, maxThreads: 1, atomics: 'disabled' } as const
  const pool = new Pool({ filename, ...oneThread, ...threadFlags(), ...options })
  // After such an error, the thread exits and its tasks fail.
  pool.on('error', () => {})
  return pool
}

/** Returns the options of a task that takes ports along. Piscina's types mistake the list for an object. */
export function transferring(transferList: readonly MessagePort[]): Parameters<Piscina['run']>[1] {
  return { transferList: transferList as StructuredSerializeOptions }
}

/** Piscina never releases its async resource, which Jest then reports as an open handle. */
export async function destroyPool(pool: Piscina): Promise<void> {
  await pool.destroy()
  pool.emitDestroy()
}
