// Tests the native gate, which ensures that a thread is never terminated inside a native call. Once
// `terminate` has been called, the RocksDB binding uses uninitialized pointers (see
// docs/internals/correctness.md). `npm run chaos -- native` terminates thousands of threads.

import { once } from 'node:events'
import { readdirSync } from 'node:fs'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished, test } from 'vitest'
import { createNativeGate, NativeGate } from '../../../dist/runtime/threads/native-gate.js'
import { temporary, until } from './cluster-helpers.js'

/** Starts the worker. Two shared counters hold its numbers of started and finished calls. */
function begin(plan: { readonly dir?: string; readonly callMs?: number; readonly opensLate?: boolean }) {
  const shared = createNativeGate()
  const counts = new Int32Array(new SharedArrayBuffer(8))
  const worker = new Worker(new URL('./native-gate-caller.mjs', import.meta.url), {
    workerData: { ...plan, shared, counts },
  })
  onTestFinished(async () => {
    await worker.terminate()
  })
  const begun = () => Atomics.load(counts, 0)
  const ended = () => Atomics.load(counts, 1)
  // The worker always counts as idle, so the gate waits for a hold however slow the machine is.
  const gate = new NativeGate(shared, () => performance.now())
  return { worker, gate, begun, ended }
}

test('shutting the gate waits for the native call in progress, and blocks further calls', async () => {
  const { worker, gate, begun, ended } = begin({ callMs: 100 })
  await until('a call has begun', () => begun() === 1)
  expect(ended()).toBe(0)
  await gate.shut()
  expect([begun(), ended()]).toEqual([1, 1])
  await new Promise((resolve) => setTimeout(resolve, 150))
  expect(begun()).toBe(1)
  // The thread is waiting at the gate, where it is safe to terminate.
  await worker.terminate()
})

test('shutting the gate synchronously, as on process exit, also waits for the call in progress', async () => {
  const { gate, begun, ended } = begin({ callMs: 100 })
  await until('a call has begun', () => begun() === 1)
  gate.shutNow()
  expect([begun(), ended()]).toEqual([1, 1])
})

test('an exiting process waits until a store that is being opened has all its files', async () => {
  const dir = temporary()
  const { worker, gate } = begin({ dir, opensLate: true })
  expect(await once(worker, 'message')).toEqual([{ hasFiles: false }])
  gate.shutNow()
  // RocksDB writes this file last.
  expect(readdirSync(dir)).toContainEqual(expect.stringMatching(/^OPTIONS-\d+$/))
})

test('an open gate does not delay a thread', async () => {
  const { begun } = begin({ callMs: 0 })
  await until('a thousand calls were made', () => begun() > 1_000)
})

test('all native calls of a store go through the gate', async () => {
  const { worker, begun, ended } = begin({ dir: temporary() })
  const [counted] = await once(worker, 'message')
  const steps = Object.entries(counted as Record<string, number>)
  expect(steps.map(([step]) => step)).toEqual(['open', 'commit', 'read', 'walk', 'delete', 'close'])
  for (const [step, calls] of steps) expect(calls, step).toBeGreaterThan(0)
  expect(ended()).toBe(begun())
})
