// One call of `update`. It is optimistic at first: it reads the keys, runs the function, and locks the keys
// only if they are unchanged. After repeated conflicts it locks the keys first, one by one in key order, so
// that a transaction over many keys is not starved by smaller ones.
//
// Invariants: the function sees only values that the keys held at one moment. A transaction that holds locks
// waits only for keys that sort after them, so transactions cannot deadlock.

import { isTemporary, RingspunError, withoutOutcome, withRemedy } from '../base/errors.js'
import { bucketOf, bucketPrefix } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import type { Key, Millis } from '../base/units.js'
import { isLocked } from '../core/versions/lock-version.js'
import type { StoredObject } from '../core/versions/object.js'
import { Attempt } from './attempt.js'
import { holdsDataType, isLive, isSameVersion, valueIn } from './exact-keys.js'
import { type Admission, receiptsBucket, type TransactionResult, type Waitlist } from './ports.js'
import type { Writes } from './records.js'
import type { Transactions } from './transactions.js'

export type Versions = readonly (StoredObject | undefined)[]

export interface TransactionCall {
  /** Returns the distinct internal keys. It is called for each attempt, because a clear changes them. */
  keys(): readonly Key[]
  /**
   * Throws unless the buckets allow transactions. Until it is declared, a bucket can take another mode, and
   * then the transaction's reads and locks would discard its siblings.
   */
  readonly checkBuckets?: (() => void) | undefined
  /** Returns the writes, or undefined to write nothing. */
  change(versions: Versions, keys: readonly Key[]): Writes | undefined | Promise<Writes | undefined>
  /** It may move while the call runs. Each attempt keeps the deadline with which it started. */
  readonly deadline: Millis
  readonly admission?: Admission | undefined
  /** Makes the call idempotent. A binary string. */
  readonly id?: string | undefined
  /** Receives a description of each step, for `explain`. */
  readonly note?: ((step: string) => void) | undefined
}

export interface TransactionOutcome {
  readonly result: TransactionResult
  /** The versions that the last attempt read. */
  readonly versions: Versions
  readonly tries: number
}

type Decision =
  { readonly result: 'committed'; readonly writes: Writes } | { readonly result: 'read' | 'replayed' }

const optimisticTries = 2
/** Others wait at least this long for an attempt before they abort it, plus `holdMsPerKey` for each key. */
const holdMs: Millis = 1_000
const holdMsPerKey: Millis = 20
const retryMsMax: Millis = 200
const noBytes = Buffer.alloc(0)

export class Transaction {
  private readonly receipt: Key | undefined
  private attempt: Attempt | undefined
  private waitlist: Waitlist | undefined
  /** True once the call wants locks or is first in the waitlist. Until then, it may pass earlier writers. */
  private isWriter = false
  private tries = 0
  private conflicts = 0
  /** The time that the failed attempts have taken outside the waitlist, and when the current one started. */
  private lostMs: Millis = 0
  private triedAt: Millis = 0
  /** False if the function is too slow to run under locks, or a key holds a CRDT, which cannot be locked. */
  private mayLockFirst = true
  private isCancelled = false
  private interrupt = () => {}

  constructor(
    private readonly transactions: Transactions,
    private readonly call: TransactionCall,
  ) {
    this.receipt = call.id === undefined ? undefined : ((bucketPrefix(receiptsBucket) + call.id) as Key)
  }

  /** Stops the transaction as soon as possible. Returns true if it certainly does not commit. */
  cancel(): boolean {
    this.isCancelled = true
    this.interrupt()
    return this.attempt?.mayHaveCommitted !== true
  }

  /** Resolves at the commit point. The keys are unlocked afterwards. */
  async run(): Promise<TransactionOutcome> {
    const { transactions, call } = this
    const keys = call.keys()
    const ticket = transactions.mutex.join(keys)
    this.waitlist = transactions.ports.waitlistOf(keys)
    transactions.running++
    let result: TransactionResult | undefined
    try {
      call.admission?.join(ticket)
      if (ticket.ready !== undefined) await this.wait(ticket.ready, 'earlier transactions on its keys')
      if (call.admission?.beginTurn() === false) throw tooLate()
      const turn = call.admission?.enter()
      if (turn !== undefined) await this.wait(turn, 'its turn')
      const outcome = await this.tryUntilDone()
      result = outcome.result
      return outcome
    } catch (error) {
      // An exception of the application's function is a result too.
      if (!(error instanceof RingspunError)) result = 'read'
      throw error
    } finally {
      transactions.running--
      const unlocked: Promise<void> = Promise.resolve(this.attempt?.finish()).then(() => {
        transactions.unlocking.delete(unlocked)
        this.waitlist?.leave()
        call.admission?.leave(result)
        ticket.leave()
      })
      transactions.unlocking.add(unlocked)
    }
  }

