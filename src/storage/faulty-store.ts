// A store with slow calls or unreadable rows, for the experiments of the paper and for tests. It wraps any
// other store. The fault plan is plain data, so it can be sent to a node's thread. The simulator has its own
// disk, with more kinds of fault (lab/sim/disk.ts).

import { isBytes } from '../base/bytes.js'
import { RingspunError } from '../base/errors.js'
import type { Random } from '../base/random.js'
import type { Millis } from '../base/units.js'
import type { CommitLevel, Done, ReadDone, RowKey, Store, WalkDone, Write } from './store.js'

type FaultyCall = 'commit' | 'read' | 'walk'

/** Selects calls of one kind: `first` to `last`, counting from 1, or each with a probability from 0 to 1. */
export type FaultTime = { readonly first: number; readonly last: number } | { readonly chance: number }

export type Fault =
  /** A read returns an Error for the row, and a walk over the row fails. */
  | { readonly type: 'unreadable'; readonly rows: string; readonly chance: number }
  /** The callback runs late. */
  | {
      readonly type: 'delay'
      readonly call: FaultyCall
      readonly when: FaultTime
      readonly delay: Millis
    }

export interface FaultyPorts {
  readonly random: Random
  /** Runs the task later, never synchronously. */
  after(delay: Millis, task: () => void): void
}

export function createFaultyStore(inner: Store, plan: readonly Fault[], ports: FaultyPorts): Store {
  return new PlannedStore(inner, plan, ports)
}

class PlannedStore implements Store {
  private readonly calls: Record<FaultyCall, number> = { commit: 0, read: 0, walk: 0 }

  constructor(
    private readonly inner: Store,
    private readonly plan: readonly Fault[],
    private readonly ports: FaultyPorts,
  ) {}

  commit(writes: readonly Write[], level: CommitLevel, done: Done): void {
    this.inner.commit(writes, level, this.late('commit', done))
  }

  deleteRange(from: RowKey, to: RowKey, done: Done): void {
    this.inner.deleteRange(from, to, done)
  }

  read(rows: readonly RowKey[], done: ReadDone): void {
    const respond = this.late('read', done)
    this.inner.read(rows, (error, values) => {
      if (error !== undefined) return respond(error, values)
      const seen = values.map((value, at) =>
        isBytes(value) && this.isUnreadable(rows[at] as RowKey) ? readError() : value,
      )
      respond(undefined, seen)
    })
  }

  walk(after: RowKey, before: RowKey, limit: number, done: WalkDone, backwards?: boolean): void {
    const respond = this.late('walk', done)
    const walked: typeof done = (error, rows) => {
      if (rows.some(({ row }) => this.isUnreadable(row))) respond(readError(), [])
      else respond(error, rows)
    }
    this.inner.walk(after, before, limit, walked, backwards)
  }

  close(done: Done): void {
    this.inner.close(done)
  }

  private isUnreadable(row: RowKey): boolean {
    return this.plan.some(
      (fault) =>
        fault.type === 'unreadable' && row.startsWith(fault.rows) && this.ports.random() < fault.chance,
    )
  }

  /** Counts a call, and wraps `done` so that it runs after all delays that are due for that call. */
  private late<A extends unknown[]>(
    call: FaultyCall,
    done: (...respond: A) => void,
  ): (...respond: A) => void {
    this.calls[call]++
    let delay = 0
    for (const fault of this.plan)
      if (fault.type === 'delay' && fault.call === call && this.isTime(call, fault.when)) delay += fault.delay
    if (delay === 0) return done
    return (...respond) => this.ports.after(delay, () => done(...respond))
  }

  private isTime(call: FaultyCall, when: FaultTime): boolean {
    if ('chance' in when) return this.ports.random() < when.chance
    return this.calls[call] >= when.first && this.calls[call] <= when.last
  }
}

function readError(): RingspunError {
  return new RingspunError('storage-failed', 'injected: EIO', { reason: 'EIO' })
}
