// Checks the answers that clients get, and the state of the nodes, against the oracle's history of writes. It never asks an
// actor: it sees requests, answers, messages, memory and disks.
//
// To add an invariant: give it a name in check-name.ts, and call `fail` with that name where it can be seen. That is here for
// answers of clients, and for what must hold at any moment (`checkLimits`, once a virtual second); in invariant-checker.ts for
// messages between actors; in ending.ts for the state after all faults. Then plant a bug that breaks it (test/lab/sim/planted/),
// which shows that the check can fail. An invariant that some faults suspend asks the nemesis (`isCalm`, `ringIsFixed`,
// `damages`).

import { errorTable } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ClientMessage, Envelope } from '../../core/protocol/envelope.js'
import { partitionOf } from '../../core/ring/ring.js'
import type { StoredObject } from '../../core/versions/object.js'
import { decodeObject } from '../../core/versions/object-codec.js'
import type { CheckName } from './check-name.js'
import type { SimRequest } from './client.js'
import { InvariantChecker } from './invariant-checker.js'
import { wrongList } from './list-check.js'
import type { Nemesis } from './nemesis.js'
import { type Found, idOf, Oracle, type SimWritten } from './oracle.js'
import type { SimOperation } from './plan.js'
import { describe, heldBy, Judge, wrongAccount } from './recount.js'
import type { World } from './world.js'

export interface Violation {
  readonly check: CheckName
  readonly at: Millis
  readonly text: string
}

/** An answer may come so long after its deadline: sweeps run at intervals. */
const answerMarginMs = 1_000
const violationsMax = 20
/**
 * After ten seconds a replica that lost a row no longer waits for peers that are down (docs/internals/anti-entropy.md); one
 * second less, to be safe.
 */
const awaySecondsMax = 9

export class Checks {
  readonly violations: Violation[] = []
  private readonly world: World
  private readonly oracle: Oracle
  private readonly nemesis: Nemesis
  private readonly copies: number
  private readonly judge: Judge
  private readonly dots = new Map<string, string>()
  /** For how many seconds in a row each node has been down. */
  private readonly away = new Map<NodeId, number>()
  /** A copy has rotted while another node was down for longer than reads wait: reads may miss writes until the end. */
  private isTwiceHurt = false

  constructor(world: World, oracle: Oracle, nemesis: Nemesis, copies: number) {
    this.world = world
    this.oracle = oracle
    this.nemesis = nemesis
    this.copies = copies
    this.judge = new Judge(
      oracle,
      () => nemesis.clockIsTrue,
      (check, text) => this.fail(check, text),
    )
    const { damages, counts } = nemesis
    const invariants = new InvariantChecker(
      world,
      (check, text) => this.fail(check, text),
      () => damages.length === 0 && !counts.has('rot') && nemesis.ringIsFixed,
    )
    world.watch = (envelope) => {
      this.watch(envelope)
      invariants.check(envelope)
    }
  }

  fail(check: CheckName, text: string): void {
    if (this.violations.length < violationsMax) this.violations.push({ check, at: this.world.now(), text })
  }

  /**
   * Writes that a read beginning now must see: those whose strict quorum overlaps with the read's, while the ring is fixed;
   * before the first fault, any overlapping quorum.
   */
  mustSee(operation: Pick<SimOperation, 'isStrict' | 'r'>, key: string): SimWritten[] {
    if (!this.nemesis.ringIsFixed && !this.nemesis.isCalm) return []
    if (this.isTwiceHurt && !this.nemesis.isOver) return []
    return this.oracle.writesOf(key).filter((write) => {
      const isStrict = write.isStrict && operation.isStrict
      // Without faults no fallback takes a write.
      if (!isStrict && !this.nemesis.isCalm) return false
      return operation.r + write.w > this.copies && this.oracle.survives(write)
    })
  }

  checkAnswer(request: SimRequest, answer: ClientMessage, via: NodeId): void {
    // Answers from a gateway on a node can be lost like other messages.
    if (
      via === 0 &&
      request.answeredAt !== undefined &&
      request.answeredAt > request.deadline + answerMarginMs
    ) {
      this.fail('a request was answered late or never', `${request.message.type} #${request.id}`)
    }
    if ('code' in answer && errorTable[answer.code] === undefined) {
      this.fail('an error without a code', `${answer.type} ${String(answer.code)}`)
    }
  }

