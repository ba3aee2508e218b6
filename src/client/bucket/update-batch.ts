// Runs the updates of one key that are waiting in this thread. A round reads the key once, passes the value
// through the functions in call order, and stores the last result with one conditional put. If another writer
// intervened, this thread joins the waitlist (update-waitlist.ts) and repeats the round. For a key that is
// already contended, it joins once a function has returned a write, so calls that write nothing can pass.
//
// Invariant: an outcome that depends on an unstored value reaches its caller only after the put has
// succeeded. Otherwise the function runs again.

import type { Millis } from '../../base/units.js'
import { ClientPut, type Put, type PutFailed } from '../../core/protocol/write.js'
import type { Context } from '../../core/versions/object.js'
import { contextOf } from '../../core/versions/read.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { isSameVersion } from '../../transactions/exact-keys.js'
import type { ContextToken, KeyInput } from '../api/api.js'
import { traced } from '../cluster/diagnostics.js'
import { isCatchingUp } from '../home/catching-up.js'
import { CallTicket } from '../requests/call-window.js'
import { isServed, keyFailure } from '../requests/failure.js'
import { pace } from '../requests/pace.js'
import { markUnsent, type PutOutcome, sendForAll } from '../requests/queued-write.js'
import { isShed, shedError } from '../requests/refusals.js'
import { StepDeadline } from '../requests/window/deadline.js'
import type { KeyQueue } from '../requests/write-queue.js'
import { type FoundObject, readForWrite, readShared, readUnconfirmed, valuesIn } from './read-object.js'
import { type Invocation, UpdateCall, type Version } from './update.js'
import { briefWaitMs, UpdateWaitlist } from './update-waitlist.js'

/** An update that starts a batch on reaching the head of its queue, unless an earlier batch included it. */
export class QueuedUpdate<T> extends UpdateCall<T> {
  start(queue: KeyQueue): void {
    this.scope.runInAsyncScope(() => void new UpdateBatch(this as Update, queue).run())
  }
}

type Update = UpdateCall<unknown>

/** Bounds the work that a conflict can waste, and the time for which a batch blocks the event loop. */
const updatesMax = 1024
/** How long a finished update waits for the functions behind it before it is written without them. */
const gatherMsMax: Millis = 20

/** How long a batch keeps its place at the head of the waitlist, so that other threads' queues move too. */
const turnMsMax: Millis = 250

/** An update whose function has returned during this round. */
interface Step {
  readonly update: Update
  readonly outcome: NonNullable<Invocation<unknown>['outcome']>
  /** The state of the key after this update. */
  readonly version: Version
  readonly isWrite: boolean
}

const noContext: Context = { clock: [], stamp: 0 }

class UpdateBatch {
  /** The name of the bucket, for tracers. */
  readonly name: string
  private readonly waitlist: UpdateWaitlist
  private readonly ticket: CallTicket
  private updates: Update[]
  private hasConflicted = false
  /** True once this thread has been first in the waitlist. */
  private hasTurn = false
  private turnEndsAt: Millis = 0
  private wasStale = false

  constructor(
    private readonly first: Update,
    private readonly queue: KeyQueue,
  ) {
    this.name = first.writes.name
    this.waitlist = new UpdateWaitlist(first.writes.core.current.caches, first.hash)
    this.updates = [first]
    const { key, how, requests } = first
    const deadline = new StepDeadline(this.updates)
    this.ticket = new CallTicket(
      requests.calls,
      { type: 'call', key, kind: requests.calls.laneFor(how.w ?? 0), weight: 1 },
      deadline,
      () => shedError(deadline, (...failure) => keyFailure('update', key, ...failure)),
    )
  }

