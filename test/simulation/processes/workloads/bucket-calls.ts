// Makes and records the calls that name keys of a bucket that is not exact. Beside the history, it keeps the
// facts about each call that bucket-checks.ts needs.

import type { Millis } from '../../../../dist/base/units.js'
import type { Bucket, ContextToken, PutOptions, WriteResult } from '../../../../dist/client/api/api.js'
import { type Call, type Client, nothing, type Request } from '../history.js'
import { pick } from '../plan.js'
import { drawSignal, drawWaits, withExplain } from './call-options.js'
import { anyValue } from './register.js'
import { createValue, idOf, partnerOf, type Step, type Value, type WorkloadContext } from './workload.js'

export interface BucketFacts {
  /** The IDs of the values that a write has read, and whose context it has passed. */
  readonly covered: Map<Call, readonly number[]>
  /** What a write has reported about the value before it. `previous` needs `returnPrevious`. */
  readonly reports: Map<Call, { readonly existed: boolean; readonly previous: readonly number[] | undefined }>
  readonly ttls: Map<Call, Millis>
}

export interface CallSettings {
  /** Whether reads and writes insist on primaries. */
  readonly isStrict: boolean
  readonly mayHaveSiblings: boolean
  /** The codes with which any write may fail, because of the changes that the seed makes to the bucket. */
  readonly refusals: readonly string[]
}

type Write = (bucket: Bucket<Value>, options: WriteOptions, call: Call) => unknown
type WriteOptions = Pick<PutOptions, 'pw' | 'timeout' | 'signal'>

/** Many siblings of larger values would exceed the limit on an object. */
const siblingBytesMax = 2_000
/** After a second, an update lets the later writes of its key pass. */
const functionsMs: readonly Millis[] = [0, 0, 0, 10, 100, 1_200]

export function idsOf(values: readonly Value[]): number[] {
  return values.length === 0 ? [nothing] : values.map(idOf)
}

/** A call without options takes a faster path than one with an empty object. */
function given<Options extends object>(options: Options): Options | undefined {
  return Object.keys(options).length === 0 ? undefined : options
}

export class BucketCalls {
  readonly buckets = new Map<Client, Bucket<Value>>()
  /** In a bucket with siblings, updates use an object that has a merge function. */
  readonly merging = new Map<Client, Bucket<Value>>()
  readonly facts: BucketFacts = { covered: new Map(), reports: new Map(), ttls: new Map() }

  constructor(
    readonly context: WorkloadContext,
    readonly settings: CallSettings,
  ) {}

  call(
    { client, key }: Step,
    name: string,
    act: (bucket: Bucket<Value>, call: Call) => unknown,
    more: Partial<Request> = {},
  ): Promise<Call> {
    const { history, space } = this.context
    const bucket = this.buckets.get(client) as Bucket<Value>
    return history.record(client, { space, name, key, ...more }, (call) => act(bucket, call))
  }

  get readOptions() {
    return this.settings.isStrict ? { pr: 2 } : undefined
  }

  private get writeOptions() {
    return this.settings.isStrict ? { pw: 2 } : undefined
  }

  /** The codes with which a put or a delete may fail without a fault. */
  private refusalsOf(writes: number): readonly string[] {
    const { refusals, mayHaveSiblings } = this.settings
    return mayHaveSiblings && writes !== nothing ? [...refusals, 'too-many-siblings'] : refusals
  }

  private write(step: Step, name: string, writes: number, act: Write): Promise<Call> {
    const { plan } = this.context
    const { options, request } = withExplain(step, plan, drawWaits(step, plan, this.refusalsOf(writes)))
    const all = { ...this.writeOptions, ...options }
    return this.call(step, name, (bucket, call) => act(bucket, all, call), { ...request, writes })
  }

  private newValue({ valueBytes }: Step): Value {
    const bytes = this.settings.mayHaveSiblings ? Math.min(valueBytes, siblingBytesMax) : valueBytes
    return createValue(this.context.history.newId(), bytes)
  }

  /** Notes what a write reports, and returns its own promise, so that the call ends no later. */
  private reported(call: Call, write: Promise<WriteResult<Value>>, returnPrevious = false): Promise<unknown> {
    const note = ({ existed, previous }: WriteResult<Value>) =>
      this.facts.reports.set(call, { existed, previous: returnPrevious ? idsOf(previous) : undefined })
    write.then(note, () => {})
    return write
  }

  get(step: Step, onContext?: (context: ContextToken | undefined) => void): Promise<Call> {
    const { plan } = this.context
    const { options, request } = withExplain(step, plan, drawSignal(step, plan))
    const all = { ...this.readOptions, ...options }
    const act = async (bucket: Bucket<Value>) => {
      const { values, context } = await bucket.get(step.key, given(all))
      onContext?.(context)
      return idsOf(values)
    }
    return this.call(step, 'get', act, request)
  }