  private async tryUntilDone(): Promise<TransactionOutcome> {
    const { transactions, call, waitlist } = this
    let failure: RingspunError | undefined
    for (let pauseMs = 2; ;) {
      this.isWriter ||= this.tries >= optimisticTries
      const isWanted = () => !this.isOver()
      const turn = this.isWriter ? waitlist?.waitUntilFirst(isWanted) : waitlist?.waitBriefly(isWanted)
      if (turn !== undefined && (await this.wait(turn, 'earlier writers', failure))) this.isWriter = true
      if (this.isOver()) throw this.failure(`after ${this.tries} tries`, failure)
      this.tries++
      this.triedAt = transactions.ports.now()
      try {
        const outcome = await this.tryOnce()
        if (outcome !== undefined) return outcome
        call.note?.('a key has changed, so the transaction starts again')
        transactions.ports.count('conflicts')
        call.admission?.noteConflict()
        this.conflicts++
        failure = undefined
      } catch (error) {
        if (error instanceof Thrown) throw error.cause
        if (this.attempt?.isInDoubt) throw inDoubt(error)
        if (!isTemporary(error) || error.code === 'unavailable') throw withoutEffect(error)
        call.note?.(`a request failed, so the transaction starts again: ${error.message}`)
        failure = error
        pauseMs = Math.min(2 * pauseMs, retryMsMax)
      }
      this.lostMs += transactions.ports.now() - this.triedAt
      for (const key of this.attempt?.changedKeys ?? []) waitlist?.noteConflict(key)
      const finished = this.attempt?.finish()
      this.attempt = undefined
      if (finished !== undefined) await this.wait(finished, 'its keys to be unlocked')
      if (failure !== undefined) await this.wait(transactions.keys.sleep(pauseMs), 'the nodes', failure)
    }
  }

  /** Returns undefined after a conflict. */
  private async tryOnce(): Promise<TransactionOutcome | undefined> {
    const { call, receipt, tries } = this
    const own = call.keys()
    const keys = receipt === undefined ? own : [...own, receipt]
    if (receipt !== undefined) await this.declare([receipt])
    const locksFirst = tries > optimisticTries && this.mayLockFirst
    const versions = await (locksFirst ? this.lockInOrder(keys) : this.readTogether(keys))
    if (versions === undefined) return undefined
    call.note?.(`try ${tries} has ${locksFirst ? 'locked and read' : 'read'} ${own.length} keys`)
    const readAt = this.transactions.ports.wall()
    const read = versions.slice(0, own.length)
    const decision = await this.decide(own, read, versions[own.length]).catch(async (error: unknown) => {
      // An exception is a result too, and must not rest on a write that was never acknowledged.
      if (this.isOver() || locksFirst || (await this.areCurrent(keys, versions))) throw new Thrown(error)
    })
    if (decision === undefined) return undefined
    const outcome = { result: decision.result, versions: read, tries }
    if (decision.result !== 'committed')
      return locksFirst || (await this.areCurrent(keys, versions)) ? outcome : undefined
    // A slow function has given up its turn, and thousands of them may return together.
    const turn = tries === 1 ? call.admission?.enter() : undefined
    if (turn !== undefined) await this.wait(turn, 'its turn').catch(throwPast)
    if (!this.isWriter && !(await this.becomeWriter(keys, versions, decision.writes))) return undefined
    if (!(await this.lockRest(keys, versions, decision.writes))) return undefined
    call.note?.('all keys are locked')
    if (!(await this.commit(keys, versions, decision.writes, readAt))) return undefined
    call.note?.(`the commit record is stored, with ${decision.writes.size} writes`)
    return outcome
  }

  /** Lets earlier writers of contended keys go first. Returns false if the function must run again. */
  private async becomeWriter(keys: readonly Key[], versions: Versions, writes: Writes): Promise<boolean> {
    const { waitlist, transactions } = this
    this.isWriter = true
    if (waitlist?.isContested !== true) return true
    const turn = waitlist.waitUntilFirst(() => !this.isOver())
    await this.wait(turn, 'earlier writers').catch(throwPast)
    this.triedAt = transactions.ports.now()
    if (this.isOver()) throw new Thrown(this.failure('while it waited for earlier writers', undefined))
    // The wait must not use up a `ttl`, which started when the function returned.
    for (const [key, value] of writes) if (key !== this.receipt && value?.expires) return false
    const current = await this.readAll(keys, (key) => transactions.keys.read(key, this.call.deadline))
    return this.areSame(keys, versions, current)
  }

