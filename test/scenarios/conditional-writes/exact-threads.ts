// Threads that race for locks and stock in exact buckets, while nodes are killed, isolated, and stalled for
// longer than their peers wait.

import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Worker } from 'node:worker_threads'
import { expect, onTestFinished } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Bucket, GetResult } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const url = new URL('../../../dist/ringspun.js', import.meta.url).href

/** Long enough for an unresponsive node to lose its role as decider. */
const stallMs = 450

async function openThreads(cluster: LocalCluster, count: number): Promise<Worker[]> {
  const threads = Array.from({ length: count }, (_, at) => {
    const workerData = { url, handle: cluster.handle(), name: `thread ${at}` }
    return new Worker(new URL('./exact-client.mjs', import.meta.url), { workerData })
  })
  onTestFinished(async () => {
    await Promise.all(threads.map((thread) => thread.terminate()))
  })
  await Promise.all(threads.map((thread) => once(thread, 'message')))
  return threads
}

async function askAll<R>(threads: readonly Worker[], order: object): Promise<R[]> {
  return Promise.all(
    threads.map(async (thread) => {
      thread.postMessage(order)
      const [answer] = await once(thread, 'message')
      return answer as R
    }),
  )
}

/**
 * Injects faults until the promise `until` settles, each one only when all nodes are up. Returns the number
 * of faults.
 */
async function injectFaults(cluster: LocalCluster, seed: number, until: Promise<unknown>): Promise<number> {
  const random = seededRandom(seed)
  let isOver = false
  void until.finally(() => {
    isOver = true
  })
  let hurts = 0
  while (!isOver) {
    await sleep(50 + random() * 400)
    // With two nodes down, keys have no quorum, and no request succeeds.
    if (cluster.status().nodes.some(({ state, complete }) => state !== 'up' || !complete)) continue
    const node = 1 + randomBelow(random, 4)
    const what = randomBelow(random, 3)
    hurts++
    if (what === 0) cluster.faults.kill(node)
    else if (what === 1) await cluster.faults.stall(node, stallMs).catch(() => {})
    else {
      cluster.faults.isolate(node)
      await sleep(200)
      cluster.faults.heal()
    }
  }
  return hurts
}

/** Reads the value, and retries until enough nodes are up again. */
async function readAtLast<T>(bucket: Bucket<T>, key: string): Promise<GetResult<T>> {
  for (let tries = 1; ; tries++) {
    try {
      return await bucket.get(key)
    } catch (error) {
      if (tries === 100) throw error
      await sleep(100)
    }
  }
}

const options = { nodes: 4, conflicts: 'last-write-wins' } as const

/** Checks that each lock has at most one winner, and that its value names the winner. */
export async function raceForLocks(seed: number, races: number, contenders: number) {
  const cluster = await openCluster({ ...options, dir: temporary() })
  const locks = cluster.bucket<string>('locks', { exact: true, durability: 'os' })
  const threads = await openThreads(cluster, contenders)
  const racing = askAll<string>(threads, { order: 'locks', races, atOnce: 16 })
  const hurts = await injectFaults(cluster, seed, racing)
  const outcomes = await racing
  const seen = { won: 0, unknown: 0, refused: 0, hurts }
  for (let race = 0; race < races; race++) {
    const each = outcomes.map((all) => all[race])
    const winners = each.flatMap((outcome, at) => (outcome === '1' ? [`thread ${at}`] : []))
    const maybe = each.flatMap((outcome, at) => (outcome === '?' ? [`thread ${at}`] : []))
    seen.won += winners.length
    seen.unknown += maybe.length
    seen.refused += each.filter((outcome) => outcome === '-').length
    expect(winners.length, `lock ${race}: ${each.join(' ')}`).toBeLessThanOrEqual(1)
    const { value } = await readAtLast(locks, `lock ${race}`)
    const holders = winners.length === 1 ? winners : [...maybe, ...(each.includes('0') ? [] : [undefined])]
    expect(holders, `lock ${race}: ${each.join(' ')}`).toContain(value)
  }
  return seen
}

/**
 * Checks that the stock fell once for every acknowledged purchase, and otherwise only for indeterminate ones.
 */
export async function sellStock(seed: number, pieces: number, buyers: number) {
  const cluster = await openCluster({ ...options, dir: temporary() })
  const stock = cluster.bucket<number>('stock', { exact: true, durability: 'os' })
  await stock.put('lamp', pieces)
  const threads = await openThreads(cluster, buyers)
  const buying = askAll<{ bought: number; unknown: number; refused: number }>(threads, { order: 'buy' })
  const hurts = await injectFaults(cluster, seed, buying)
  const all = await buying
  const sum = (what: 'bought' | 'unknown' | 'refused') => all.reduce((total, each) => total + each[what], 0)
  const seen = { bought: sum('bought'), unknown: sum('unknown'), refused: sum('refused'), hurts }
  expect((await readAtLast(stock, 'lamp')).value).toBe(0)
  expect(seen.bought, JSON.stringify(seen)).toBeLessThanOrEqual(pieces)
  expect(seen.bought + seen.unknown, JSON.stringify(seen)).toBeGreaterThanOrEqual(pieces)
  return seen
}
