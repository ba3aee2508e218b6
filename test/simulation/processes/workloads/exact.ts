// Calls an exact bucket with plain and conditional writes, and checks that each key is linearizable.

import type { Bucket, ContextToken } from '../../../../dist/client/api/api.js'
import { type ExactRequest, isLinearizable } from '../../../../dist/lab/sim/exact.js'
import { type Call, type Client, nothing } from '../history.js'
import {
  type Action,
  chooseActions,
  exactOptions,
  readAll,
  type Step,
  type Workload,
  type WorkloadContext,
} from './workload.js'

/** The time that the checker needs can grow exponentially with the calls of a key. */
const callsPerKeyMax = 20

type Condition = Pick<ExactRequest, 'condition' | 'expected'>

const readNames = ['get', 'getSync', 'get', 'getMany', 'get', 'readByUpdate']

export class ExactWorkload implements Workload {
  readonly settings = {}
  readonly actions: readonly Action[]
  readonly callsMax = { chain: 60, pipeline: 60 }
  private readonly uses = new Map<string, number>()
  private reads = 0
  private readonly conditions = new Map<Call, Condition>()

  constructor(private readonly context: WorkloadContext) {
    const { history, random } = context
    this.actions = chooseActions(random, [
      [3, (step) => this.write(this.renamed(step), history.newId())],
      [4, (step) => this.readSomehow(this.renamed(step))],
      [1, (step) => this.write(this.renamed(step), nothing)],
      [1, (step) => this.write(this.renamed(step), history.newId(), { condition: 'absent', expected: '' })],
      [3, (step) => this.swap(this.renamed(step, 2))],
    ])
  }

  /** Moves on to a new key when the history of this one is full. */
  private renamed(step: Step, calls = 1): Step {
    const uses = (this.uses.get(step.key) ?? 0) + calls
    this.uses.set(step.key, uses)
    return { ...step, key: `${step.key}.${Math.floor(uses / callsPerKeyMax)}` }
  }

  private bucketOf(client: Client): Bucket<number> {
    return client.cluster.bucket<number>(this.context.space, exactOptions(client))
  }

  readonly read: Action = (step) => this.get(this.renamed(step))

  private get({ client, key }: Step, onContext?: (context: ContextToken | undefined) => void): Promise<Call> {
    const { history, space } = this.context
    return history.record(client, { space, name: 'get', key }, async () => {
      const { value = nothing, context } = await this.bucketOf(client).get(key)
      onContext?.(context)
      return [value]
    })
  }

  /** Takes turns among the calls that read one key. In earlier releases, only `get` is linearizable. */
  private readSomehow(step: Step): Promise<Call> {
    const { client, key } = step
    const { history, space } = this.context
    const name = readNames[this.reads++ % readNames.length] as string
    if (name === 'get' || client.isPrevious) return this.get(step)
    return history.record(client, { space, name, key }, async () => {
      const bucket = this.bucketOf(client)
      if (name === 'getSync') return [(bucket.getSync(key) ?? (await bucket.get(key))).value ?? nothing]
      if (name === 'getMany') return [(await bucket.getMany([key]))[0]?.value ?? nothing]
      return [(await bucket.update(key, () => undefined)).value ?? nothing]
    })
  }

  private write(
    { client, key }: Step,
    id: number,
    wanted?: Condition,
    context?: ContextToken,
  ): Promise<Call> {
    const { history, space } = this.context
    const name = id === nothing ? 'delete' : wanted ? `put-if-${wanted.condition}` : 'put'
    const request = { space, name, key, writes: id, mayFailWith: wanted && ['condition-failed'] }
    return history.record(client, request, (call) => {
      const bucket = this.bucketOf(client)
      if (wanted === undefined || wanted.condition === 'none')
        return id === nothing ? bucket.delete(key) : bucket.put(key, id)
      this.conditions.set(call, wanted)
      return bucket.put(key, id, { condition: wanted.condition, context })
    })
  }

  private async swap(step: Step): Promise<void> {
    let context: ContextToken | undefined
    const { found } = await this.get(step, (token) => {
      context = token
    })
    if (!found?.[0]) return
    await this.write(
      step,
      this.context.history.newId(),
      { condition: 'unchanged', expected: `${found}` },
      context,
    )
  }

  audit(client: Client, isFirst: boolean): Promise<void> {
    return readAll(this.context, client, isFirst, (step) => this.get(step))
  }

  check(): void {
    const { history, space, fail } = this.context
    for (const calls of history.byKey(space).values())
      if (!isLinearizable(calls.map((call) => this.requestOf(call, calls))))
        fail('an exact key is not linearizable', ...calls)
  }

  private requestOf(call: Call, calls: readonly Call[]): ExactRequest {
    const { writes, found, outcome, error } = call
    const isFailed = error?.code === 'condition-failed'
    const isUnknown = outcome === 'open' || outcome === 'indeterminate'
    // An indeterminate write takes effect before the next read of its key, or never.
    const nextRead = calls.find((other) => other.found !== undefined && other.start > call.end)
    return {
      isRead: writes === undefined,
      isDelete: writes === nothing,
      ...(this.conditions.get(call) ?? { condition: 'none', expected: '' }),
      id: String((writes ?? found?.[0]) || ''),
      begun: call.start,
      ended: isUnknown ? (nextRead?.end ?? Number.POSITIVE_INFINITY) : call.end,
      result: isUnknown ? 'unknown' : outcome === 'ok' ? 'done' : isFailed ? 'condition-failed' : 'undone',
    }
  }
}