  private async decide(
    keys: readonly Key[],
    versions: Versions,
    receipt: StoredObject | undefined,
  ): Promise<Decision> {
    const { ports } = this.transactions
    if (isLive(valueIn(receipt), ports.wall())) return { result: 'replayed' }
    const calledAt = ports.now()
    const returned = this.call.change(versions, keys)
    const writes = returned instanceof Promise ? await this.wait(returned, 'its function') : returned
    if (ports.now() - calledAt > holdMs / 2) this.mayLockFirst = false
    if (writes === undefined || writes.size === 0) return { result: 'read' }
    if (this.receipt === undefined) return { result: 'committed', writes }
    const value = { encoding: 0, bytes: noBytes, expires: Math.ceil(ports.wall()) + limits.transactionIdMs }
    return { result: 'committed', writes: new Map([...writes, [this.receipt, value]]) }
  }

  /** Reads all keys twice. If nothing has changed in between, the keys held these versions at one moment. */
  private async readTogether(keys: readonly Key[]): Promise<Versions | undefined> {
    const first = await this.readAll(keys, (key) => this.readUnlocked(key))
    if (keys.length === 1) return first
    const second = await this.readAll(keys, (key) => this.transactions.keys.read(key, this.call.deadline))
    // After a clear, some of the old keys may still be readable while others are gone.
    return this.areSame(keys, first, second) && !this.isAnyCleared(keys) ? first : undefined
  }

  /** Also reports the keys that have changed to the waitlist. */
  private areSame(keys: readonly Key[], first: Versions, second: Versions): boolean {
    const changed = keys.filter((_, at) => !isSameVersion(first[at], second[at]))
    for (const key of changed) this.waitlist?.noteConflict(key)
    return changed.length === 0
  }

  private readAll(keys: readonly Key[], read: (key: Key) => Promise<StoredObject | undefined>) {
    this.call.checkBuckets?.()
    return Promise.all(
      keys.map((key) => {
        const found = this.transactions.ports.peek(key)
        return found === undefined || isLocked(found.object) ? read(key) : found.object
      }),
    )
  }

  /** Waits until the key is not locked, and returns its version. */
  private async readUnlocked(key: Key): Promise<StoredObject | undefined> {
    const { keys, resolver } = this.transactions
    let object = await keys.read(key, this.call.deadline)
    while (isLocked(object)) {
      this.call.note?.('a key is locked by another transaction')
      object = await this.wait(resolver.outwait(key, object, this.call.deadline), 'another transaction')
    }
    return object
  }

  /** Confirms the versions with linearizable reads, for a result that no lock confirms. */
  private async areCurrent(keys: readonly Key[], versions: Versions): Promise<boolean> {
    this.call.checkBuckets?.()
    const current = await Promise.all(keys.map((key) => this.transactions.keys.read(key, this.call.deadline)))
    return this.areSame(keys, versions, current) && !this.isAnyCleared(keys)
  }

  private async lockInOrder(keys: readonly Key[]): Promise<Versions | undefined> {
    const attempt = await this.begin(keys)
    const versions = new Map<Key, StoredObject | undefined>()
    for (const key of keys.toSorted()) {
      do {
        if (this.isOver() || this.transactions.keys.isCleared(key)) return undefined
        const object = await this.readUnlocked(key)
        this.mayLockFirst = !holdsDataType(object, this.transactions.ports.wall())
        if (!this.mayLockFirst) return undefined
        versions.set(key, object)
      } while (!(await attempt.lock(key, versions.get(key))))
    }
    return (await attempt.holdsAll()) && !this.isAnyCleared(keys)
      ? keys.map((key) => versions.get(key))
      : undefined
  }

  /** Locks the keys unless the attempt holds them already, and its marker if it may change an index. */
  private async lockRest(keys: readonly Key[], versions: Versions, writes: Writes): Promise<boolean> {
    const [rest, before] = this.attempt === undefined ? [keys, versions] : [[], []]
    const attempt = this.attempt ?? (await this.begin(keys))
    const isIndexed = [...writes.keys()].some((key) => this.transactions.ports.hasIndexes(bucketOf(key)))
    return isIndexed
      ? attempt.lockAll([...rest, attempt.marker], [...before, undefined])
      : attempt.lockAll(rest, before)
  }

