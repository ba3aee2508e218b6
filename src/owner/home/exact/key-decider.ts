// Decides the waiting calls of one key, in rounds. A round takes the key's entry, applies the calls in order,
// and stores the result on condition that the entry still has its revision. A round that writes nothing
// confirms that the entry is current instead.
//
// Only an acknowledgement is trusted. A put that has failed, or that the home has refused, stays *open* until
// a later entry shows whether it took effect: a deposed leader can refuse a put that its successor accepts.
//
// Invariant: every entry is checked for the open puts before another put builds on it, so no call is applied
// twice.

import { isTemporary, RingspunError } from '../../../base/errors.js'
import { backOff } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import { homeLocksBucket } from '../../../client/catalog/internal-buckets.js'
import type { ExactRequest, ExactResponse } from '../../../client/home/exact/route.js'
import { latestOf, merge } from '../../../core/versions/merge.js'
import type { StoredObject, VersionVector } from '../../../core/versions/object.js'
import { liveSiblings } from '../../../core/versions/read.js'
import { clockTimestamp } from '../../../core/versions/timestamp.js'
import { encodeEntry, homeKeyOf, readEntry, versionsOf } from '../../../replication/entry.js'
import type { HomedKey, HomeKey, Revision } from '../../../replication/home.js'
import { deathOf, graceOf } from '../../../replication/lifetime.js'
import type { AllParts } from '../../../replication/replicator.js'
import { withTimeout } from '../../../replication/timing.js'
import { Call } from './call.js'
import type { Confirmation, Confirmations } from './confirmations.js'
import {
  mayBeForgotten,
  objectOf,
  placeholder,
  wasStored,
  withoutPlaceholder,
  withWriters,
} from './entries.js'
import { homeFailed, Obstacle } from './obstacle.js'
import { outcomeOf } from './outcome.js'
import { mustOverrule, overrule } from './overrule.js'
import type { Recovery } from './recovery.js'
import type { Turns } from './turns.js'

export interface KeyParts extends AllParts {
  readonly confirmations: Confirmations
  readonly recovery: Recovery
  readonly turns: Turns
  /** Returns this host's copy of a key, with every entry that the watch has delivered. */
  readCopy(key: HomedKey): Promise<StoredObject | undefined>
  /** Throws the reason why the bucket's calls cannot be decided now, if there is one. */
  checkGuards(bucket: string, grantsLock: boolean): void
  untilReconnected(): Promise<void>
}

/** The state of the key on which a round builds. */
interface Base {
  readonly revision: Revision
  readonly writers: VersionVector
  readonly lastExpiry?: Millis | undefined
  readonly object: StoredObject | undefined
  /** Set if a heartbeat has followed the round's start. */
  readonly confirmation?: Confirmation | undefined
}

interface Plan {
  readonly base: Base
  /** The key's object after all steps. */
  readonly object: StoredObject | undefined
  readonly steps: readonly {
    readonly call: Call
    readonly response: ExactResponse
    readonly isWrite: boolean
  }[]
}

const absent: Base = { revision: 0, writers: [], object: undefined }
const callsMax = 1_024
const confirmationsMax = 3
const pauseMsMin: Millis = 2
const pauseMsMax: Millis = 200
const noResponse = 'the home did not respond in time'

export class KeyDecider {
  private readonly name: HomeKey
  private calls: Call[] = []
  private open: Plan[] = []
  /** The revision that the last unsuccessful put expected. The cached entry is used only if it is later. */
  private doubted: Revision = -1
  private conflicts = 0
  private losses: number
  private yieldingSince: Millis | undefined
  private obstacle = noResponse

  constructor(
    private readonly parts: KeyParts,
    private readonly bucket: string,
    private readonly key: HomedKey,
  ) {
    this.name = parts.known.get(key)?.name ?? homeKeyOf(key)
    this.losses = parts.recovery.losses
  }

