// Checks the responses that clients receive, and the state of the nodes, against the oracle's history of
// writes. The checks never query an actor. They only observe requests, responses, messages, memory and disks.
//
// To add an invariant, give it a name in check-name.ts, and call `fail` with that name where a violation is
// observable:
// - here, for responses to clients and for conditions that must always hold (`checkLimits` runs once per
//   virtual second)
// - in promises/, for what an acknowledgement or a read claims about the nodes
// - in invariant-checker.ts, for other messages between actors
// - in ending.ts, for the state after all faults have ended
//
// Then plant a bug that violates it (test/lab/sim/planted/), to show that the check can fail. If some faults
// suspend the invariant, consult the nemesis (`isCalm`, `ringIsFixed`, `damages`).

import { errorTable } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { printable } from '../../core/protocol/describe.js'
import type { ClientMessage, Envelope } from '../../core/protocol/envelope.js'
import { partitionOf } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import type { CheckName, Fail } from './check-name.js'
import type { SimRequest } from './client.js'
import { wrongFlushedObject } from './flushed-objects.js'
import { InvariantChecker } from './invariant-checker.js'
import { describe, Judge } from './judge.js'
import { wrongList } from './list-check.js'
import type { Nemesis } from './nemesis.js'
import type { SimNode } from './node.js'
import { type Found, idOf, Oracle, type SimWritten } from './oracle.js'
import type { SimOperation } from './plan.js'
import { DurabilityChecker } from './promises/durability.js'
import { Inspector } from './promises/inspector.js'
import { ReadQuorumChecker } from './promises/read-quorums.js'
import { RelayChecker } from './promises/relays.js'
import { ReplicaReadChecker } from './promises/replica-reads.js'
import { heldBy, wrongKeyStats, wrongPublishedStats } from './recount.js'
import { corrupt, decodeReplica } from './replicas.js'
import type { World } from './world.js'

export interface Violation<Check = CheckName> {
  readonly check: Check
  readonly at: Millis
  readonly text: string
}

/** A response may arrive this long after its deadline, because deadlines are checked by periodic sweeps. */
const responseMarginMs = 1_000
const violationsMax = 20
/**
 * After ten seconds, a replica that lost a row stops waiting for peers that are down
 * (docs/internals/anti-entropy.md). This limit is one second less, as a safety margin.
 */
const downSecondsMax = 9

export class Checks {
  readonly violations: Violation[] = []
  readonly judge: Judge
  private readonly durability: DurabilityChecker
  private readonly replicaReads: ReplicaReadChecker
  /** The number of rows that each node had flushed when its flushed objects were last checked. */
  private readonly flushed = new Map<NodeId, number>()
  private readonly dots = new Map<string, string>()
  /** The number of consecutive seconds for which each node has been down. */
  private readonly downSeconds = new Map<NodeId, number>()
  /**
   * Set when a disk has rotted while another node was down for longer than reads wait. Reads may then miss
   * writes until the faults end.
   */
  private hadDoubleFault = false

  constructor(
    private readonly world: World,
    private readonly oracle: Oracle,
    private readonly nemesis: Nemesis,
    private readonly replicaCount: number,
  ) {
    const fail: Fail = (check, text) => this.fail(check, text)
    this.judge = new Judge(oracle, () => nemesis.clockIsTrue, fail)
    const { damages: dataLosses, counts } = nemesis
    const nothingLost = () => dataLosses.length === 0 && !counts.has('rot') && nemesis.ringIsFixed
    const inspector = new Inspector(world, oracle, this.judge)
    this.durability = new DurabilityChecker(world, nemesis, inspector, fail)
    this.replicaReads = new ReplicaReadChecker(world, nemesis, inspector, fail)
    world.observers.push(
      { arrived: (envelope) => this.watch(envelope), started: (node) => this.checkFlushed(node) },
      new InvariantChecker(world, fail, nothingLost),
      new ReadQuorumChecker(world, fail),
      new RelayChecker(world, nemesis, fail),
      this.durability,
      this.replicaReads,
    )
  }

  fail(check: CheckName, text: string): void {
    if (this.violations.length < violationsMax) this.violations.push({ check, at: this.world.now(), text })
  }

  /**
   * Returns the writes that a read starting now must see. While the ring is unchanged, these are the writes
   * whose strict quorum overlaps the read's. Before the first fault, any overlapping quorum suffices.
   */
  mustSee(operation: Pick<SimOperation, 'isStrict' | 'r'>, key: string): SimWritten[] {
    if (!this.nemesis.ringIsFixed && !this.nemesis.isCalm) return []
    if (this.hadDoubleFault && !this.nemesis.isOver) return []
    return this.oracle.writesOf(key).filter((write) => {
      const isStrict = write.isStrict && operation.isStrict
      // Without faults, no write goes to a fallback, so even a sloppy quorum consists of primaries.
      if (!isStrict && !this.nemesis.isCalm) return false
      return operation.r + write.w > this.replicaCount && this.oracle.survives(write)
    })
  }

  checkResponse(request: SimRequest, response: ClientMessage): void {
    const { via, respondedAt = 0, deadline } = request
    // Only the client's own gateway is checked, because a response from a node's gateway can be lost like any
    // other message.
    if (via === 0 && respondedAt > deadline + responseMarginMs) {
      this.fail('a request was answered late or never', `${request.message.type} #${request.id}`)
    }
    if ('code' in response && errorTable[response.code] === undefined) {
      this.fail('an error without a code', `${response.type} ${String(response.code)}`)
    }
  }

