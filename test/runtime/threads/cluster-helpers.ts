// Helpers for tests of real clusters: directories and clusters that are cleaned up after the test, and
// polling for a condition instead of sleeping. They use the build in dist/, because worker threads need
// compiled files.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished } from 'vitest'
import { Cluster, type ClusterOptions, RingspunError } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { placement } from '../../support/placement.js'

/** Buckets have siblings, and thus accept any quorums. For the default mode, pass `conflicts: undefined`. */
export const quick: ClusterOptions = {
  conflicts: 'siblings',
  nodes: 3,
  partitions: 16,
  memory: 32 * 1024 * 1024,
  log: () => {},
}

/** A directory that is removed when the test is over. */
export function temporary(): string {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
  // The holder process may still be writing its last file.
  onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 20 }))
  return dir
}

/**
 * Opens a cluster that is closed after the test. The result exposes internals such as `machine` and `status`.
 */
export async function openCluster(options: ClusterOptions = {}): Promise<LocalCluster> {
  const cluster = (await Cluster.open({ ...quick, ...placement(), ...options })) as LocalCluster
  onTestFinished(() => cluster.close())
  return cluster
}

/**
 * Returns the node states as this thread sees them. The thread uses them to choose the nodes for a request.
 */
export function statesSeen(cluster: LocalCluster): Readonly<Record<number, string>> {
  return Object.fromEntries(cluster.dispatcher.cluster.seen?.nodes.map(({ node, state }) => [node, state]))
}

/** Returns the error with which opening a cluster fails. No cluster is left open either way. */
export async function refusalOf(options: ClusterOptions): Promise<RingspunError> {
  let error: unknown
  try {
    const cluster = await Cluster.open({ ...quick, ...options })
    await cluster.close()
  } catch (caught) {
    error = caught
  }
  expect(error).toBeInstanceOf(RingspunError)
  return error as RingspunError
}

/** Resolves when the condition holds, and rejects after `msMax` otherwise. CI does not retry that. */
export async function until(what: string, holds: () => boolean, msMax = 30_000): Promise<void> {
  const end = performance.now() + msMax
  while (!holds()) {
    if (performance.now() > end) throw new Error(`still false after ${msMax} ms: ${what}`)
    await new Promise((resolve) => setTimeout(resolve, 5))
  }
}

/** Stalls a node until `holds`. A stall goes unnoticed if this thread pauses too, so it may be repeated. */
export async function stallUntil(cluster: Cluster, node: number, ms: number, holds: () => boolean) {
  for (let stalls = 0; stalls < 5; stalls++) {
    await cluster.faults.stall(node, ms)
    const end = performance.now() + ms + 300
    while (!holds() && performance.now() < end) await new Promise((resolve) => setTimeout(resolve, 5))
    if (holds()) return
  }
  throw new Error(`no stall of node ${node} was noticed`)
}

/** Returns the total number of keys in all buckets. */
export async function keysLeft(cluster: Cluster): Promise<number> {
  const counts = await Promise.all(cluster.buckets().map(({ name }) => cluster.bucket(name).count()))
  return counts.reduce((sum, count) => sum + count, 0)
}

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = []
  for await (const item of items) found.push(item)
  return found
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('utf8')
}