  private async begin(keys: readonly Key[]): Promise<Attempt> {
    const { transactions, call } = this
    await this.declare(keys)
    call.checkBuckets?.()
    // On a slow machine, a fixed time could be too short for every attempt.
    const heldMs = holdMs + keys.length * holdMsPerKey + 2 * this.lostMs
    this.attempt = new Attempt(transactions.keys, transactions.resolver, heldMs, call.deadline)
    return this.attempt
  }

  private async declare(keys: readonly Key[]): Promise<void> {
    for (const key of keys) {
      const declared = this.transactions.ports.declare(bucketOf(key))
      if (declared !== undefined) await this.wait(declared, 'the data directory')
    }
  }

  /** Commits an attempt that holds all its locks. Returns false after a conflict. */
  private async commit(keys: readonly Key[], versions: Versions, writes: Writes, readAt: Millis) {
    const { ports, snapshots } = this.transactions
    const attempt = this.attempt as Attempt
    const replaced = () => new Map(keys.flatMap((key, at) => (writes.has(key) ? [[key, versions[at]]] : [])))
    if (!(await snapshots.preserve(attempt, replaced))) return false
    // Locks do not stop a clear or an expiry.
    const hasExpired = (object: StoredObject | undefined) =>
      isLive(valueIn(object), readAt) && !isLive(valueIn(object), ports.wall())
    if (this.isAnyCleared(keys) || versions.some(hasExpired)) return false
    // After a pause, the call may have time left although this attempt has none.
    return attempt.commit(writes, () => !this.isOver() && ports.now() < attempt.deadline)
  }

  private isAnyCleared(keys: readonly Key[]): boolean {
    return keys.some((key) => this.transactions.keys.isCleared(key))
  }

  private isOver(): boolean {
    return this.isCancelled || this.transactions.ports.now() >= this.call.deadline
  }

  /** Waits for an event, but not beyond the deadline or a cancellation. */
  private wait<R>(event: Promise<R>, what: string, cause?: RingspunError): Promise<R> {
    const { ports } = this.transactions
    return new Promise((resolve, reject) => {
      const giveUp = () => {
        this.isCancelled = true
        stopTimer()
        reject(this.failure(`while it waited for ${what}`, cause))
      }
      const startTimer = (): (() => void) => {
        const { deadline } = this.call
        return ports.after(this.isCancelled ? 0 : deadline - ports.now(), () => {
          if (this.call.deadline > deadline && !this.isOver()) stopTimer = startTimer()
          else giveUp()
        })
      }
      let stopTimer = startTimer()
      this.interrupt = giveUp
      void event.then(resolve, reject).then(() => stopTimer())
    })
  }

  private failure(when: string, cause: RingspunError | undefined): RingspunError {
    const reason = `the transaction timed out ${when}${cause ? `: ${withoutOutcome(cause.message)}` : ''} (no effect)`
    const error = new RingspunError('expired', reason, { tries: this.tries }, cause)
    if (this.conflicts < optimisticTries) return error
    const remedy = `other writes changed the keys during ${this.conflicts} tries: check that the function does not write these keys itself, or raise the \`timeout\``
    return withRemedy(error, remedy)
  }
}

/**
 * Carries an exception of the application's function, or a refused turn, past the handling of failed
 * requests.
 */
class Thrown {
  constructor(readonly cause: unknown) {}
}

function throwPast(error: unknown): never {
  throw new Thrown(error)
}

function tooLate(): RingspunError {
  const reason = 'earlier transactions on its keys left the transaction too little of its timeout (no effect)'
  return new RingspunError('expired', reason, { tries: 0 })
}

function inDoubt(error: unknown): RingspunError {
  const isIndeterminate = error instanceof RingspunError && error.outcome === 'indeterminate'
  const reason = `the transaction may have committed: ${withoutOutcome((error as Error).message)}`
  return new RingspunError(isIndeterminate ? error.code : 'quorum-lost', reason, {}, error)
}

function withoutEffect(error: unknown): unknown {
  if (!(error instanceof RingspunError)) return error
  return new RingspunError(
    error.code,
    `the transaction had no effect: ${withoutOutcome(error.message)}`,
    error.details,
    error,
  )
}
