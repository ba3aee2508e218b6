// Membership changes (Dynamo 4.8.1, 4.9, 6.2). `commit` issues a plan through one of the nodes, which stores
// it and spreads it by gossip. This thread also learns of every change by gossip, starts any new nodes, and
// tells the claimant to move partitions. A node that has left is stopped once no thread considers it a
// member.
//
// Invariants: the ring undergoes one change at a time, and later membership changes wait until it is
// complete. A ring is used only after it is on disk.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { JoinOptions, PlanOptions } from '../../client/api/operator.js'
import type { Plan } from '../../client/api/reports.js'
import { checkInteger, checkOptions, invalidOption, onUse } from '../../client/arguments/option-checks.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import type { MemberChange } from '../../core/membership/change.js'
import { nextOwners, ringOf } from '../../core/membership/fold.js'
import {
  appendChange,
  decodeHistory,
  emptyHistory,
  encodeHistory,
  type History,
  membersOf,
  mergeHistories,
} from '../../core/membership/history.js'
import { describePlan, memoizedRebalance } from '../../core/ring/planning/rebalance.js'
import {
  type Ring,
  remainingNodeCount,
  ringFromJson,
  ringToJson,
  widenedOrMoved,
} from '../../core/ring/ring.js'
import { clearTimeout, setImmediate, setTimeout, wall } from '../../runtime/threads/clock.js'
import type { Machine } from '../../runtime/threads/machine.js'
import {
  corruptFile,
  type DataDirectory,
  type DirectoryFiles,
  ringFile,
} from '../../storage/data-directory.js'
import type { DiskSteps } from '../../storage/disk-steps.js'

/** The delay from adopting a ring without a node to stopping the node. By then, all threads use that ring. */
const leaveMs: Millis = 10_000
/** The pause before a failed write of the ring is retried. */
const retryMs: Millis = 1_000

export interface RingState {
  readonly ring: Ring
  /** All known changes. */
  readonly history: History
  /** The changes that have already been applied to the ring. */
  readonly settled: History
}

/** Returns the stored ring, or undefined if there is none and the first placement still holds. */
export function readRing(directory: DirectoryFiles | undefined): RingState | undefined {
  if (directory === undefined) return undefined
  const { path, identity } = directory
  const found = directory.readJson(ringFile) as Record<string, unknown> | undefined
  if (found === undefined) {
    if (identity.nodesAtFirst === undefined) return undefined
    throw corruptFile(path, ringFile, ': it is missing, and partitions have moved')
  }
  try {
    const read = (text: unknown) => decodeHistory(Buffer.from(String(text), 'base64'))
    const history = read(found['history'])
    const settled = found['settled'] === undefined ? history : read(found['settled'])
    const ring = ringFromJson(found['ring'])
    const isOurs = (['partitions', 'hash', 'seed'] as const).every(
      (name) => String(ring[name]) === String(identity[name]),
    )
    if (isOurs) return { ring, history, settled }
    throw new RingspunError('data-dir-invalid', `${path}/${ringFile} belongs to another cluster`)
  } catch (error) {
    if (error instanceof RingspunError) throw error
    throw corruptFile(path, ringFile, '', error)
  }
}

export function foundingHistory(nodes: readonly NodeId[]): History {
  const joins = nodes.map((node) => ({ kind: 'join', node, weight: 1, host: '', zone: '' }) as const)
  return appendChange(emptyHistory, issuerOf(nodes), wall(), joins)
}

/** This thread issues its plans in the name of the first member. */
function issuerOf(nodes: readonly NodeId[]): NodeId {
  return nodes[0] as NodeId
}

interface MembershipPorts {
  readonly machine: Machine
  readonly directory: DataDirectory | undefined
  readonly buckets: Buckets
  /** Tells the claimant to move partitions to these owners. */
  readonly beginChange: (owners: Uint16Array) => void
  /** Asks a node to issue changes. Resolves when the node has stored them. */
  readonly issue: (changes: readonly MemberChange[]) => Promise<unknown>
  /** Called when a ring from the claimant is on disk. */
  readonly stored: (ring: Ring, before: Ring) => void
  /** Asks the managed buckets to fit `replicasMax`. They call `beginNextChange` when they do. */
  readonly shrinks: () => void
  /** Whether a departed node's folder may still have hints. A new node with its number would delete them. */
  readonly hasDepartedHints: (node: NodeId) => boolean
  /** Stops and removes a node. */
  readonly remove: (node: NodeId) => void
  readonly log: (level: 'info' | 'warn' | 'error', text: string) => void
}

