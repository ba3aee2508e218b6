// Keeps conflicting commands in the order of their arrival, while all others run concurrently. Each key in
// use has a lane, which acts as a FIFO lock with several modes. A ticket represents a command in its lanes.
// A connection orders its pipeline this way, and isolation.ts orders the commands of all connections.
//
// Invariant: a ticket enters all its lanes before the next ticket enters any. Tickets therefore wait only for
// earlier tickets, and cannot deadlock.

import { crc32 } from '../base/crc.js'
import { NumberMap } from '../base/number-map.js'
import type { Arguments, Command } from './commands/command.js'
import { conflictsOf, everyMode, type LockMode, lockModeCount, lockModes } from './lock-modes.js'

/** Returns a number for the command's bucket. A database has its index, and `default` is database 0. */
export function bucketNumber({ bucketAt }: Command, args: Arguments, database: number): number {
  if (bucketAt === undefined) return database
  const bucket = args[bucketAt] as Buffer
  return bucket.toString('latin1') === 'default' ? 0 : crc32(bucket, 0)
}

/**
 * Returns the number of the lane for the key at this argument index, which is never 0. Two keys may share a
 * lane, which is harmless and only makes commands wait.
 */
export function laneOf(command: Command, args: Arguments, at: number, database = 0): number {
  return crc32(args[at] as Buffer, bucketNumber(command, args, database)) | 0 || 1
}

/** Returns a command's mode among the commands of its own connection, where only reads run together. */
export function pipelineModeOf({ order }: Command): LockMode {
  return order === 'write' ? lockModes.exclusive : lockModes.read
}

export interface Lane<T> {
  key: number
  /** The number of tickets that hold the lane, by mode. */
  readonly holders: number[]
  /** The modes of the holders and of the waiting tickets, with one bit per mode. */
  heldModes: number
  waitingModes: number
  readonly waiting: T[]
  /** The ticket that entered last. It keeps a command that names a key twice from entering twice. */
  last: T | undefined
}

export interface Ticket<Self> {
  mode: LockMode
  /** The number of lanes in which the ticket is waiting. It may run when this is 0. */
  blockedOn: number
  /** The ticket's first lane, and the additional lanes of a command with several keys. */
  lane: Lane<Self> | undefined
  moreLanes: Lane<Self>[] | undefined
}

const spareLanesMax = 1024

export class KeyOrder<T extends Ticket<T>> {
  private readonly lanes = new NumberMap<Lane<T>>()
  private readonly spare: Lane<T>[] = []

  /** The number of keys in use. */
  get size(): number {
    return this.lanes.size
  }

  /** Whether a ticket with this mode could enter the key's lane without waiting. */
  admits(key: number, mode: LockMode): boolean {
    const lane = this.lanes.get(key)
    return lane === undefined || admits(lane, mode)
  }

  /**
   * Enters a key's lane. Call this synchronously for every key of a command. The command may then run if
   * `blockedOn` is 0.
   */
  enter(ticket: T, key: number): void {
    let lane = this.lanes.get(key)
    if (lane === undefined) {
      lane = this.spare.pop() ?? newLane()
      lane.key = key
      this.lanes.set(key, lane)
    } else if (lane.last === ticket) return
    lane.last = ticket
    if (ticket.lane === undefined) ticket.lane = lane
    else if (ticket.moreLanes === undefined) ticket.moreLanes = [lane]
    else ticket.moreLanes.push(lane)
    if (admits(lane, ticket.mode)) return hold(lane, ticket.mode)
    lane.waiting.push(ticket)
    lane.waitingModes |= 1 << ticket.mode
    ticket.blockedOn++
  }

  /** Leaves all lanes, and adds the tickets that may run now to `ready`. */
  leave(ticket: T, ready: T[]): void {
    const lane = ticket.lane
    if (lane === undefined) return
    this.leaveLane(ticket, lane, ready)
    ticket.lane = undefined
    const more = ticket.moreLanes
    if (more === undefined) return
    for (const other of more) this.leaveLane(ticket, other, ready)
    ticket.moreLanes = undefined
  }

  private leaveLane(ticket: T, lane: Lane<T>, ready: T[]): void {
    if (lane.last === ticket) lane.last = undefined
    if (--(lane.holders[ticket.mode] as number) > 0) return
    lane.heldModes &= ~(1 << ticket.mode)
    if (lane.waiting.length > 0) admitWaiting(lane, ready)
    if (lane.heldModes !== 0) return
    this.lanes.delete(lane.key)
    if (this.spare.length < spareLanesMax) {
      lane.last = undefined
      this.spare.push(lane)
    }
  }
}

/** Whether another ticket waits for this one, which must hold all its lanes. */
export function isAwaited<T>({ mode, lane, moreLanes = [] }: Ticket<T>): boolean {
  const blocks = ({ waitingModes }: Lane<T>) => (waitingModes & conflictsOf(mode)) !== 0
  return lane !== undefined && (blocks(lane) || moreLanes.some(blocks))
}

function newLane<T>(): Lane<T> {
  const holders = new Array<number>(lockModeCount).fill(0)
  return { key: 0, holders, heldModes: 0, waitingModes: 0, waiting: [], last: undefined }
}

function admits<T>({ heldModes, waitingModes }: Lane<T>, mode: LockMode): boolean {
  return ((heldModes | waitingModes) & conflictsOf(mode)) === 0
}

function hold<T>(lane: Lane<T>, mode: LockMode): void {
  ;(lane.holders[mode] as number)++
  lane.heldModes |= 1 << mode
}

/** Admits each waiting ticket that conflicts with neither a holder nor an earlier waiting ticket. */
function admitWaiting<T extends Ticket<T>>(lane: Lane<T>, ready: T[]): void {
  const { waiting, waitingModes } = lane
  lane.waitingModes = 0
  let kept = 0
  let at = 0
  for (let excluded = 0; at < waiting.length && excluded !== everyMode; at++) {
    const next = waiting[at] as T
    excluded |= conflictsOf(next.mode)
    if (admits(lane, next.mode)) {
      hold(lane, next.mode)
      if (--next.blockedOn === 0) ready.push(next)
    } else {
      lane.waitingModes |= 1 << next.mode
      waiting[kept++] = next
    }
  }
  // The tickets behind one that excludes all others were not visited, so their modes are not known exactly.
  if (at < waiting.length) lane.waitingModes = waitingModes
  waiting.splice(kept, at - kept)
}
