// The final phase of a run. All faults are healed. Within a bounded time, the replicas must then be equal,
// all hints delivered, the ring complete, and every acknowledged write either present or replaced.
//
// A new invariant on the final state belongs in `firstProblem` if the cluster needs time to satisfy it, and
// otherwise in `compareWithHistory`.

import type { Millis, Partition } from '../../base/units.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings, sameObject } from '../../core/versions/read.js'
import { ClearedKeys } from '../../runtime/shared/generations.js'
import type { ApplicationWorkload } from './application.js'
import type { Checks } from './checks.js'
import { internalKey, keyOf } from './client.js'
import type { Counting } from './counting.js'
import { describe } from './judge.js'
import type { Nemesis } from './nemesis.js'
import { foundOf } from './oracle.js'
import { objectsOf } from './recount.js'
import { copiesOf, corrupt, intactCopyOf } from './replicas.js'
import type { Sessions } from './sessions.js'
import type { World } from './world.js'

/** The cluster must recover within this time after the last fault. */
const settleMsMax: Millis = 240_000
const checkEveryMs: Millis = 2_000
/**
 * Key counts are updated for expiry ten times per second. They are therefore compared only when no key
 * expires within this time before or after the present.
 */
const countLagMs: Millis = 200

export class Ending {
  constructor(
    private readonly world: World,
    private readonly sessions: Sessions,
    private readonly checks: Checks,
    private readonly nemesis: Nemesis,
    private readonly applying: ApplicationWorkload | undefined,
    private readonly counting: Counting,
  ) {}

  run(): void {
    const { world, nemesis, checks, sessions } = this
    nemesis.heal()
    world.runUntil(() => sessions.open.size === 0, 90_000)
    for (const request of sessions.open) {
      // A request through a node's gateway is exempt, because a real client would see its connection close if
      // that node died.
      if (request.via === 0)
        checks.fail('a request was answered late or never', `${request.message.type} #${request.id}`)
    }
    let wrong: string | undefined = 'not checked yet'
    for (let waited = 0; waited < settleMsMax && wrong !== undefined; waited += checkEveryMs) {
      world.pass(checkEveryMs)
      checks.checkLimits()
      wrong = this.firstProblem()
      // Only a read detects and repairs a replica that the disk corrupted.
      if (wrong?.includes(corrupt)) this.readAll()
    }
    if (wrong !== undefined) {
      const [check, text] = wrong.split('|') as ['replicas differ', string]
      checks.fail(check, text)
    } else this.compareCount()
    this.compareWithHistory()
    this.checkExact()
  }

  /** Checks that the history of each key in the exact bucket is linearizable. */
  private checkExact(): void {
    const { world, sessions, checks } = this
    const { exact, open, oracle } = sessions
    sessions.rereadExact()
    world.runUntil(() => open.size === 0, 90_000)
    for (const key of exact.keys) {
      const problem = oracle.isCleared(key) ? undefined : exact.problemOf(key)
      if (problem !== undefined) checks.fail('an exact bucket is not linearizable', problem)
    }
  }

  /** Checks the key count. Once equal, replicas must know the number of live keys without reading them. */
  private compareCount(): void {
    const { world, checks } = this
    const prefix = internalKey(this.sessions.present(''))
    const isExpiring = () =>
      this.countLive(prefix, [], -countLagMs) !== this.countLive(prefix, [], countLagMs)
    while (isExpiring()) world.pass(countLagMs)
    const request = world.client.countKeys(prefix, Math.min(2, world.replicaCount))
    world.runUntil(() => request.response !== undefined, 10_000)
    const { response } = request
    if (response?.type !== 'tally-answered')
      return checks.fail('an account is wrong', `the count failed: ${response?.type}`)
    const { keys, unknown } = response
    const live = this.countLive(prefix, unknown)
    if (keys !== live) checks.fail('an account is wrong', `${keys} keys were counted, but ${live} are live`)
  }

  /** Counts the keys that are live `ms` from now, excluding the `unknown` partitions. */
  private countLive(prefix: string, unknown: readonly Partition[], ms: Millis = 0): number {
    const { world } = this
    const at = world.wall() + ms
    let live = 0
    for (const key of this.keys) {
      const internal = internalKey(key)
      // A real client would read the unknown partitions, such as those whose keys have expired only in the
      // store.
      const isCounted = !unknown.includes(partitionOf(world.ring, hashOf(world.ring, internal)))
      if (!internal.startsWith(prefix) || !isCounted) continue
      const object = intactCopyOf(world, key)
      if (object !== undefined && liveSiblings(object, at).length > 0) live++
    }
    return live
  }