  add(request: ExactRequest, deadline: Millis): Promise<ExactResponse> {
    return new Promise((resolve) => {
      this.calls.push(new Call(request, deadline, resolve, this.parts.clock, () => this.obstacle))
    })
  }

  /** Runs rounds until no call is left, and then calls `done`. Never rejects. */
  async run(done: () => void): Promise<void> {
    const { pauses, random, session, untilReconnected } = this.parts
    for (let failures = 0; this.calls.length > 0; this.calls = this.calls.filter((call) => !call.isOver)) {
      try {
        await this.round()
        failures = 0
      } catch (error) {
        this.obstacle = error instanceof Error ? error.message : String(error)
        if (!(error instanceof Obstacle || isTemporary(error))) this.failAll(error)
        else if (!session.isOpen) await untilReconnected()
        else await pauses.for(backOff(failures++, pauseMsMin, pauseMsMax, random))
      }
    }
    done()
  }

  private failAll(error: unknown): void {
    const isExpected = error instanceof RingspunError
    const reason = isExpected ? error.message : `unexpected ${String(error)}`
    if (!isExpected) this.parts.failed(new Error((error as Error).stack ?? reason))
    for (const call of this.calls) call.fail(isExpected ? error.code : 'node-failed', reason)
  }

  private async round(): Promise<void> {
    this.checkGuards()
    const cached = await this.cached()
    // A confirmation covers only the calls that were made before it.
    const calls = this.calls.slice(0, callsMax)
    // The write of a new key needs no get, because its put checks that the key is absent.
    const needsGet = cached === undefined || (cached === absent && !isWriting(this.plan(calls, absent)))
    const base = needsGet ? await this.fetch() : cached
    if (this.resolveOpen(base)) return
    const plan = this.plan(calls, base)
    // A put also ends the open puts, which could otherwise contradict these responses later.
    if (isWriting(plan) || this.open.length > 0) return this.write(plan)
    if (!(await this.isCurrent(base))) return this.write(plan)
    const object = withoutPlaceholder(await this.parts.readCopy(this.key)) ?? base.object
    this.checkGuards()
    const confirmed = this.plan(calls, { ...base, object })
    if (!isWriting(confirmed)) this.respond(confirmed)
  }

  /** Throws unless the round may continue. */
  private checkGuards(grantsLock = false): void {
    const { recovery } = this.parts
    if (this.losses !== recovery.losses) {
      const reason = 'the home has lost entries'
      this.losses = recovery.losses
      for (const plan of this.open.splice(0)) abandon(plan, reason)
      throw new Obstacle(reason)
    }
    this.parts.checkGuards(this.bucket, grantsLock)
  }

  /** Returns the entry as this host knows it, or `absent` if this host has never seen the key. */
  private async cached(): Promise<Base | undefined> {
    const { known, recovery } = this.parts
    const object = await this.parts.readCopy(this.key)
    const entry = known.get(this.key)
    // A bucket that is seeding may have left its home for a while, and missed entries.
    if ((entry?.revision ?? 0) <= this.doubted || recovery.seeding.buckets.has(this.bucket)) return undefined
    if (object === undefined) return entry === undefined ? absent : undefined
    if (entry?.versions !== versionsOf(object)) return undefined
    const { revision, clock: writers, lastExpiry } = entry
    return { revision, writers, lastExpiry, object: withoutPlaceholder(object) }
  }

