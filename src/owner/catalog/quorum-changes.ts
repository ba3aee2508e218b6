// Takes an application's bucket through the transition in core/quorum/transition.ts when its n or r changes,
// or the w of an exact one, whether by a call or by new cluster defaults. The catalog has the new properties
// from the start, and the joint quorums override them (runtime/shared/quorum-table.ts). It runs in the owning
// thread.
//
// Invariants: joint quorums are on disk before the properties that need them. They end only after every
// version that was written before them, including hints and tombstones, has reached all replicas.

import { assert } from '../../base/assert.js'
import { RingspunError } from '../../base/errors.js'
import { bucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { type Clock, sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api/api.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import { isDecidedLocally, needsCopy } from '../../client/catalog/exact-changes.js'
import { fitDefaults, hasTunableQuorums } from '../../client/catalog/given-properties.js'
import {
  type ChangedQuorums,
  jointQuorums,
  jointRead,
  needsTransition,
  type ReadQuorum,
} from '../../core/quorum/transition.js'
import { otherBuckets, type QuorumTable } from '../../runtime/shared/quorum-table.js'
import type { DiskSteps } from '../../storage/disk-steps.js'
import type { Origin, QuorumStore, Transition } from './quorums-file.js'

const retryMs: Millis = 1_000

export interface QuorumPorts {
  readonly buckets: Buckets
  readonly store: QuorumStore | undefined
  readonly table: QuorumTable
  readonly clock: Clock
  readonly partitions: number
  /** The number of nodes that are not leaving. */
  readonly nodes: () => number
  /** Resolves to whether all nodes are up and complete soon, with no hints and no moving partitions. */
  readonly untilSettled: () => Promise<boolean>
  /** Copies the bucket to n replicas. After each partition, it continues only if `copied` returns true. */
  readonly copy: (name: string, n: number, copied: () => boolean) => Promise<unknown>
  readonly progress: (partitionsLeft: number) => void
  readonly ended: () => void
}

function originOf(buckets: Buckets, name: string, n: number): Origin {
  return { n, generation: buckets.generations.storedOf(name) }
}

/** A stored transition outlasts a drop of its bucket. */
function isOutdated({ generations }: Buckets, name: string, origin: Origin | undefined): boolean {
  return origin !== undefined && origin.generation !== generations.storedOf(name)
}

/** Returns the number of replicas to which every write of the bucket was sent. */
export function replicasWritten(buckets: Buckets, name: string, transition: Transition | undefined): number {
  const properties = buckets.inspect(name)
  const origin = transition?.origin
  const applies = !isOutdated(buckets, name, origin) && hasTunableQuorums(name, properties)
  return applies && origin !== undefined ? origin.n : properties.n
}

/** Returns the quorums that override those of the bucket's requests. */
function entryOf(own: BucketProperties, joint: ReadQuorum | undefined): ChangedQuorums {
  const isJoint = joint !== undefined
  if (isDecidedLocally(own)) return { ...jointQuorums(joint ?? own, own), isJoint }
  const { n, r } = joint ?? own
  return { n, r, isJoint, isMemoryOnly: own.durability === 'memory' }
}

export class QuorumChanges {
  /** Every change creates a new value, which voids a copy that is in progress. */
  private readonly joint = new Map<string, Transition>()
  private lowered = new Set<string>()
  private pass: Promise<void> | undefined
  private isRunning = false
  private isWorking = false

  constructor(private readonly ports: QuorumPorts) {}

  /** The most replicas that a bucket in transition has, or 0. */
  get replicasMax(): number {
    return [...this.joint.values()].reduce((most, { n }) => Math.max(most, n), 0)
  }

  replicasWritten(name: string): number {
    return replicasWritten(this.ports.buckets, name, this.joint.get(name))
  }

  /** Finds the unfinished transitions, and those that new defaults require. Returns true for new defaults. */
  load(): boolean {
    const { buckets, store } = this.ports
    const { defaults } = buckets.settings
    const record = store?.load() ?? { defaults: [], joint: [], lowered: [] }
    const earlier = record.defaults.filter(({ n, r }) => n !== defaults.n || r !== defaults.r)
    const areDefaultsUnused = earlier.length === record.defaults.length
    const stored = new Map(record.joint)
    for (const [name, given] of buckets.allGiven()) {
      const to = buckets.get(name)
      const befores = earlier.map((each) => ({ ...fitDefaults({ ...defaults, ...each }, given), ...given }))
      const unfinished = stored.get(name) ?? stored.get(otherBuckets)
      // An earlier release drops an exact bucket's transition from the record, but not from the catalog.
      const pending = [unfinished ?? [], buckets.jointReads.get(name) ?? []].flat()
      const froms = [...pending, ...befores.filter((from) => needsTransition(from, to))]
      if (froms.length === 0 || !hasTunableQuorums(name, to)) continue
      // An earlier release may have written with the new quorums, and the reads must find those writes too.
      const n = Math.min(this.ports.nodes(), Math.max(to.n, ...froms.map((from) => from.n)))
      const r = Math.max(...[to, ...froms].map((each) => each.r + n - each.n))
      const used = areDefaultsUnused && unfinished === undefined ? befores : [...befores, to]
      const origin = originOf(buckets, name, Math.min(...used.map((each) => each.n)))
      const continues = unfinished !== undefined && !isOutdated(buckets, name, unfinished.origin)
      this.begin(name, { n, r, origin: continues ? unfinished.origin : origin }, to)
    }
    this.lowered = new Set(record.lowered)
    for (const name of this.lowered) this.publish(name)
    return earlier.length > 0
  }

  /** Called once the nodes are up, and have reported the buckets that the catalog did not list. */
  async start(): Promise<void> {
    // A cluster must open on a full disk too. The next open then finds the same transitions.
    if (this.load()) await this.ports.buckets.queue.run(this.save(this.joint)).catch(() => {})
    this.isRunning = true
    void this.work()
  }

  close(): void {
    this.isRunning = false
  }

  /** Runs before the new properties of an existing bucket are stored. */
  *prepare(name: string, from: BucketProperties, to: BucketProperties): DiskSteps {
    if (from.exact) this.followExact(name, from, to)
    if (!hasTunableQuorums(name, to)) return
    // A later ring change may leave durable copies behind, which would outlive the bucket's tombstones.
    const leavesDisk = from.durability !== 'memory' && to.durability === 'memory'
    if (leavesDisk) this.lowered.add(name)
    const isListed = leavesDisk || (from.exact && !to.exact)
    if (!needsCopy(from, to)) return isListed ? yield* this.save(this.joint) : undefined
    const current = this.joint.get(name) ?? { ...from, origin: originOf(this.ports.buckets, name, from.n) }
    const joint = { ...jointRead(jointRead(current, from), to), origin: current.origin }
    assert(joint.n - joint.r <= current.n - current.r, 'a joint read skips no more replicas than an old read')
    yield* this.save(new Map(this.joint).set(name, joint))
    this.begin(name, joint, to)
    void this.work()
  }

  /** Gives an exact bucket an entry in the table, by which its deciders recognize outdated requests. */
  private followExact(name: string, from: BucketProperties, to: BucketProperties): void {
    const refuse = (why: string) =>
      new RingspunError('unavailable', `bucket ${name} was not changed, because ${why}`, { bucket: name })
    if (!hasTunableQuorums(name, to)) {
      if (this.joint.has(name)) throw refuse('it is still being copied for its new quorums')
      return
    }
    if (!isDecidedLocally(from) || (to.exact && !needsCopy(from, to))) return
    if (!this.ports.table.fits(name))
      throw refuse(`the quorums of ${limits.changedBucketsMax} buckets have changed already`)
    this.lowered.add(name)
    this.publish(name)
  }

  private begin(name: string, joint: Transition, to: ReadQuorum): void {
    assert(joint.r >= 1 && joint.r <= joint.n, 'a joint read asks between 1 and n replicas')
    assert(joint.n >= to.n && joint.r >= to.r, 'joint quorums include the new ones')
    this.joint.set(name, joint)
    this.ports.buckets.jointReads.set(name, joint)
    this.publish(name)
  }

  /** Called whenever a bucket has been changed or dropped. */
  publish(name: string): void {
    const { buckets, table, partitions } = this.ports
    const own = buckets.find(name)
    const isTunable = own !== undefined && hasTunableQuorums(name, own)
    if (!isTunable) for (const names of [this.joint, this.lowered, buckets.jointReads]) names.delete(name)
    const joint = this.joint.get(name)
    if (joint === undefined && !this.lowered.has(name) && table.of(bucketPrefix(name)) === undefined) return
    const wasExact = buckets.givenOf(name)?.exact === false
    // The entry outlasts the transition, because a slow client may still send requests with the old n.
    table.set(name, isTunable ? { ...entryOf(own, joint), wasExact } : undefined)
    if (!table.fits(name) || this.joint.size === 0) {
      const n = buckets.replicasMax()
      table.set(otherBuckets, this.joint.size > 0 ? { n, r: n, isJoint: true } : undefined)
    }
    this.ports.progress(this.joint.size * partitions)
  }

  /** Resolves when every transition has ended, or has been found unable to end for now. */
  async finish(): Promise<void> {
    await this.ports.buckets.queue.drained()
    // A pass that is already running may miss the latest change.
    await this.pass
    await this.runPass()
  }

  private async work(): Promise<void> {
    if (this.isWorking) return
    this.isWorking = true
    while (this.isRunning && this.joint.size > 0) {
      await this.runPass()
      if (this.joint.size > 0) await sleep(this.ports.clock, retryMs)
    }
    this.isWorking = false
  }

  private runPass(): Promise<void> {
    this.pass ??= this.copyAll().finally(() => {
      this.pass = undefined
    })
    return this.pass
  }

  private async copyAll(): Promise<void> {
    const { buckets, partitions, untilSettled, copy, progress } = this.ports
    for (const [name, joint] of this.joint) {
      const isCurrent = () => this.isRunning && this.joint.get(name) === joint
      let done = 0
      const copied = () => {
        // The last partition counts only when the transition has ended.
        if (isCurrent() && ++done < partitions) progress(this.joint.size * partitions - done)
        return isCurrent()
      }
      try {
        // Writes use the new properties only once those are stored.
        await buckets.queue.drained()
        if (!this.isRunning || !(await untilSettled())) return
        await copy(name, joint.n, copied)
        if (isCurrent() && (await untilSettled())) await buckets.queue.run(this.end(name, isCurrent))
      } catch (error) {
        const text = `copying bucket ${name} failed, and is retried: ${(error as Error).message}`
        if (isCurrent()) buckets.settings.log('warn', text)
      }
    }
  }

  private *end(name: string, isCurrent: () => boolean): DiskSteps {
    const { buckets, ended } = this.ports
    if (!isCurrent()) return
    const { n, r } = buckets.get(name)
    const joint = this.joint.get(name)
    assert(joint !== undefined && joint.n >= n, 'a transition has copied the bucket to all its replicas')
    if (n < joint.n) this.lowered.add(name)
    buckets.jointReads.delete(name)
    if (isDecidedLocally(buckets.get(name))) yield* buckets.save()
    yield* this.save([...this.joint].filter(([other]) => other !== name))
    assert(this.joint.get(name) === joint, 'the disk queue keeps other changes out while a transition ends')
    this.joint.delete(name)
    this.publish(name)
    buckets.settings.log('info', `bucket ${name} has been copied, and now uses n = ${n} and r = ${r}`)
    ended()
  }

  private *save(joint: Iterable<[string, Transition]>): DiskSteps {
    const { store, buckets } = this.ports
    const { n, r } = buckets.settings.defaults
    if (store !== undefined)
      yield* store.save({ defaults: [{ n, r }], joint: [...joint], lowered: [...this.lowered] })
  }
}