  getSync(step: Step): Promise<Call> {
    return this.call(step, 'getSync', (bucket) => {
      const result = bucket.getSync(step.key, this.readOptions)
      return result && idsOf(result.values)
    })
  }

  has(step: Step): Promise<Call> {
    return this.call(step, 'has', async (bucket) => [
      (await bucket.has(step.key, this.readOptions)) ? anyValue : nothing,
    ])
  }

  put(step: Step, more: PutOptions = {}, covered?: readonly number[]): Promise<Call> {
    const value = this.newValue(step)
    return this.write(step, 'put', value.id, (bucket, options, call) => {
      if (covered !== undefined) this.facts.covered.set(call, covered)
      if (more.ttl !== undefined) this.facts.ttls.set(call, more.ttl)
      return this.reported(
        call,
        bucket.put(step.key, value, given({ ...options, ...more })),
        more.returnPrevious,
      )
    })
  }

  /** Reads the key, and replaces the values that it has found. */
  async replace(step: Step): Promise<void> {
    let context: ContextToken | undefined
    const read = await this.get(step, (found) => {
      context = found
    })
    if (read.outcome === 'ok') await this.put(step, context ? { context } : {}, read.found)
  }

  update(step: Step): Promise<Call> {
    const { client, key, workMs } = step
    const value = this.newValue(step)
    return this.write(step, workMs ? 'slowUpdate' : 'update', value.id, (bucket, options, call) => {
      const change = (old: Value | undefined) => {
        this.facts.covered.set(call, [idOf(old)])
        return workMs ? client.thread.sleep(workMs).then(() => value) : value
      }
      // Only a wide plan has puts with a `ttl`, and the checker expects only their own values to expire.
      const expiry = this.context.plan.isWide ? { keepExpiry: false } : {}
      return (this.merging.get(client) ?? bucket).update(key, change, given({ ...options, ...expiry }))
    })
  }

  /** An update that writes nothing counts as a read of the value that its function has last received. */
  readByUpdate(step: Step): Promise<Call> {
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

  delete(step: Step, returnPrevious = false): Promise<Call> {
    return this.write(step, 'delete', nothing, (bucket, options, call) => {
      const all = returnPrevious ? { ...options, returnPrevious } : options
      return this.reported(call, bucket.delete(step.key, given(all)), returnPrevious)
    })
  }

  getMany(step: Step): Promise<Call[]> {
    const keys = this.keysOf(step)
    let results: ReturnType<Bucket<Value>['getMany']> | undefined
    const partOf = (at: number) => async (bucket: Bucket<Value>) => {
      results ??= bucket.getMany(keys, this.readOptions)
      return (await results).slice(at, at + 1).flatMap(({ values }) => idsOf(values))
    }
    return Promise.all(keys.map((key, at) => this.call({ ...step, key }, 'getMany', partOf(at))))
  }

  putMany(step: Step): Promise<Call[]> {
    const entries = this.keysOf(step).map((key) => [key, this.newValue(step)] as const)
    const writes = new Map(entries.map(([key, { id }]) => [key, id]))
    return this.writeMany(step, 'putMany', writes, (bucket, options) => bucket.putMany(entries, options))
  }

  deleteMany(step: Step): Promise<Call[]> {
    const keys = this.keysOf(step)
    const writes = new Map(keys.map((key) => [key, nothing]))
    return this.writeMany(step, 'deleteMany', writes, (bucket, options) => bucket.deleteMany(keys, options))
  }

  private keysOf(step: Step): string[] {
    return [...new Set([step.key, partnerOf(step, this.context.plan)])]
  }

  /** Records one call of a batch once for each of its keys. `writes` has the ID that each key gets. */
  private writeMany(
    step: Step,
    name: string,
    writes: ReadonlyMap<string, number>,
    act: (bucket: Bucket<Value>, options: WriteOptions) => Promise<WriteResult<Value>[]>,
  ): Promise<Call[]> {
    const { options, request } = drawWaits(
      step,
      this.context.plan,
      this.refusalsOf(writes.get(step.key) as number),
    )
    const mayFailWith = request.mayFailWith.length > 0 ? [...request.mayFailWith, 'batch-incomplete'] : []
    let results: ReturnType<typeof act> | undefined
    const partOf = (at: number) => (bucket: Bucket<Value>, call: Call) => {
      results ??= act(bucket, { ...this.writeOptions, ...options })
      return this.reported(
        call,
        results.then((all) => all[at] as WriteResult<Value>),
      )
    }
    return Promise.all(
      [...writes].map(([key, id], at) =>
        this.call({ ...step, key }, name, partOf(at), { ...request, mayFailWith, writes: id }),
      ),
    )
  }
}
