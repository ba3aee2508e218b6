// Keeps a connection's commands on the same key in order, while commands on different keys run concurrently.
// Each key in use has a lane, which acts as a FIFO reader-writer lock. A ticket represents a command in its
// lanes.
//
// Invariant: a ticket enters all its lanes before the next ticket enters any. Tickets therefore wait only for
// earlier tickets, and cannot deadlock.

import { crc32 } from '../base/crc.js'
import { NumberMap } from '../base/number-map.js'
import type { Arguments, Command } from './commands/command.js'

/**
 * Returns the number of the lane for the key at this argument index, which is never 0. Two keys may share a
 * lane, which is harmless and only makes commands wait.
 */
export function laneOf({ bucketAt }: Command, args: Arguments, at: number): number {
  const bucket = bucketAt === undefined ? undefined : (args[bucketAt] as Buffer)
  const seed = bucket === undefined || bucket.toString('latin1') === 'default' ? 0 : crc32(bucket, 0)
  return crc32(args[at] as Buffer, seed) | 0 || 1
}

export interface Lane<T> {
  key: number
  readers: number
  writing: boolean
  readonly waiting: T[]
  /** The ticket that entered last. It keeps a command that names a key twice from entering twice. */
  last: T | undefined
}

export interface Ticket<Self> {
  write: boolean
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

  /**
   * Enters a key's lane. Call this synchronously for every key of a command. The command may then run if
   * `blockedOn` is 0.
   */
  enter(ticket: T, key: number): void {
    let lane = this.lanes.get(key)
    if (lane === undefined) {
      lane = this.spare.pop() ?? { key, readers: 0, writing: false, waiting: [], last: undefined }
      lane.key = key
      this.lanes.set(key, lane)
    } else if (lane.last === ticket) return
    lane.last = ticket
    if (ticket.lane === undefined) ticket.lane = lane
    else if (ticket.moreLanes === undefined) ticket.moreLanes = [lane]
    else ticket.moreLanes.push(lane)
    if (lane.writing || lane.waiting.length > 0 || (ticket.write && lane.readers > 0)) {
      lane.waiting.push(ticket)
      ticket.blockedOn++
    } else if (ticket.write) lane.writing = true
    else lane.readers++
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
    if (ticket.write) lane.writing = false
    else lane.readers--
    if (lane.last === ticket) lane.last = undefined
    const waiting = lane.waiting
    while (waiting.length > 0) {
      const next = waiting[0] as T
      if (lane.writing || (next.write && lane.readers > 0)) return
      waiting.shift()
      if (next.write) lane.writing = true
      else lane.readers++
      if (--next.blockedOn === 0) ready.push(next)
    }
    if (lane.readers > 0 || lane.writing) return
    this.lanes.delete(lane.key)
    if (this.spare.length < spareLanesMax) {
      lane.last = undefined
      this.spare.push(lane)
    }
  }
}