export class Membership {
  ring: Ring
  history: History
  private settled: History
  private readonly rebalance = memoizedRebalance()
  private staged: Staged | undefined
  /** An update that is not on disk yet, and therefore not in force. */
  private unstored: Partial<Pick<RingState, 'ring' | 'history'>> | undefined
  /** Why `unstored` could not be written. */
  private failure: RingspunError | undefined
  private retry: NodeJS.Timeout | undefined
  private committing = false
  /** The plan of a `commit` call that has not returned yet. The history may not have it. */
  private committed: Staged | undefined
  /** True while new nodes are starting for the next change. */
  private startsNodes = false
  private closed = false
  /**
   * The `commit` calls that are waiting for their change to start. Each callback returns true once it has
   * settled its call.
   */
  private waiting: (() => boolean)[] = []
  /** The nodes that have left, each with the timer that starts its removal. */
  private readonly leaving = new Map<NodeId, NodeJS.Timeout>()

  constructor(
    kept: RingState,
    private readonly ports: MembershipPorts,
  ) {
    this.ring = kept.ring
    this.history = kept.history
    this.settled = kept.settled
  }

  /** Stores a ring from the claimant, which notifies the nodes only after `ports.stored`. */
  keep(ring: Ring): void {
    this.unstored = { ...this.unstored, ring }
    this.storeUpdate()
  }

  /**
   * Merges changes that were received by gossip. The nodes have already stored them, but they start only once
   * this thread has stored them too.
   */
  merge(history: History): void {
    const known = this.unstored?.history ?? this.history
    const merged = mergeHistories(known, history)
    if (merged === known) return
    this.unstored = { ...this.unstored, history: merged }
    this.storeUpdate()
  }

  *write(ring: Ring = this.ring, history: History = this.history): DiskSteps {
    const { directory } = this.ports
    const text = (each: History) => Buffer.from(encodeHistory(each)).toString('base64')
    const kept = { ring: ringToJson(ring), history: text(history), settled: text(this.settled) }
    if (directory !== undefined) yield* directory.steps.writeJson(ringFile, kept)
  }

  private storeUpdate(): void {
    void this.ports.buckets.queue.run(this.updateSteps())
  }

  /** While the disk fails, requests keep using the stored ring, and the write is retried. */
  private *updateSteps(): DiskSteps {
    const { directory, buckets } = this.ports
    const update = this.unstored
    if (update === undefined) return
    const { history } = update
    // Bucket properties go through the same queue, so no n can rise between this check and the new ring.
    const ring = update.ring && widenedOrMoved(this.ring, update.ring, buckets.replicasMax())
    clearTimeout(this.retry)
    try {
      yield* this.write(ring, history)
      if (directory && ring && ring.change === undefined) yield* directory.steps.setNodes(ring.nodes.length)
    } catch (error) {
      return this.storeLater(error as Error)
    }
    // A newer update includes this one, and takes effect with the write that it has queued.
    if (this.unstored !== update) return
    this.unstored = undefined
    this.failure = undefined
    if (history !== undefined) this.history = history
    if (ring !== undefined) this.useRing(ring)
    if (history !== undefined) void this.beginNextChange()
  }

  private storeLater(cause: Error): void {
    const reason = `the membership change is paused, and continues when it can be stored: ${cause.message}`
    if (this.failure?.message !== reason) this.ports.log('error', reason)
    this.failure = new RingspunError('storage-failed', reason, {}, cause)
    this.checkWaiting()
    if (!this.closed) this.retry = setTimeout(() => this.storeUpdate(), retryMs).unref()
  }

  private useRing(ring: Ring): void {
    const before = this.ring
    this.ring = ring
    this.checkWaiting()
    this.ports.stored(ring, before)
    if (ring.change !== undefined) return
    setImmediate(() => void this.beginNextChange())
    const gone = before.nodes.filter((node) => !ring.nodes.includes(node))
    for (const node of gone) this.removeLater(node)
    this.ports.log('info', `ring epoch ${ring.epoch} has the nodes ${ring.nodes.join(' ')}`)
  }