  private async fetch(): Promise<Base> {
    const { key, name } = this
    const { home, clock, confirmations, sync, recovery } = this.parts
    const { revision: confirmed } = confirmations
    const entry = await withTimeout(clock, 'a get', () => home.get(name)).catch(homeFailed)
    const { revision = 0, lastExpiry } = entry ?? {}
    // An old or missing entry may be all that is left after a rollback.
    const confirmation = revision > confirmed && confirmations.isRecent ? undefined : await this.confirm()
    this.checkGuards()
    const remote = entry && readEntry(entry.bytes)
    if (entry !== undefined && remote?.key !== key)
      throw new RingspunError('unreadable', `the home has a corrupt entry, with revision ${revision}`)
    if (remote !== undefined)
      await sync.receive(name, revision, { ...remote, lastExpiry }, true).catch(this.parts.failed)
    const copy = await this.parts.readCopy(key)
    if (remote && copy && recovery.doesHomeWin(this.bucket) && mustOverrule(copy, remote)) {
      await overrule(this.parts, copy, remote, revision)
      throw new Obstacle("this host is replacing its version of the key with the home's")
    }
    const object = withoutPlaceholder(
      remote ? merge(copy, objectOf(latestOf(remote.object)), 'last-write-wins') : copy,
    )
    return { revision, writers: remote?.object.clock ?? [], lastExpiry, object, confirmation }
  }

  private async confirm(): Promise<Confirmation> {
    const confirmation = await this.parts.confirmations.confirm()
    if (confirmation === 'failed') throw new Obstacle('the home does not accept the heartbeats of this host')
    return confirmation
  }

  /** Whether this host's copy has every write that was acknowledged before the round. */
  private async isCurrent({ confirmation = 'skipped' }: Base): Promise<boolean> {
    let result = confirmation
    for (let tries = 0; result === 'skipped' && tries < confirmationsMax; tries++)
      result = await this.confirm()
    return result === 'current'
  }

  /** Ends the open puts whose fate the entry shows. Returns true if one of them has taken effect. */
  private resolveOpen({ revision, writers, object }: Base): boolean {
    let isStored = false
    // A purge also removes the list of writers, so an expired put may have taken effect without a trace.
    for (const plan of this.open) {
      const isListed = wasStored(latestOf(plan.object as StoredObject), writers)
      if (!isListed && this.parts.sync.mayBePurged(this.key, plan.object))
        abandon(plan, "the home's response was lost")
    }
    const ended = this.open.filter(({ base }) => base.revision < revision)
    this.open = this.open.filter(({ base }) => base.revision >= revision)
    for (const plan of ended) {
      const version = latestOf(plan.object as StoredObject)
      const mayBeReplaced = object !== undefined && latestOf(object).stamp > version.stamp
      if (wasStored(version, writers)) {
        isStored = true
        this.respond(plan)
      } else if (mayBeReplaced && mayBeForgotten(version, plan.base.revision, writers))
        abandon(plan, "the home's response was lost")
      else countOpen(plan, -1)
    }
    return isStored
  }

  private plan(calls: readonly Call[], base: Base): Plan {
    const { clock, nextDot, progress } = this.parts
    const [now, wall] = [clock.now(), clock.wall()]
    // Other hosts may still have a version that the home has purged. A write must be later than that version,
    // even if this host's clock is behind.
    const afterPurged = clockTimestamp(progress.beatAt - graceOf(this.parts) / 2)
    let { object } = base
    const steps = calls.flatMap((call) => {
      // After a pause of this thread, the caller may have given up before the timer has run.
      if (!call.isOver && now >= call.deadline) call.expire()
      if (call.isOver) return []
      const outcome = outcomeOf(call.request, object, nextDot(), wall, afterPurged)
      const isWrite = outcome.object !== object
      object = outcome.object
      return { call, response: outcome.response, isWrite }
    })
    return { base, object, steps }
  }

