// Helpers for the client tests: a small in-memory cluster, and an assertion on a refusal's code, outcome and
// remedy.

import { afterAll, expect, onTestFinished } from 'vitest'
import { Cluster, type ClusterOptions, RingspunError } from '../../dist/index.js'
import { placement } from '../support/placement.js'

/**
 * Three nodes, few partitions and no disk, so that the cluster starts quickly. Buckets have siblings, and
 * thus accept any quorums. For the default mode, pass `conflicts: undefined`.
 */
export const small: ClusterOptions = {
  conflicts: 'siblings',
  nodes: 3,
  partitions: 8,
  memory: 32 * 1024 * 1024,
  log: () => {},
}

/** Opens a cluster that is closed when the test finishes. */
export async function openSmall(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await Cluster.open({ ...small, ...placement(), ...options })
  onTestFinished(() => cluster.close())
  return cluster
}

/**
 * Opens one cluster for all tests in a file, each of which uses its own buckets. It is closed after the last
 * test.
 */
export async function openShared(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await Cluster.open({ ...small, ...placement(), ...options })
  afterAll(() => cluster.close())
  return cluster
}

/** Returns the error that `act` throws or rejects with, or undefined if it succeeds. */
export async function errorOf(act: () => unknown): Promise<unknown> {
  try {
    await act()
  } catch (error) {
    return error
  }
  return undefined
}

/** Asserts that `act` is refused with this code, and returns the error. */
export async function expectRefused(act: () => unknown, code: string): Promise<RingspunError> {
  const error = await errorOf(act)
  expect(error, `expected ${code}`).toBeInstanceOf(RingspunError)
  const refusal = error as RingspunError
  expect({ code: refusal.code, outcome: refusal.outcome }).toEqual({ code, outcome: 'refused' })
  expect(refusal.message.length).toBeGreaterThan(5)
  expect(refusal.remedy.length).toBeGreaterThan(5)
  return refusal
}
