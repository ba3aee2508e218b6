// Calls a bucket that is not exact, in either conflict mode, usually with the default quorums. In most seeds,
// each process also keeps a copy of the bucket with a watch.

import type { Bucket, ContextToken } from '../../../../client/api/api.js'
import type { Conflicts } from '../../../../core/versions/object.js'
import { type Call, type Client, nothing, type Request } from '../history.js'
import { checkRegister, precedes } from './register.js'
import { WatchedCopy } from './watched-copy.js'
import {
  type Action,
  chooseActions,
  createValue,
  idOf,
  readAll,
  type Step,
  type Value,
  type Workload,
  type WorkloadContext,
} from './workload.js'

/** Many siblings of larger values would exceed the limit on an object. */
const siblingBytesMax = 2_000

export class BucketWorkload implements Workload {
  readonly settings: { readonly isStrict: boolean; readonly isWatched: boolean }
  readonly actions: readonly Action[]
  private readonly buckets = new Map<Client, Bucket<Value>>()
  private readonly copies = new Map<Client, WatchedCopy>()
  /** The read whose context each write has passed. */
  private readonly contexts = new Map<Call, Call>()

  constructor(
    private readonly context: WorkloadContext,
    private readonly conflicts: Conflicts,
  ) {
    const { random } = context
    this.settings = { isStrict: random() < 0.25, isWatched: random() < 0.7 }
    const hasSiblings = conflicts === 'siblings'
    this.actions = chooseActions(random, [
      [6, (step) => this.put(step)],
      [4, this.read],
      [4, (step) => this.delete(step)],
      [hasSiblings ? 8 : 3, (step) => (hasSiblings ? this.replace(step) : this.update(step))],
      [1, (step) => this.getSync(step)],
    ])
  }

  open(client: Client): void {
    const { conflicts, context } = this
    const bucket = client.cluster.bucket<Value>(context.space, conflicts === 'siblings' ? {} : { conflicts })
    this.buckets.set(client, bucket)
    if (this.settings.isWatched) this.copies.set(client, new WatchedCopy(client, bucket, context.plan.keys))
  }

  private call(
    { client, key }: Step,
    name: string,
    act: (bucket: Bucket<Value>, call: Call) => unknown,
    more: Partial<Request> = {},
  ): Promise<Call> {
    const { history, space } = this.context
    const bucket = this.buckets.get(client) as Bucket<Value>
    return history.record(client, { space, name, key, ...more }, (call) => act(bucket, call))
  }

  private get readOptions() {
    return this.settings.isStrict ? { pr: 2 } : undefined
  }

  private get writeOptions() {
    return this.settings.isStrict ? { pw: 2 } : undefined
  }

  private newValue({ valueBytes }: Step): Value {
    const bytes = this.conflicts === 'siblings' ? Math.min(valueBytes, siblingBytesMax) : valueBytes
    return createValue(this.context.history.newId(), bytes)
  }

  readonly read = (step: Step, onContext?: (context: ContextToken | undefined) => void): Promise<Call> =>
    this.call(step, 'get', async (bucket) => {
      const { values, context } = await bucket.get(step.key, this.readOptions)
      onContext?.(context)
      return idsOf(values)
    })

  private getSync(step: Step): Promise<Call> {
    return this.call(step, 'getSync', (bucket) => {
      const result = bucket.getSync(step.key, this.readOptions)
      return result && idsOf(result.values)
    })
  }

  private put(step: Step, read?: Call, context?: ContextToken): Promise<Call> {
    const value = this.newValue(step)
    const act = (bucket: Bucket<Value>, call: Call) => {
      if (read !== undefined) this.contexts.set(call, read)
      return bucket.put(step.key, value, context ? { ...this.writeOptions, context } : this.writeOptions)
    }
    return this.call(step, 'put', act, { writes: value.id, mayFailWith: ['too-many-siblings'] })
  }

  private async replace(step: Step): Promise<void> {
    let context: ContextToken | undefined
    const read = await this.read(step, (found) => {
      context = found
    })
    if (read.outcome === 'ok') await this.put(step, read, context)
  }

  private update(step: Step): Promise<Call> {
    const value = this.newValue(step)
    const act = (bucket: Bucket<Value>) => bucket.update(step.key, () => value, this.writeOptions)
    return this.call(step, 'update', act, { writes: value.id })
  }

  private delete(step: Step): Promise<Call> {
    const act = (bucket: Bucket<Value>) => bucket.delete(step.key, this.writeOptions)
    return this.call(step, 'delete', act, { writes: nothing })
  }

  async audit(client: Client, isFirst: boolean): Promise<void> {
    await readAll(this.context, client, isFirst, this.read)
    const difference = await this.copies.get(client)?.difference()
    if (difference !== undefined) this.context.fail("a watcher's copy differs from the bucket", difference)
  }

  /** With a fallback, a sloppy quorum can miss a write until its hints are delivered. */
  private readonly mustSee = (read: Call, write: Call): boolean => {
    const { history, plan } = this.context
    const hasFallback = plan.options.nodes > 3 || plan.faults.some(({ kind }) => kind === 'change-ring')
    return this.settings.isStrict || !hasFallback || history.isCalm(read) || history.isCalm(write)
  }

  check(): void {
    const { history, space, fail } = this.context
    for (const calls of history.byKey(space).values()) {
      if (this.conflicts === 'siblings') this.checkSiblings(calls)
      else checkRegister(calls, { isCache: false, mustSee: this.mustSee }, fail)
    }
  }

  /** A read returns the values that were written and not replaced, and no others. */
  private checkSiblings(calls: readonly Call[]): void {
    const { history, fail } = this.context
    const writes = calls.filter(({ writes, outcome }) => writes !== undefined && outcome !== 'refused')
    const puts = new Map(writes.map((write) => [write.writes, write]))
    puts.delete(nothing)
    const covers = (write: Call, put: Call) =>
      this.contexts.get(write)?.found?.includes(put.writes ?? nothing)
    // A delete without a context removes what its coordinator has, which beside a fault may not be all.
    const removes = (write: Call, put: Call) =>
      write.writes === nothing ? precedes(put, write) && history.isCalm(write) : covers(write, put)
    const mayRemove = (write: Call, put: Call) =>
      write.writes === nothing ? !precedes(write, put) : covers(write, put)
    const removers = new Map(
      [...puts.values()].map((put) => [put, writes.filter((write) => mayRemove(write, put))]),
    )
    for (const read of calls) {
      if (read.found === undefined) continue
      const isSeen = (write: Call) =>
        write.outcome === 'ok' && write.end < read.start && this.mustSee(read, write)
      if (read.found.some((id) => id !== nothing && !puts.has(id))) fail('a value was never written', read)
      for (const [put, others] of removers) {
        if (read.found.includes(put.writes ?? nothing)) {
          const later = others.find((write) => isSeen(write) && removes(write, put))
          if (later !== undefined) fail('a replaced sibling returns', put, later, read)
        } else if (!others.some(({ start }) => start < read.end) && isSeen(put))
          fail('a sibling is lost', put, read)
      }
    }
  }
}

function idsOf(values: readonly Value[]): number[] {
  return values.length === 0 ? [nothing] : values.map(idOf)
}