  async run(): Promise<void> {
    const { waitlist, ticket } = this
    try {
      // Updates that are called in the same tick share the first write. The pace keeps a loop of updates
      // that write nothing from blocking the event loop.
      await pace.resolve(undefined)
      this.gather()
      // An update that has stepped aside has had its turn.
      const turn = this.first.invocation === undefined ? ticket.enter() : undefined
      if (turn !== undefined) await this.waitForTurn(turn)
      while (this.hasUpdates()) {
        // An update's last try must not be spent on a value that the threads ahead are about to replace.
        const isLastTry = this.updates.some(({ triesLeft }) => triesLeft === 1)
        if (!this.hasTurn && (this.hasConflicted || (isLastTry && waitlist.isContested)))
          await this.joinWaitlist()
        else if (!waitlist.isJoined && waitlist.expectsWrite) await this.joinWaitlist(now() + briefWaitMs)
        else if (this.hasTurn && waitlist.needsRenewal) await waitlist.waitUntilFirst(() => this.hasUpdates())
        if (!this.hasUpdates()) break
        this.putSlowFirst()
        const [head] = this.updates
        await this.round()
        if (this.isTurnOver && this.hasUpdates() && this.updates[0] !== head) await this.yieldTurn()
      }
    } catch (error) {
      for (const update of this.updates) update.failLike(error)
    } finally {
      ticket.leave(this.first.deadline.outcome === 'failed' ? 'failed' : 'moved-on')
      waitlist.leave()
      this.queue.release()
    }
  }

  /** Once all its updates have ended, the batch must not hold up the later writes of its key. */
  private waitForTurn(turn: Promise<void>): Promise<void> {
    return new Promise((resolve) => {
      const onSettled = () => this.updates.every(({ isSettled }) => isSettled) && resolve()
      for (const update of this.updates) update.onSettled = onSettled
      void turn.catch((error: unknown) => this.refuse(error)).then(resolve)
      onSettled()
    })
  }

  private async joinWaitlist(until?: Millis): Promise<void> {
    this.ticket.leave('moved-on')
    this.hasTurn = await this.waitlist.waitUntilFirst(() => this.hasUpdates(), until)
    this.turnEndsAt = now() + turnMsMax
    // Later arrivals wait for the next batch, behind the other threads.
    this.gather()
  }

  private get isTurnOver(): boolean {
    return this.hasTurn && now() > this.turnEndsAt
  }

  private yieldTurn(): Promise<void> {
    this.waitlist.leave()
    return this.joinWaitlist()
  }

  /** This neither throws nor copies a shed call's error, because refusing must cost less than serving. */
  private refuse(error: unknown): void {
    if (isShed(error)) this.first.reject(error)
    for (const update of this.updates) if (!update.isSettled) update.failLike(error)
  }

  private gather(): void {
    const { first, updates } = this
    this.queue.takeWhile(updates, (next) => updates.length < updatesMax && first.accepts(next))
  }

  /** The updates that have stepped aside and returned were called before all others, so they go next. */
  private putSlowFirst(): void {
    const { first, updates } = this
    this.queue.takeWhile(updates, (next) => first.accepts(next) && (next as Update).slowPlace !== undefined)
    const rankOf = ({ slowPlace }: Update) => slowPlace?.rank ?? Number.MAX_SAFE_INTEGER
    if (updates.some(({ slowPlace }) => slowPlace !== undefined))
      updates.sort((a, b) => rankOf(a) - rankOf(b))
  }

  private hasUpdates(): boolean {
    if (this.updates.some((update) => update.isSettled))
      this.updates = this.updates.filter((update) => !update.isSettled)
    return this.updates.length > 0
  }