  checkRead(
    found: Found,
    object: StoredObject | undefined,
    due: readonly SimWritten[],
    isStrict: boolean,
  ): void {
    // Update the oracle's clock, because a listing omits values that have expired since the last periodic
    // update.
    this.noteWall()
    this.judge.checkFound(found, object)
    if (!isStrict && !this.nemesis.isCalm) return
    const missing = due.filter((write) => this.oracle.survives(write) && this.judge.isMissing(write, found))
    if (missing.length === 0) return
    const names = missing.map(({ id }) => id).join(' ')
    this.fail('a read missed what it must see', `${found.key}: found ${describe(found)}, missing ${names}`)
  }

  /** Checks the result of a read of r replicas from shared memory. */
  checkSharedRead(found: Found, object: StoredObject | undefined, r: number): void {
    this.replicaReads.checkSharedRead(found, r)
    this.checkRead(found, object, this.mustSee({ r, isStrict: true }, found.key), true)
  }

  /** Checks a write at the moment when its client learns that it has succeeded. */
  checkAcknowledged(write: SimWritten): void {
    this.durability.checkWrite(write)
    this.replicaReads.noteWrite(write)
    this.checkConditional(write)
  }

  /**
   * Two puts with the condition `absent` may both succeed only if one followed a delete of the other. This
   * holds while all nodes stay up and all messages arrive.
   */
  private checkConditional(write: SimWritten): void {
    if (!write.isFirst || !this.nemesis.isOnlyLate) return
    // Nodes do not store keys of a cleared generation, so every put finds such a key absent.
    if (this.oracle.isCleared(write.key)) return
    const writes = this.oracle.writesOf(write.key)
    const isOver = ({ id }: SimWritten, before: Millis) =>
      writes.some(
        (each) => each.isDelete && each.fate !== 'refused' && each.at < before && each.covered.has(id),
      )
    for (const other of writes) {
      if (other === write || !other.isFirst || other.fate !== 'ok') continue
      if (isOver(other, write.respondedAt) || isOver(write, other.respondedAt)) continue
      this.fail('two have won', `${write.key}: ${other.id} and ${write.id}`)
    }
  }

  /** Checks, across all messages of the run, that each dot identifies only one write. */
  private watch(envelope: Envelope): void {
    const { message } = envelope
    if (message.type === 'replicate') this.dotsOf(message.key, message.hash, message.object)
    else if (message.type === 'store-hint') this.dotsOf(message.key, message.hash, message.object)
  }

  private dotsOf(key: string, hash: number, bytes: Uint8Array): void {
    const object = decodeReplica(bytes, hash)
    if (object === undefined || object === corrupt) return
    const partition = partitionOf(this.world.ring, hash)
    for (const { dot, deleted, stamp, value, type } of object.siblings) {
      // A merged CRDT value keeps the latest dot, so one dot may have several values.
      if (type !== undefined) continue
      // The partition and the actor together identify one incarnation of a vnode.
      const name = `${partition}.${dot.actor}.${dot.counter}`
      // In an exact bucket, a version may be rewritten with a different timestamp.
      const deletion = Oracle.isExact(key) ? 'deleted' : `deleted ${stamp}`
      const what = `${key} ${deleted ? deletion : idOf(value)}`
      const known = this.dots.get(name)
      if (known === undefined) this.dots.set(name, what)
      else if (known !== what)
        this.fail('a dot names two writes', `${printable(known)} and ${printable(what)}`)
    }
  }

  /** Advances the oracle's wall clock. Values that have expired by now may be absent. */
  noteWall(): void {
    this.oracle.noteWall(this.world.wall())
  }

  private checkFlushed(node: SimNode): void {
    this.flushed.set(node.node, node.dispatcher?.engine.journal.counters.flushed ?? 0)
    const wrong = wrongFlushedObject(node, this.world.ring)
    if (wrong !== undefined) this.fail('a flushed object differs from its row', wrong)
  }

  /** Checks the conditions that must always hold. It is called once per virtual second. */
  checkLimits(): void {
    const { world } = this
    this.noteWall()
    this.durability.checkHints()
    for (const simNode of world.nodes.values()) {
      const { node, dispatcher, storage, alive } = simNode
      const held = heldBy(simNode, world.ring)
      const reader = { ring: world.ring, wall: world.wall(), table: world.serving.stats }
      const wrong = wrongKeyStats(simNode, world.ring, held) ?? wrongPublishedStats(simNode, reader, held)
      if (wrong !== undefined) this.fail('an account is wrong', wrong)
      const list = wrongList(simNode, world.ring, held)
      if (list !== undefined) this.fail('a list is wrong', list)
      const seconds = alive ? 0 : (this.downSeconds.get(node) ?? 0) + 1
      this.downSeconds.set(node, seconds)
      if (seconds >= downSecondsMax && this.nemesis.counts.has('rot')) this.hadDoubleFault = true
      if (dispatcher === undefined || storage === undefined) continue
      if (dispatcher.engine.journal.counters.flushed !== this.flushed.get(node)) this.checkFlushed(simNode)
      if (dispatcher.queued > queuedMax)
        this.fail('a limit is passed', `node ${node}: ${dispatcher.queued} messages are queued`)
      const { unflushedBytes, capacityBytes } = storage.memory
      if (unflushedBytes > capacityBytes)
        this.fail('a limit is passed', `node ${node}: ${unflushedBytes} unflushed bytes`)
      for (const { owner, bytes } of dispatcher.actors.hints) {
        if (bytes > limits.hintBytesMax) this.fail('a limit is passed', `node ${node}: hints for ${owner}`)
      }
    }
  }
}

/** The limit on queued messages per node, which is far more than the clients of a run can cause. */
const queuedMax = 20_000

/** Returns the text of the violation for an exception that a run has thrown. */
export function describeThrown(error: unknown): string {
  return error instanceof Error ? (error.stack ?? error.message) : String(error)
}
