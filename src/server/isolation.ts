// Isolates the commands of all connections from each other. An EXEC or a command of several steps locks its
// keys (command-locks.ts), so that no other client's command reads or writes them between two of its steps.
// Commands of one step share their locks, and so do not wait for each other.
//
// Locking would add a microsecond to each SET. A command with one key therefore defers it while no command in
// flight has a conflicting mode for any key. The first such command then takes the deferred locks.
//
// Invariant: a command asks for all its locks at once, and only when its own connection lets it run. It
// therefore waits only for earlier commands. Those may wait for memory, which has a deadline (connection.ts).

import { bucketLaneOf, bucketModeOf, type Locks, locksOf, singleKeyMode } from './command-locks.js'
import type { Arguments, Command, Session } from './commands/command.js'
import { isAwaited, KeyOrder, laneOf, type Ticket } from './key-order.js'
import { conflictsOf, type LockMode, lockModeCount, lockModes } from './lock-modes.js'

/** A command with its locks. Only `Isolation` changes the fields other than `command` and `args`. */
export interface Claim {
  readonly command: Command | undefined
  readonly args: Arguments
  /** The mode of a command with one key, while it is in flight. */
  keyMode: LockMode | undefined
  database: number
  /** The index among the deferred claims, or -1. */
  deferredAt: number
  parts: Part[] | undefined
  /** Runs the command, once it has waited for its locks. */
  readonly start: () => void
}

/** The keys or the buckets that a command locks in the same mode. */
export interface Part extends Ticket<Part> {
  readonly claim: Claim
  readonly order: KeyOrder<Part>
}

const { read } = lockModes

function isGranted({ parts = [] }: Claim): boolean {
  return parts.every(({ blockedOn }) => blockedOn === 0)
}

export class Isolation {
  private readonly keys = new KeyOrder<Part>()
  private readonly buckets = new KeyOrder<Part>()
  /** How often each mode occurs among the commands in flight, and one bit for each mode that does. */
  private readonly modeCounts = new Int32Array(lockModeCount)
  private modesInFlight = 0
  private readonly deferred: Claim[] = []
  /** The commands that may wait for memory, which are those without exactly one key. */
  private readonly largeClaims = new Map<Claim, Session>()
  private readonly ready: Part[] = []

  /** Whether this read has one key, and need not wait. Call `enter` unless it finishes synchronously. */
  mayRead(command: Command, args: Arguments, { database }: Session): boolean {
    const { keys } = command
    if (keys === undefined || (keys[1] < 0 && args.length > 2)) return false
    if ((this.modesInFlight & conflictsOf(read)) === 0) return true
    this.lockDeferred()
    return (
      this.buckets.admits(bucketLaneOf(command, args, database), read) &&
      this.keys.admits(laneOf(command, args, keys[0], database), read)
    )
  }

  /** Returns true if the command may run now. Otherwise, its `start` is called when it may. */
  enter(claim: Claim, session: Session): boolean {
    const command = claim.command as Command
    const mode = singleKeyMode(command, claim.args)
    if (mode === undefined) {
      const locks = locksOf(session, command, claim.args)
      return locks === undefined || this.lockAll(claim, session, locks)
    }
    const mayConflict = (this.modesInFlight & conflictsOf(mode)) !== 0
    claim.keyMode = mode
    claim.database = session.database
    this.countMode(mode, 1)
    if (!mayConflict) {
      claim.deferredAt = this.deferred.push(claim) - 1
      return true
    }
    this.lockDeferred()
    this.lockKey(claim)
    return isGranted(claim)
  }

  /** Releases the locks of a command that has run. It does nothing for any other. */
  leave(claim: Claim): void {
    const { keyMode, deferredAt, parts } = claim
    if (keyMode !== undefined) this.countMode(keyMode, -1)
    claim.keyMode = undefined
    if (parts !== undefined) this.unlock(claim, parts)
    else if (deferredAt >= 0) {
      const last = this.deferred.pop() as Claim
      if (last !== claim) this.deferred[deferredAt] = last
      last.deferredAt = deferredAt
      claim.deferredAt = -1
    }
  }

  /** Whether another command waits for a running command of this session that has several keys. */
  isAwaited(session: Session): boolean {
    for (const [claim, owner] of this.largeClaims)
      if (owner === session && isGranted(claim) && claim.parts?.some(isAwaited)) return true
    return false
  }

  private countMode(mode: LockMode, change: 1 | -1): void {
    const count = (this.modeCounts[mode] as number) + change
    this.modeCounts[mode] = count
    this.modesInFlight = count === 0 ? this.modesInFlight & ~(1 << mode) : this.modesInFlight | (1 << mode)
  }

  /** These commands conflict with no command in flight, so they get their locks at once. */
  private lockDeferred(): void {
    const { deferred } = this
    for (let claim = deferred.pop(); claim !== undefined; claim = deferred.pop()) {
      claim.deferredAt = -1
      this.lockKey(claim)
    }
  }

  private lockKey(claim: Claim): void {
    const { args, database } = claim
    const command = claim.command as Command
    const mode = claim.keyMode as LockMode
    const bucket = newPart(claim, this.buckets, bucketModeOf(mode))
    const key = newPart(claim, this.keys, mode)
    claim.parts = [bucket, key]
    this.buckets.enter(bucket, bucketLaneOf(command, args, database))
    this.keys.enter(key, laneOf(command, args, command.keys?.[0] as number, database))
  }

  private lockAll(claim: Claim, session: Session, locks: Locks): boolean {
    this.lockDeferred()
    claim.parts = []
    for (const kind of ['buckets', 'keys'] as const) {
      const order = this[kind]
      const byMode = new Map<LockMode, Part>()
      for (const [lane, mode] of locks[kind]) {
        const part = byMode.getOrInsertComputed(mode, () => newPart(claim, order, mode))
        order.enter(part, lane)
      }
      claim.parts.push(...byMode.values())
    }
    for (const { mode } of claim.parts) this.countMode(mode, 1)
    this.largeClaims.set(claim, session)
    return isGranted(claim)
  }

  private unlock(claim: Claim, parts: readonly Part[]): void {
    const { ready } = this
    const isLarge = this.largeClaims.delete(claim)
    claim.parts = undefined
    for (const part of parts) {
      if (isLarge) this.countMode(part.mode, -1)
      part.order.leave(part, ready)
    }
    if (ready.length === 0) return
    // A microtask keeps a long line of commands that finish synchronously from overflowing the stack.
    for (const next of new Set(ready.splice(0).map((part) => part.claim)))
      if (isGranted(next)) queueMicrotask(next.start)
  }
}

function newPart(claim: Claim, order: KeyOrder<Part>, mode: LockMode): Part {
  return { claim, order, mode, blockedOn: 0, lane: undefined, moreLanes: undefined }
}