  checkRead(
    found: Found,
    object: StoredObject | undefined,
    due: readonly SimWritten[],
    isStrict: boolean,
  ): void {
    // A listing leaves out what has expired since the last second.
    this.noteWall()
    this.checkFound(found, object)
    if (!isStrict && !this.nemesis.isCalm) return
    const missing = due.filter((write) => this.oracle.survives(write) && this.isMissing(write, found))
    if (missing.length === 0) return
    const names = missing.map(({ id }) => id).join(' ')
    this.fail('a read missed what it must see', `${found.key}: ${describe(found)} lacks ${names}`)
  }

  /**
   * Two puts with condition `absent` may both succeed only if one followed a delete of the other. Holds while nodes stay up and
   * all messages arrive.
   */
  checkConditional(write: SimWritten): void {
    if (!write.isFirst || write.fate !== 'ok' || !this.nemesis.isOnlyLate) return
    // Nodes keep no key that was cleared, so each of them finds it absent.
    if (this.oracle.isCleared(write.key)) return
    const writes = this.oracle.writesOf(write.key)
    const isOver = ({ id }: SimWritten, before: Millis) =>
      writes.some(
        (each) => each.isDelete && each.fate !== 'refused' && each.at < before && each.covered.has(id),
      )
    for (const other of writes) {
      if (other === write || !other.isFirst || other.fate !== 'ok') continue
      if (isOver(other, write.answeredAt) || isOver(write, other.answeredAt)) continue
      this.fail('two have won', `${write.key}: ${other.id} and ${write.id}`)
    }
  }

  isMissing(write: SimWritten, found: Found): boolean {
    return this.judge.isMissing(write, found)
  }

  checkFound(found: Found, object: StoredObject | undefined): void {
    this.judge.checkFound(found, object)
  }

  /** Compares each dot with all messages so far: one dot, one write. */
  private watch(envelope: Envelope): void {
    const { message } = envelope
    if (message.type === 'replicate') this.dotsOf(message.key, message.hash, message.object)
    else if (message.type === 'store-hint') this.dotsOf(message.key, message.hash, message.object)
  }

  private dotsOf(key: string, hash: number, bytes: Uint8Array): void {
    let object: StoredObject
    try {
      object = decodeObject(bytes, hash)
    } catch {
      return
    }
    const partition = partitionOf(this.world.ring, hash)
    for (const { dot, deleted, stamp, value, type } of object.siblings) {
      // Merged values of a data type keep the latest dot.
      if (type !== undefined) continue
      // Partition and actor name one life of a vnode.
      const name = `${partition}.${dot.actor}.${dot.counter}`
      // A version of an exact key may be written again with another stamp.
      const deletion = Oracle.isExact(key) ? 'deleted' : `deleted ${stamp}`
      const what = `${key} ${deleted ? deletion : idOf(value)}`
      const known = this.dots.get(name)
      if (known === undefined) this.dots.set(name, what)
      else if (known !== what)
        this.fail('a dot names two writes', `${printable(known)} and ${printable(what)}`)
    }
  }

  /** What has expired by now may be absent. */
  noteWall(): void {
    this.oracle.wallMax = Math.max(this.oracle.wallMax, this.world.wall())
  }

  /** What must hold at any moment; called once a virtual second. */
  checkLimits(): void {
    const { world } = this
    this.noteWall()
    for (const life of world.nodes.values()) {
      const { node, host, storage, alive } = life
      const held = heldBy(life, world.ring)
      const wrong = wrongAccount(life, world.ring, held)
      if (wrong !== undefined) this.fail('an account is wrong', wrong)
      const list = wrongList(life, world.ring, held)
      if (list !== undefined) this.fail('a list is wrong', list)
      const seconds = alive ? 0 : (this.away.get(node) ?? 0) + 1
      this.away.set(node, seconds)
      if (seconds >= awaySecondsMax && this.nemesis.counts.has('rot')) this.isTwiceHurt = true
      if (host === undefined || storage === undefined) continue
      if (host.queued > queuedMax)
        this.fail('a limit is passed', `node ${node}: ${host.queued} messages wait`)
      const { unflushedBytes, capacityBytes } = storage.memory
      if (unflushedBytes > capacityBytes)
        this.fail('a limit is passed', `node ${node}: ${unflushedBytes} unflushed bytes`)
      for (const { owner, bytes } of host.hints) {
        if (bytes > limits.hintBytesMax) this.fail('a limit is passed', `node ${node}: hints for ${owner}`)
      }
    }
  }
}

/** Messages that may wait at one node: far more than the clients of a run can cause. */
const queuedMax = 20_000

function printable(text: string): string {
  return text.replaceAll('\0', '/')
}