  /** Starts a change that the previous process had stored, but not begun. */
  resume(): void {
    if (this.history.entries.length > this.settled.entries.length) void this.beginNextChange()
  }

  /** Starts the next change that the history calls for, unless another is in progress. */
  async beginNextChange(): Promise<void> {
    if (this.closed || this.startsNodes || this.isChanging) return
    const { history, ports } = this
    const members = membersOf(history).length
    if (members < ports.buckets.replicasMax() && members >= ports.buckets.nodesMin()) return ports.shrinks()
    const now = { history: this.settled, ring: this.ring }
    const owners = nextOwners(now, history, this.rebalance, ports.buckets.replicasMax())
    if (owners === undefined) {
      this.settled = history
      return this.checkWaiting()
    }
    this.startsNodes = true
    try {
      for (const node of new Set(owners)) if (!ports.machine.has(node)) await ports.machine.add(node)
    } catch (error) {
      ports.log('error', `a new node could not start: ${(error as Error).message}`)
      return
    } finally {
      this.startsNodes = false
    }
    this.settled = history
    ports.beginChange(owners)
  }

  /** The number of nodes that are in the ring, and that no committed change removes. */
  get memberCount(): number {
    const known = Math.min(remainingNodeCount(this.ring), membersOf(this.history).length)
    return Math.min(known, this.committed?.members ?? known)
  }

  /**
   * The most replicas that a managed bucket may have now. It waits for a ring change rather than widen it.
   */
  get replicasMax(): number {
    const { owners, change } = this.ring
    return Math.min(change?.copies ?? new Set(owners).size, membersOf(this.history).length)
  }

  private get isChanging(): boolean {
    return this.ring.change !== undefined || this.unstored !== undefined
  }

  private checkWaiting(): void {
    this.waiting = this.waiting.filter((isDone) => !isDone())
  }

  /** A new node must not get such a node's number, or it would be stopped and its data deleted. */
  private isBeingRemoved(node: NodeId): boolean {
    return this.leaving.has(node) && this.ports.machine.status.state(node) !== 'none'
  }

  private removeLater(node: NodeId): void {
    this.leaving.set(node, setTimeout(() => this.ports.remove(node), leaveMs).unref())
  }

  close(): void {
    this.closed = true
    clearTimeout(this.retry)
    for (const timer of this.leaving.values()) clearTimeout(timer)
  }

  plan(options: PlanOptions): Plan {
    if (this.isChanging || this.committing) {
      throw new RingspunError(
        'membership-invalid',
        'an earlier membership change is still in progress: wait until its transfers finish',
      )
    }
    const changes = this.changesOf(options)
    const history = appendChange(this.history, issuerOf(this.ring.nodes), wall(), changes)
    const { ring } = this
    const target = ringOf(history, ring, this.rebalance, { history: this.history, ring })
    if (target === undefined) throw new RingspunError('membership-invalid', 'no node would be left')
    const members = membersOf(history)
    this.checkMembers(members.length)
    const report = describePlan(ring.owners, target.owners, membersOf(this.history), members, ring.copies)
    const { status } = this.ports.machine
    const totalBytes = ring.nodes.reduce((sum, node) => sum + status.counter(node, 'bufferBytes'), 0)
    const bytes = Math.round((report.replicaMoves * totalBytes) / (ring.partitions * ring.copies))
    const { violations } = report
    const plan: Plan = {
      changes: changes.map((change) => ({ ...change })),
      moved: report.moved,
      replicaMoves: report.replicaMoves,
      bytes,
      balanceBefore: report.balance.before,
      balanceAfter: report.balance.after,
      violationsBefore: { ...violations.before },
      violationsAfter: { ...violations.after },
      nodes: report.perNode,
    }
    this.staged = { plan, changes, joined: [...new Set(target.owners)], members: members.length }
    return plan
  }

  private checkMembers(nodes: number): void {
    const replicaCount = this.ports.buckets.nodesMin()
    if (nodes >= replicaCount) return
    const reason = `${replicaCount} replicas need as many nodes, but only ${nodes} would be left`
    throw new RingspunError('membership-invalid', reason, { nodes, copies: replicaCount })
  }

