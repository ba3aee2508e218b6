// Compares the results of calls with a sequential model. Each process writes its own part of the data, and
// the writes of one thread take effect in call order, awaited or not. So the model knows every result, while
// the calls of all processes still contend for the same nodes and, in a map or set, for the same key.
//
// Invariant: a part is checked only until its first write whose effect is in doubt.

import type { Random } from '../../../../dist/base/random.js'
import type { Bucket } from '../../../../dist/client/api/api.js'
import { type Call, type Client, nothing } from '../history.js'
import { pick } from '../plan.js'
import { drawWaits, type WaitOptions } from './call-options.js'
import {
  type Action,
  chooseActions,
  exactOptions,
  type Step,
  type Workload,
  type WorkloadContext,
} from './workload.js'

/** The result of a call that is refused with this code. */
export const conditionFailed = 'condition-failed'

export interface Target {
  readonly bucket: Bucket<unknown>
  /** The same for all processes. */
  readonly key: string
  /** The name of the process that writes this part. */
  readonly owner: string
  readonly waits: WaitOptions
}

export interface Command<State> {
  readonly name: string
  /** Makes the call. Its result is compared as JSON. */
  run(target: Target): Promise<unknown>
  expect(state: State): unknown
  /** Returns the state after a write whose condition holds. A read has no such function. */
  readonly next?: (state: State) => State
}

/** Draws a command. `id` is unique within the run. */
export type Draw<State> = (random: Random, id: number, isExact: boolean) => Command<State>

export interface Model<State> {
  readonly empty: State
  /** Reads a whole part. */
  readonly read: Draw<State>
  /** The other commands, with their weights. The first one is the basic write. */
  readonly commands: readonly (readonly [weight: number, draw: Draw<State>])[]
}

interface Made<State> {
  readonly call: Call
  readonly command: Command<State>
  result: unknown
}

interface Part<State> {
  readonly key: string
  readonly owner: string
  readonly made: Made<State>[]
}

export class ModelWorkload<State> implements Workload {
  readonly settings: { readonly exact: true } | { readonly conflicts: 'last-write-wins' }
  readonly actions: readonly Action[]
  readonly read: Action = (step) => this.call(step, this.model.read)
  readonly callsMax = { chain: 100, pipeline: 100, burst: 200 }
  private readonly parts = new Map<string, Part<State>>()
  /** The aftermath uses new keys, because the storm leaves many in doubt. */
  private hasAudited = false

  constructor(
    private readonly context: WorkloadContext,
    private readonly model: Model<State>,
  ) {
    const { random } = context
    this.settings = random() < 0.6 ? { exact: true } : { conflicts: 'last-write-wins' }
    const actionOf =
      (draw: Draw<State>): Action =>
      (step) =>
        this.call(step, draw)
    this.actions = chooseActions(
      random,
      model.commands.map(([weight, draw]) => [weight, actionOf(draw)]),
    )
  }

  private get isExact(): boolean {
    return 'exact' in this.settings
  }

  private call(step: Step, draw: Draw<State>, given?: Part<State>): Promise<Call> {
    const { history, space, plan } = this.context
    const { client, random } = step
    const id = history.newId()
    const command = draw(random, id, this.isExact)
    const isWrite = command.next !== undefined
    const part =
      given ?? this.partOf(step, isWrite || random() < 0.7 ? client : pick(random, history.clients))
    const { key, owner } = part
    const { options, request } = drawWaits(step, plan, [conditionFailed])
    const recorded = { ...request, space, key, name: command.name, writes: isWrite ? id : undefined }
    return history.record(client, recorded, async (call) => {
      const made: Made<State> = { call, command, result: conditionFailed }
      part.made.push(made)
      const bucket = client.cluster.bucket(
        space,
        'exact' in this.settings ? exactOptions(client) : this.settings,
      )
      made.result = await command.run({ bucket, key, owner, waits: options })
    })
  }

  private partOf(step: Step, { thread }: Client): Part<State> {
    const [key, owner] = [`${step.key}${this.hasAudited ? '.2' : ''}`, thread.name]
    return this.parts.getOrInsertComputed(`${key} ${owner}`, () => ({ key, owner, made: [] }))
  }

  async audit(client: Client, isFirst: boolean): Promise<void> {
    this.hasAudited = true
    const step = { client, key: '', random: this.context.random, valueBytes: nothing }
    for (const part of isFirst ? this.parts.values() : []) await this.call(step, this.model.read, part)
  }

  /** Only an exact bucket keeps its guarantees while nodes fail. */
  private isReliable({ startedAt, endedAt }: Call): boolean {
    const faults = this.context.history.during(startedAt, endedAt)
    return this.isExact || faults.every(({ kind }) => /-client$|^overload$|^hand-over$/.test(kind))
  }

  check(): void {
    for (const { made } of this.parts.values()) {
      const decided = made.filter(
        ({ call }) => call.outcome !== 'refused' || call.error?.code === conditionFailed,
      )
      const isKnown = ({ call }: Made<State>) => /^(ok|refused)$/.test(call.outcome) && this.isReliable(call)
      const doubtful = decided.find((each) => each.command.next !== undefined && !isKnown(each))
      const known = decided.filter(isKnown)
      this.checkPart(known, doubtful?.call.start ?? Number.POSITIVE_INFINITY)
    }
  }

  private checkPart(made: readonly Made<State>[], doubtFrom: number): void {
    const writes = made.filter(({ command, call }) => command.next !== undefined && call.start < doubtFrom)
    const states = [this.model.empty]
    for (const write of writes) {
      const state = states.at(-1) as State
      if (!this.matches(write, [state])) return
      states.push(write.call.outcome === 'ok' ? (write.command.next?.(state) as State) : state)
    }
    for (const read of made) {
      const { start, end } = read.call
      if (read.command.next !== undefined || end > doubtFrom) continue
      const first = writes.findLastIndex(({ call }) => call.outcome === 'ok' && call.end < start) + 1
      const last = writes.findLastIndex(({ call }) => call.start < end) + 1
      this.matches(read, states.slice(first, last + 1))
    }
  }

  private matches({ call, command, result }: Made<State>, states: readonly State[]): boolean {
    const [found, expected] = [
      JSON.stringify(result),
      states.map((state) => JSON.stringify(command.expect(state))),
    ]
    if (expected.includes(found)) return true
    this.context.fail('a result differs from the model', call, `${found} instead of ${expected.join(' or ')}`)
    return false
  }
}