  private async round(read?: Version): Promise<void> {
    const head = this.updates[0] as Update
    const earlier = head.invocation?.input
    // A function that has outlasted its round keeps its input. That may be too old for the other updates.
    const isContinued = earlier?.isStored === true
    const base = isContinued ? earlier : (read ?? this.readShared() ?? (await this.readByMessages()))
    const steps: Step[] = []
    let closesAt = Number.POSITIVE_INFINITY
    for (const update of isContinued ? [head] : this.updates) {
      const input = steps.at(-1)?.version ?? base
      // An update's last attempt must not depend on the fate of other updates.
      if (steps.length > 0 && (update.triesLeft <= 1 || now() >= closesAt)) break
      // The next thread would replace the function's input.
      if (steps.length > 0 && this.isTurnOver) break
      let outcome = this.outcomeOf(update, input)
      while (outcome === undefined && !update.isSettled) {
        const until = Math.min(closesAt, (update.invocation as Invocation<unknown>).yieldsAt)
        await this.ticket.awaitFunction(update.waitForFunction(until))
        if (update.invocation?.outcome === undefined) break
        outcome = this.outcomeOf(update, input)
      }
      if (update.isSettled) continue
      if (outcome === undefined) {
        if (steps.length > 0) break
        return this.setAside(update)
      }
      let step = this.stepOf(update, outcome, input)
      if (steps.length === 0 && step.isWrite && !this.hasTurn && this.waitlist.isContested) {
        await this.joinWaitlist()
        if (!this.hasUpdates()) return
        const current = this.readShared() ?? (await this.readByMessages())
        const hasExpired = update.triesLeft > 0 && hasInputExpired(outcome)
        if (update.isSettled || hasExpired || !isSameVersion(base.object, current.object))
          return this.hasUpdates() ? this.round(current) : undefined
        // The wait must not use up the `ttl` of the write.
        step = this.stepOf(update, outcome, input)
      }
      const isUnchecked = steps.length === 0 && !step.isWrite
      if (isUnchecked && base.mayBeStale && !(await this.confirm(base))) return
      if (isUnchecked) this.deliver(step, this.tokenOf(base.context, base))
      else if (steps.push(step) === 1) closesAt = now() + gatherMsMax
    }
    if (steps.length === 0) return
    // The write needs a place again, or new functions would keep starting faster than the nodes can store.
    if (this.ticket.hasYielded) await this.ticket.enter()
    await this.write(steps, base)
  }

  /** Whether an unconfirmed version is current. An update that writes nothing has no put to check that. */
  private async confirm(base: Version): Promise<boolean> {
    this.wasStale = !isSameVersion(base.object, (await this.readByMessages()).object)
    base.mayBeStale = this.wasStale
    return !this.wasStale
  }

  /** Runs the function on `input` unless it is already running. Returns undefined until it has returned. */
  private outcomeOf(update: Update, input: Version): Step['outcome'] | undefined {
    if (update.isSettled) return undefined
    let { invocation } = update
    if (invocation === undefined || (invocation.outcome !== undefined && invocation.input !== input)) {
      if (update.triesLeft === 0) return void update.fail('condition-failed', { changed: true })
      if (!update.deadline.beginTurn(now()))
        return void update.fail('expired', {}, 'too little of the timeout was left to run the function')
      invocation = update.invoke(input, this.queue)
    }
    update.invocation = invocation.outcome === undefined ? invocation : undefined
    return invocation.outcome
  }

  /** Ends the batch, so an update that stepped aside earlier does not wait for every remaining function. */
  private setAside(update: Update): void {
    const returned: Update[] = []
    this.queue.takeWhile(returned, (next) => next instanceof UpdateCall && next.invocation !== undefined)
    this.queue.putBack(returned.concat(this.updates.filter((each) => each !== update)))
    this.updates = []
    update.stepAside()
  }

  private stepOf(update: Update, outcome: Step['outcome'], input: Version): Step {
    if ('error' in outcome || outcome.value === undefined)
      return { update, outcome, version: input, isWrite: false }
    let put: Put
    try {
      put = update.putOf(outcome.value, outcome.inputExpiry)
    } catch (error) {
      return { update, outcome: { error }, version: input, isWrite: false }
    }
    const { context, fastest } = input
    return {
      update,
      outcome,
      version: { object: undefined, put, context, fastest, isStored: false },
      isWrite: true,
    }
  }