  private changesOf(options: PlanOptions): MemberChange[] {
    checkOptions(options, { join: onUse, leave: onUse, replace: onUse, weight: onUse }, 'plan')
    const changes: MemberChange[] = []
    const taken = new Set(this.ring.nodes)
    const fresh = (): NodeId => {
      let node = 1
      while (taken.has(node) || this.isBeingRemoved(node) || this.ports.hasDepartedHints(node)) node++
      if (node > limits.nodesMax) {
        throw new RingspunError('membership-invalid', `a cluster must have at most ${limits.nodesMax} nodes`)
      }
      taken.add(node)
      return node
    }
    const joins =
      typeof options.join === 'number'
        ? Array.from({ length: checkInteger('join', options.join, 1, limits.nodesMax) }, () => ({}))
        : listOf('join', options.join)
    for (const join of joins) changes.push({ kind: 'join', node: fresh(), ...memberOf(join) })
    for (const node of listOf('leave', options.leave)) changes.push({ kind: 'leave', node })
    for (const { node, ...successor } of listOf('replace', options.replace)) {
      changes.push({ kind: 'replace', node, successor: fresh(), ...memberOf(successor) })
    }
    for (const { node, weight } of listOf('weight', options.weight))
      changes.push({ kind: 'weight', node, weight })
    return changes
  }

  /** Resolves when the claimant has started on these changes, or they turn out not to affect the ring. */
  private whenBegun(changes: readonly MemberChange[]): Promise<void> {
    const text = JSON.stringify(changes)
    const isSettled = () => this.settled.entries.some((entry) => JSON.stringify(entry.changes) === text)
    return new Promise((resolve, reject) => {
      const late = setTimeout(() => {
        const reason = `the change is stored, but did not start within ${begunMsMax / 1000} seconds: it will start automatically`
        reject(new RingspunError('deadline', reason, { seconds: begunMsMax / 1000 }))
      }, begunMsMax)
      this.waiting.push(() => {
        const { failure } = this
        if (failure === undefined && (!isSettled() || this.startsNodes || this.unstored?.ring)) return false
        clearTimeout(late)
        if (failure === undefined) resolve()
        else reject(failure)
        return true
      })
      this.checkWaiting()
    })
  }

  async commit(): Promise<Plan> {
    const { staged } = this
    if (staged === undefined)
      throw new RingspunError('membership-invalid', 'there is no plan to commit: call plan first')
    this.staged = undefined
    this.committed = staged
    try {
      await this.issue(staged)
      await this.whenBegun(staged.changes)
    } finally {
      if (this.committed === staged) this.committed = undefined
    }
    return staged.plan
  }

  private async issue(staged: Staged): Promise<void> {
    const { ports } = this
    this.committing = true
    const added = staged.joined.filter((node) => !ports.machine.has(node))
    try {
      for (const node of added) await ports.machine.add(node)
      // A bucket's n may have risen since the plan was made.
      await ports.buckets.queue.drained()
      this.checkMembers(staged.members)
      await ports.issue(staged.changes)
    } catch (error) {
      // If the change was issued after all, `beginNextChange` starts these nodes again.
      for (const node of added) ports.remove(node)
      throw error
    } finally {
      this.committing = false
    }
  }
}

interface Staged {
  readonly plan: Plan
  readonly changes: readonly MemberChange[]
  readonly joined: readonly NodeId[]
  /** The number of members after the change. */
  readonly members: number
}

/**
 * The timeout from issuing a change until it starts. It covers starting new nodes, a round of gossip, and the
 * end of an earlier change.
 */
const begunMsMax: Millis = 60_000

function listOf<T>(name: string, given: Iterable<T> | undefined): T[] {
  const items = given ?? []
  const list = typeof items === 'object' && Symbol.iterator in items ? [...items] : undefined
  if (list?.every((item) => item !== null && item !== undefined)) return list
  throw invalidOption(name, 'an array of nodes', given)
}

export function memberOf(join: JoinOptions): { weight: number; host: string; zone: string } {
  checkOptions(join, { weight: onUse, host: onUse, zone: onUse }, 'join')
  return { weight: join.weight ?? 1, host: join.host ?? '', zone: join.zone ?? '' }
}
