// A store that fails the way disks do, for tests and the simulator. It wraps any other store. The fault plan
// is plain data, so a failing run can print and replay it.
//
// As with real disks, a failed commit may have been applied, no commit is accepted after a failed one, a lost
// commit is acknowledged like any other, and a row with bit rot looks like a normal row. Without faults, it
// passes the contract suite for all stores.

import { isBytes } from '../base/bytes.js'
import { RingspunError } from '../base/errors.js'
import { type Random, randomBelow } from '../base/random.js'
import type { Millis } from '../base/units.js'
import type { CommitLevel, Done, Row, RowKey, Store, Write } from './store.js'

/** `sync` counts the commits at level 'disk'. When it fails, the batch is applied but its fsync fails. */
export type FaultyCall = 'commit' | 'sync' | 'read' | 'walk'

/** Selects calls of one kind: `first` to `last`, counting from 1, or each with a probability from 0 to 1. */
export type FaultTime = { readonly first: number; readonly last: number } | { readonly chance: number }

export type Fault =
  /** The call returns an error. If `lands` is set, a commit is applied anyway. */
  | {
      readonly type: 'fail'
      readonly call: FaultyCall
      readonly when: FaultTime
      readonly error: 'EIO' | 'ENOSPC'
      readonly lands?: boolean
    }
  /** After this many bytes, commits fail with ENOSPC and have no effect. */
  | { readonly type: 'full'; readonly bytes: number }
  /** Commits succeed but have no effect. */
  | { readonly type: 'lose'; readonly when: FaultTime }
  /** A read or walk returns a value with one flipped bit, for rows whose names start with `rows`. */
  | { readonly type: 'rot'; readonly rows: string; readonly chance: number }
  /** A read returns an Error for the row, and a walk over the row fails. */
  | { readonly type: 'unreadable'; readonly rows: string; readonly chance: number }
  /** The callback runs late. */
  | {
      readonly type: 'delay'
      readonly call: 'commit' | 'read' | 'walk'
      readonly when: FaultTime
      readonly delay: Millis
    }

export interface FaultyPorts {
  readonly random: Random
  /** Runs the task later, never synchronously. */
  after(delay: Millis, task: () => void): void
}

export interface FaultyStore extends Store {
  /** Describes the plan, with one fault per line and how often it has occurred so far. */
  describe(): string
  /** Ends all faults. Commits are accepted again, as if the disk had been repaired and the store reopened. */
  heal(): void
}

export function createFaultyStore(inner: Store, plan: readonly Fault[], ports: FaultyPorts): FaultyStore {
  return new PlannedStore(inner, plan, ports)
}

type Callback<T> = (error: Error | undefined, result: T) => void

class PlannedStore implements FaultyStore {
  private readonly planned: readonly Fault[]
  private active: readonly Fault[]
  private readonly calls: Record<FaultyCall, number> = { commit: 0, sync: 0, read: 0, walk: 0 }
  private readonly happened = new Map<Fault, number>()
  private bytes = 0
  private failed: string | undefined

  constructor(
    private readonly inner: Store,
    plan: readonly Fault[],
    private readonly ports: FaultyPorts,
  ) {
    this.planned = plan
    this.active = plan
  }

  commit(writes: readonly Write[], level: CommitLevel, done: Done): void {
    this.calls.commit++
    if (level === 'disk') this.calls.sync++
    for (const { row, value } of writes) this.bytes += row.length + (value?.length ?? 0)
    const respond = this.late('commit', (error: Error | undefined) => done(error))
    if (this.failed !== undefined) return this.refuse(respond)
    const fault = this.commitFault(level)
    if (fault === undefined) return this.inner.commit(writes, level, respond)
    if (fault.type === 'lose') return this.ports.after(0, () => respond(undefined))
    this.failed = fault.type === 'full' ? 'ENOSPC' : fault.error
    const { failed } = this
    const lands = fault.type === 'fail' && (fault.lands === true || fault.call === 'sync')
    if (lands) this.inner.commit(writes, 'os', () => respond(storageFailed(failed)))
    else this.ports.after(0, () => respond(storageFailed(failed)))
  }

  deleteRange(from: RowKey, to: RowKey, done: Done): void {
    if (this.failed !== undefined) this.refuse(done)
    else this.inner.deleteRange(from, to, done)
  }

  private refuse(respond: Done): void {
    const error = storageFailed(`the store failed before, ${this.failed}`)
    this.ports.after(0, () => respond(error))
  }

  private commitFault(level: CommitLevel) {
    for (const fault of this.active) {
      if (fault.type === 'full' && this.bytes > fault.bytes) return this.note(fault)
      if (fault.type === 'lose' && this.isTime('commit', fault.when)) return this.note(fault)
      if (fault.type !== 'fail') continue
      const concerned = fault.call === 'commit' || (fault.call === 'sync' && level === 'disk')
      if (concerned && this.isTime(fault.call, fault.when)) return this.note(fault)
    }
    return undefined
  }