  /** Returns the first unmet condition as `check|text`, or undefined. */
  private firstProblem(): string | undefined {
    const { world } = this
    if (!world.whole) return `the cluster is not whole|${this.nodeStates()}`
    if (world.ring.change !== undefined) return `the ring is wrong|it is still changing: ${this.transfers()}`
    const wrong = this.ringProblem()
    if (wrong !== undefined) return wrong
    for (const { node, dispatcher } of world.nodes.values()) {
      const kept = dispatcher?.actors.hints.filter(({ count }) => count > 0) ?? []
      if (kept.length > 0)
        return `hints are left|node ${node} for ${kept.map(({ owner }) => owner).join(' ')}`
    }
    return this.clearedKeys() ?? this.differences()
  }

  /** Every node must have dropped its copies of cleared keys. */
  private clearedKeys(): string | undefined {
    const cleared = new ClearedKeys(this.world.generations)
    for (const node of this.world.nodes.values()) {
      for (const key of objectsOf(node).keys())
        if (cleared.has(key)) return `cleared keys are left|node ${node.node}: ${keyOf(key)}`
    }
    return undefined
  }

  private nodeStates(): string {
    return [...this.world.nodes.values()]
      .map(
        ({ node, dispatcher }) =>
          `${node} ${dispatcher === undefined ? 'down' : dispatcher.catchingUp ? 'catching up' : 'up'}`,
      )
      .join(', ')
  }

  private transfers(): string {
    return this.world.transfers.map(({ stage, reason }) => `${stage}: ${reason}`).join('; ')
  }

  private ringProblem(): string | undefined {
    const { world } = this
    const { ring } = world
    for (let partition = 0; partition < ring.partitions; partition++) {
      const replicas = preferenceList(ring, partition).slice(0, world.replicaCount)
      const distinct = new Set(replicas).size
      const isFull = distinct === Math.min(world.replicaCount, ring.nodes.length)
      if (!isFull || replicas.some((node) => !world.nodes.has(node))) {
        return `the ring is wrong|partition ${partition} is at ${replicas.join(' ')}`
      }
    }
    for (const { node, dispatcher } of world.nodes.values()) {
      if (
        dispatcher !== undefined &&
        dispatcher.cluster.ringEpoch !== ring.epoch &&
        ring.nodes.includes(node)
      ) {
        return `the ring is wrong|node ${node} knows epoch ${dispatcher.cluster.ringEpoch}, not ${ring.epoch}`
      }
    }
    return undefined
  }

  private get keys(): readonly string[] {
    return [...this.sessions.oracle.keys, ...this.counting.keys]
  }

  private readAll(): void {
    const { client, replicaCount } = this.world
    for (const key of this.keys) client.get(key, { r: replicaCount })
  }

  /** Describes the first key whose replicas differ. */
  private differences(): string | undefined {
    const { world } = this
    for (const key of this.keys) {
      const copies = copiesOf(world, key)
      if (copies.includes(corrupt)) return `replicas differ|${key}: ${corrupt}`
      for (const copy of copies as (StoredObject | undefined)[]) {
        if (!sameObject(copy, copies[0] as StoredObject | undefined)) {
          return `replicas differ|${key}: ${copies.map((each) => describe(foundOf(key, each as StoredObject | undefined))).join(' / ')}`
        }
      }
    }
    return undefined
  }

  private compareWithHistory(): void {
    const { world, checks, sessions, counting } = this
    const { oracle } = sessions
    for (const key of counting.keys) counting.compare(key, intactCopyOf(world, key))
    for (const key of oracle.keys) {
      const object = intactCopyOf(world, key)
      const found = foundOf(key, object)
      checks.judge.checkFound(found, object)
      const complaint = this.applying?.problemWith(sessions, key, object)
      if (complaint !== undefined) checks.fail('the application says so', `${key}: ${complaint}`)
      for (const write of oracle.writesOf(key))
        if (oracle.survives(write)) checks.judge.checkSurvivor(write, found)
    }
  }
}