  private async write(steps: readonly Step[], base: Version): Promise<void> {
    const writers = steps.filter(({ isWrite }) => isWrite).map(({ update }) => update)
    const { version } = steps.at(-1) as Step
    const last = version.put as Put
    const { change, expires, keepExpiry } = last
    const intent = { change, expires, keepExpiry, condition: 'unchanged', returnPrevious: false } as const
    const put = new ClientPut(last, intent, last, { context: base.context, coordinator: base.fastest }, last)
    let response: PutOutcome | undefined
    try {
      response = await traced('bucket', this, 'put', this.send, this.first.userKey, put, writers)
    } catch (error) {
      for (const writer of writers) writer.failLike(error)
      return
    }
    if (response === undefined) return
    this.ticket.leave(
      response.type === 'put-answered' ? 'written' : isServed(response) ? 'moved-on' : 'failed',
    )
    if (response.type === 'put-failed') return this.refused(writers, response)
    version.context = response.context
    version.isStored = true
    const stored = this.tokenOf(response.context, undefined)
    // An intermediate value was never a version of its own. It gets the context of the version that it
    // replaced, which is out of date in the same way.
    const superseded = writers.length > 1 ? this.tokenOf(base.context ?? noContext, undefined) : undefined
    for (const step of steps) this.deliver(step, step.version === version ? stored : superseded)
  }

  private send(_key: unknown, put: Put, writers: readonly Update[]): Promise<PutOutcome | undefined> {
    // Gets that were called before this write must not see it.
    this.first.writes.core.current.pausedReads.finish()
    return sendForAll(writers, put)
  }

  private refused(writers: readonly Update[], { code, details }: PutFailed): void {
    const isConflict = code === 'condition-failed'
    for (const writer of writers) if (!isConflict || writer.triesLeft === 0) writer.fail(code, details)
    this.hasConflicted ||= isConflict
    markUnsent(writers)
  }

  private deliver({ update, outcome, version, isWrite }: Step, context: ContextToken | undefined): void {
    // An exception of the application's function is a result too.
    update.deadline.end(true)
    if ('error' in outcome) return update.reject(outcome.error)
    if (!isWrite) return update.resolveDeclined(version, outcome.readAt, context)
    const { core, keys } = update.writes
    core.current.meter.countWrite(keys.counts)
    update.resolveWritten(outcome.value, context)
  }

  /** Returns the context token. After a read, it names the replica that responded first. */
  private tokenOf(context: Context | undefined, read: Version | undefined): ContextToken | undefined {
    const { writes, key, hash } = this.first
    return context && writes.bucket.sourceOf(key).token(context, hash, read?.fastest ?? 0)
  }

  /** If an exact key's version may not be final, the round uses it, and its put or `confirm` checks it. */
  private readShared(): Version | undefined {
    const { writes, userKey, isExplained } = this.first
    const { core, keys, bucket } = writes
    const { properties } = bucket
    if (isExplained || isCatchingUp(core.current, bucket.name)) return undefined
    const begunAt = core.current.meter.beginGets()
    keys.prepare(userKey)
    let found = readShared(core, properties, keys.words)
    const mayBeStale = found === undefined && properties.exact === true
    if (mayBeStale && !this.wasStale && this.updates.every(({ triesLeft }) => triesLeft > 1))
      found = readUnconfirmed(core, properties, keys.words)
    if (found === undefined) return undefined
    core.current.meter.countSharedGet(keys.counts, valuesIn(found.object))
    core.current.meter.endGets(begunAt)
    return mayBeStale ? { ...versionOf(found), mayBeStale } : versionOf(found)
  }

  private async readByMessages(): Promise<Version> {
    const { core, keys } = this.first.writes
    const begunAt = now()
    const found = await traced('bucket', this, 'get', this.fetch, this.first.userKey)
    // A slow read must not use up the turn, or each round would write only one update.
    this.turnEndsAt += now() - begunAt
    core.current.meter.countValues(keys.counts, valuesIn(found.object))
    return versionOf(found)
  }

  private fetch(userKey: KeyInput): Promise<FoundObject> {
    const { writes } = this.first
    return readForWrite(writes.core, this.updates, writes.bucket.properties, writes.locate(userKey))
  }
}

function hasInputExpired(outcome: Step['outcome']): boolean {
  return 'inputExpiry' in outcome && outcome.inputExpiry !== 0 && outcome.inputExpiry <= wall()
}

function versionOf({ object, fastest }: FoundObject): Version {
  return { object, put: undefined, context: object && contextOf(object), fastest, isStored: true }
}