  read(rows: readonly RowKey[], done: Callback<readonly (Uint8Array | Error | undefined)[]>): void {
    this.calls.read++
    const respond = this.late('read', done)
    const failure = this.failure('read')
    if (failure !== undefined) return this.ports.after(0, () => respond(failure, []))
    this.inner.read(rows, (error, values) => {
      if (error !== undefined) return respond(error, values)
      const seen = values.map((value, at) =>
        isBytes(value) ? this.corrupt(rows[at] as RowKey, value) : value,
      )
      respond(undefined, seen)
    })
  }

  walk(
    after: RowKey,
    before: RowKey,
    limit: number,
    done: Callback<readonly Row[]>,
    backwards?: boolean,
  ): void {
    this.calls.walk++
    const respond = this.late('walk', done)
    const failure = this.failure('walk')
    if (failure !== undefined) return this.ports.after(0, () => respond(failure, []))
    const corruptAll = (error: Error | undefined, rows: readonly Row[]) => {
      const seen: Row[] = []
      for (const { row, value } of rows) {
        const returned = this.corrupt(row, value)
        if (returned instanceof Error) return respond(returned, [])
        seen.push({ row, value: returned })
      }
      respond(error, seen)
    }
    this.inner.walk(after, before, limit, corruptAll, backwards)
  }

  close(done: Done): void {
    this.inner.close(done)
  }

  private failure(call: 'read' | 'walk'): Error | undefined {
    for (const fault of this.active) {
      if (fault.type !== 'fail' || fault.call !== call || !this.isTime(call, fault.when)) continue
      this.note(fault)
      return storageFailed(fault.error)
    }
    return undefined
  }

  private corrupt(row: RowKey, value: Uint8Array): Uint8Array | Error {
    let seen = value
    for (const fault of this.active) {
      if (fault.type !== 'rot' && fault.type !== 'unreadable') continue
      if (!row.startsWith(fault.rows) || this.ports.random() >= fault.chance) continue
      if (fault.type === 'unreadable') {
        this.note(fault)
        return storageFailed('EIO')
      }
      if (value.length === 0) continue
      this.note(fault)
      // The inner store keeps the correct value. The bit flips only on the way out.
      seen = new Uint8Array(seen)
      const at = randomBelow(this.ports.random, seen.length)
      seen[at] = (seen[at] as number) ^ (1 << randomBelow(this.ports.random, 8))
    }
    return seen
  }

  /** Wraps `done` so that it runs after all delays that are due for this call. */
  private late<A extends unknown[]>(
    call: 'commit' | 'read' | 'walk',
    done: (...respond: A) => void,
  ): (...respond: A) => void {
    let delay = 0
    for (const fault of this.active) {
      if (fault.type !== 'delay' || fault.call !== call || !this.isTime(call, fault.when)) continue
      this.note(fault)
      delay += fault.delay
    }
    if (delay === 0) return done
    return (...respond) => this.ports.after(delay, () => done(...respond))
  }

  private isTime(call: FaultyCall, when: FaultTime): boolean {
    if ('chance' in when) return this.ports.random() < when.chance
    return this.calls[call] >= when.first && this.calls[call] <= when.last
  }

  private note<F extends Fault>(fault: F): F {
    this.happened.set(fault, (this.happened.get(fault) ?? 0) + 1)
    return fault
  }

  describe(): string {
    if (this.planned.length === 0) return 'no faults'
    return this.planned
      .map((fault) => `${faultText(fault)}: ${this.happened.get(fault) ?? 0} so far`)
      .join('\n')
  }

  heal(): void {
    this.active = []
    this.failed = undefined
  }
}

function storageFailed(reason: string): RingspunError {
  return new RingspunError('storage-failed', `injected: ${reason}`, { reason })
}

function faultText(fault: Fault): string {
  switch (fault.type) {
    case 'fail': {
      const commits = fault.call === 'commit' || fault.call === 'sync'
      const lands = commits && (fault.lands === true || fault.call === 'sync') ? ', but lands' : ''
      return `${fault.call} ${timeText(fault.when)} fails with ${fault.error}${lands}`
    }
    case 'full':
      return `the disk is full after ${fault.bytes} bytes`
    case 'lose':
      return `commit ${timeText(fault.when)} is silently lost`
    case 'rot':
      return `a bit rots in rows that begin with ${JSON.stringify(fault.rows)}, chance ${fault.chance}`
    case 'unreadable':
      return `rows that begin with ${JSON.stringify(fault.rows)} are unreadable, chance ${fault.chance}`
    case 'delay':
      return `${fault.call} ${timeText(fault.when)} returns ${fault.delay} ms late`
  }
}

function timeText(when: FaultTime): string {
  if ('chance' in when) return `with chance ${when.chance}`
  if (when.first === when.last) return `${when.first}`
  return when.last === Number.POSITIVE_INFINITY ? `from ${when.first}` : `${when.first} to ${when.last}`
}