  /** Stores the plan's object. If that is unchanged, the put proves that the entry was current. */
  private async write(plan: Plan): Promise<void> {
    const { key, name } = this
    const { confirmations, home, sync, nextDot, failed } = this.parts
    const { base, steps } = plan
    if (!confirmations.isRecent || base === absent) await this.confirm()
    const grantsLock =
      this.bucket === homeLocksBucket && !this.isLive(base.object) && this.isLive(plan.object)
    this.checkGuards(grantsLock)
    // A call that has been refused meanwhile must have no effect.
    if (steps.length === 0 || steps.some(({ call }) => call.isOver)) return
    // The owner of a lock does not wait for those who want it.
    if ((this.bucket !== homeLocksBucket || grantsLock) && this.mustYield()) return this.parts.pauses.for(1)
    const object = withWriters(plan.object ?? placeholder(nextDot(), true), base.writers, base.revision)
    const bytes = encodeEntry(key, object)
    if (bytes.length > home.entryBytesMax) {
      const { call } = steps.findLast(({ isWrite }) => isWrite) ?? (steps[0] as Plan['steps'][0])
      return call.fail('value-too-large', `the home accepts at most ${home.entryBytesMax} bytes`)
    }
    // Without an entry, the put replaces at most this host's copy.
    const replaced = base.revision > 0 ? base : base.object && { lastExpiry: deathOf(base.object) }
    const lastExpiry = sync.lastExpiryFor(key, object, replaced)
    const revision = await this.put(plan, bytes, lastExpiry)
    if (revision === 'changed') return this.conflicted()
    for (const each of this.open.splice(0)) countOpen(each, -1)
    for (const { call, response } of steps) call.decided = response
    this.doubted = -1
    // If this host cannot store the entry now, its watch will.
    await sync.receive(name, revision, { key, object, lastExpiry }).catch(failed)
    this.respond(plan)
  }

  private async put(plan: Plan, bytes: Uint8Array, lastExpiry?: Millis): Promise<Revision | 'changed'> {
    const { home, clock, known, session, confirmations, recovery } = this.parts
    const { latest } = known
    const expected = plan.base.revision
    if (isWriting(plan)) this.open.push(plan)
    countOpen(plan, 1)
    this.doubted = expected
    this.obstacle = noResponse
    try {
      const response = await withTimeout(clock, 'a put', () =>
        home.put(this.name, bytes, expected, lastExpiry),
      )
      if (this.losses !== recovery.losses) throw new Obstacle('the home has lost entries')
      if (response === 'changed' || response > latest) return response
      session.isRolledBack = true
      throw new Obstacle('the home was rolled back')
    } catch (error) {
      confirmations.doubt()
      return homeFailed(error)
    }
  }

  private async conflicted(): Promise<void> {
    const { turns, pauses, random } = this.parts
    this.obstacle = 'other hosts kept changing the key'
    turns.lost(this.name)
    // Turns end most races at once. Further refusals usually come from a home that is changing its leader.
    if (++this.conflicts > 2) await pauses.for(backOff(this.conflicts - 3, pauseMsMin, pauseMsMax, random))
  }

  private mustYield(): boolean {
    const { turns, clock } = this.parts
    const since = this.yieldingSince ?? clock.now()
    if (!turns.mustYield(this.name, since)) return false
    this.yieldingSince = since
    this.obstacle = 'other hosts kept changing the key'
    turns.lost(this.name)
    return true
  }

  private respond(plan: Plan): void {
    const { turns } = this.parts
    const isLockTaken = this.bucket === homeLocksBucket && this.isLive(plan.object)
    if (isWriting(plan)) turns.won(this.name)
    // An update or a lock tries again with a new request, and needs its turn then.
    else if (
      isLockTaken ||
      plan.steps.some(({ response }) => 'code' in response && response.details['changed'])
    )
      turns.lost(this.name)
    this.conflicts = 0
    this.yieldingSince = undefined
    for (const { call, response } of plan.steps) call.end(response)
  }

  private isLive(object: StoredObject | undefined): boolean {
    return object !== undefined && liveSiblings(object, this.parts.clock.wall()).length > 0
  }
}

function isWriting({ base, object }: Plan): boolean {
  return object !== base.object
}

function countOpen({ steps }: Plan, change: number): void {
  for (const { call, isWrite } of steps) if (isWrite) call.openPuts += change
}

/** Fails the writes of an open put as indeterminate, because its fate can no longer be learned. */
function abandon({ steps }: Plan, because: string): void {
  for (const { call, isWrite } of steps) if (isWrite) call.fail('coordinator-lost', because)
}
