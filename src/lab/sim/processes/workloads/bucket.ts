// Calls a bucket that is not exact, in either conflict mode, usually with the default quorums. In most seeds,
// each process also keeps a copy of the bucket with a watch.

import type { Millis } from '../../../../base/units.js'
import type { Bucket, ContextToken, PutOptions } from '../../../../client/api/api.js'
import type { Conflicts } from '../../../../core/versions/object.js'
import { type Call, type Client, nothing, type Request } from '../history.js'
import { pick, weighted } from '../plan.js'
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
const ownTimeoutsMs: readonly (Millis | undefined)[] = [undefined, 100, 20_000]
/** After a second, an update lets the later writes of its key pass. */
const functionsMs: readonly Millis[] = [0, 0, 0, 10, 100, 1_200]

type Write = (bucket: Bucket<Value>, options: WriteOptions | undefined, call: Call) => unknown
type WriteOptions = Pick<PutOptions, 'pw' | 'timeout'>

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
    ]).concat(hasSiblings || !context.plan.habits.includes('reading-updates') ? [] : this.readingUpdates)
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

  /** Makes a write, with a `timeout` of its own in some seeds. */
  private write(step: Step, name: string, more: Partial<Request>, act: Write): Promise<Call> {
    const hasOwn = this.context.plan.habits.includes('own-timeouts')
    const timeout = hasOwn ? pick(step.random, ownTimeoutsMs) : undefined
    const options = timeout === undefined ? this.writeOptions : { ...this.writeOptions, timeout }
    return this.call(step, name, (bucket, call) => act(bucket, options, call), {
      ...more,
      timeoutMs: timeout,
    })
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
    const request = { writes: value.id, mayFailWith: ['too-many-siblings'] }
    return this.write(step, 'put', request, (bucket, options, call) => {
      if (read !== undefined) this.contexts.set(call, read)
      return bucket.put(step.key, value, context ? { ...options, context } : options)
    })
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
    const act: Write = (bucket, options) => bucket.update(step.key, () => value, options)
    return this.write(step, 'update', { writes: value.id }, act)
  }

  private get readingUpdates(): Action[] {
    return weighted<Action>([[8, (step) => this.readByUpdate(step)]])
  }

  /** An update that writes nothing counts as a read of the value that its function has last received. */
  private readByUpdate(step: Step): Promise<Call> {
    const { client, key, random } = step
    // Slow functions that queue up would exceed a fixed deadline.
    const ms = this.context.plan.options.timeout === undefined ? pick(random, functionsMs) : 0
    return this.call(step, 'readByUpdate', async (bucket) => {
      let found = nothing
      const look = (value: Value | undefined) => {
        found = idOf(value)
        return ms === 0 ? undefined : client.thread.sleep(ms).then(() => undefined)
      }
      await bucket.update(key, look, this.writeOptions)
      return [found]
    })
  }

  private delete(step: Step): Promise<Call> {
    return this.write(step, 'delete', { writes: nothing }, (bucket, options) =>
      bucket.delete(step.key, options),
    )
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
    const isStrict = this.settings.isStrict && read.name !== 'readByUpdate'
    return isStrict || !hasFallback || history.isCalm(read) || history.isCalm(write)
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
