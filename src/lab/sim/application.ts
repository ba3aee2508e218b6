// Runs an application's own data as a workload. The simulation tests the application's merge function and
// bucket settings under faults, and the application checks the final values itself (Dynamo 4.4: the
// application "is aware of the data schema and can decide on the conflict resolution method").

import type { Random } from '../../base/random.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import type { SimOperation } from './plan.js'
import type { Sessions } from './sessions.js'

/** An application's data model. Values and changes must survive a round trip through JSON. */
export interface Application<Value = unknown, Change = unknown> {
  /** Merges two concurrent values, like a bucket's `merge` option. */
  merge(a: Value, b: Value): Value
  /** Creates a change for a client to make, using `random` (in [0, 1)). `index` is unique for each call. */
  draw(random: Random, index: number): Change
  /** Returns the value after the change. `value` is undefined if the key has no value. */
  apply(value: Value | undefined, change: Change): Value
  /**
   * Checks the final value of a key. Returns a description of the problem, or undefined. The value must
   * contain every `acknowledged` change, and may contain the changes in `perhaps`, whose outcome is unknown.
   */
  check(
    value: Value | undefined,
    acknowledged: readonly Change[],
    perhaps: readonly Change[],
  ): string | undefined
}

interface Changed {
  readonly key: string
  readonly change: unknown
  readonly id: string
}

/** Runs the operations of the `application` style: read, merge, apply a change, write. */
export class ApplicationWorkload {
  private readonly changes: Changed[] = []

  constructor(private readonly application: Application) {}

  act(sessions: Sessions, operation: SimOperation, random: Random): void {
    const { application } = this
    sessions.read(operation, operation.key, (object, seen) => {
      const change = application.draw(random, operation.index)
      const value = application.apply(this.valueOf(object, sessions), change)
      const write = sessions.write(operation, operation.key, { body: JSON.stringify(value), seen })
      this.changes.push({ key: write.key, change, id: write.id })
    })
  }

  private valueOf(object: StoredObject | undefined, sessions: Sessions): unknown {
    if (object === undefined) return undefined
    const values = liveSiblings(object, sessions.world.wall()).map(({ value }) => bodyOf(value))
    if (values.length < 2) return values[0]
    return values.reduce((a, b) => this.application.merge(a, b))
  }

  /** Asks the application to check the final value of a key. */
  problemWith(sessions: Sessions, key: string, object: StoredObject | undefined): string | undefined {
    const { oracle } = sessions
    const acknowledged: unknown[] = []
    const perhaps: unknown[] = []
    for (const each of this.changes) {
      const write = oracle.writes.get(each.id)
      if (each.key !== key || write === undefined || write.fate === 'refused') continue
      if (oracle.survives(write)) acknowledged.push(each.change)
      else perhaps.push(each.change)
    }
    return this.application.check(this.valueOf(object, sessions), acknowledged, perhaps)
  }
}

/** Parses a stored value, without its id and its padding. */
function bodyOf(bytes: Uint8Array): unknown {
  const text = Buffer.from(bytes).toString()
  return JSON.parse(text.slice(text.indexOf(' ') + 1, text.lastIndexOf(' ')))
}
