// A store with slow calls or unreadable rows, for the experiments of the paper and for tests. It wraps any
// other store. The fault plan is plain data, so it can be sent to a node's thread. The simulator has its own
// disk, with more kinds of fault (lab/sim/disk.ts).

import { isBytes } from '../base/bytes.js'
import { RingspunError } from '../base/errors.js'
import type { Random } from '../base/random.js'
import type { Millis } from '../base/units.js'
import type { RowKey, Store } from './store.js'

type FaultyCall = 'commit' | 'read' | 'walk'

export type Fault =
  /** A read returns an Error for the row, and a walk over the row fails. */
  | { readonly type: 'unreadable'; readonly rows: string; readonly chance: number }
  /** The callback runs late. */
  | {
      readonly type: 'delay'
      readonly call: FaultyCall
      /** The probability that a call is delayed, from 0 to 1. */
      readonly when: { readonly chance: number }
      readonly delay: Millis
    }

export interface FaultyPorts {
  readonly random: Random
  /** Runs the task later, never synchronously. */
  after(delay: Millis, task: () => void): void
}

export function createFaultyStore(inner: Store, plan: readonly Fault[], ports: FaultyPorts): Store {
  const isUnreadable = (row: RowKey) =>
    plan.some(
      (fault) => fault.type === 'unreadable' && row.startsWith(fault.rows) && ports.random() < fault.chance,
    )

  /** Wraps `done` so that it runs after all delays that are due for this call. */
  function late<A extends unknown[]>(call: FaultyCall, done: (...result: A) => void): typeof done {
    let delay = 0
    for (const fault of plan)
      if (fault.type === 'delay' && fault.call === call && ports.random() < fault.when.chance)
        delay += fault.delay
    if (delay === 0) return done
    return (...result) => ports.after(delay, () => done(...result))
  }

  return {
    commit: (writes, level, done) => inner.commit(writes, level, late('commit', done)),
    deleteRange: (from, to, done) => inner.deleteRange(from, to, done),
    close: (done) => inner.close(done),

    read(rows, done) {
      const respond = late('read', done)
      inner.read(rows, (error, values) => {
        if (error !== undefined) return respond(error, values)
        const seen = values.map((value, at) =>
          isBytes(value) && isUnreadable(rows[at] as RowKey) ? readError() : value,
        )
        respond(undefined, seen)
      })
    },

    walk(after, before, limit, done, backwards) {
      const respond = late('walk', done)
      const walked: typeof done = (error, rows) => {
        if (rows.some(({ row }) => isUnreadable(row))) respond(readError(), [])
        else respond(error, rows)
      }
      inner.walk(after, before, limit, walked, backwards)
    },
  }
}

function readError(): RingspunError {
  return new RingspunError('storage-failed', 'injected: EIO', { reason: 'EIO' })
}
