// What all workloads have in common. A workload calls one feature through the public API, and checks the
// recorded calls against that feature's guarantees.

import type { Random } from '../../../../dist/base/random.js'
import type { Millis } from '../../../../dist/base/units.js'
import type { Fail } from '../check-calls.js'
import { type Client, type History, nothing } from '../history.js'
import { type Operation, type Plan, type Shape, weighted } from '../plan.js'

export interface Step {
  readonly client: Client
  readonly key: string
  readonly random: Random
  readonly valueBytes: number
  /** If set, the function of an update, a transaction or a lock takes this long. */
  readonly workMs?: Millis | undefined
}

/** Makes one or a few calls. It never rejects, because the history records the errors. */
export type Action = (step: Step) => Promise<unknown>

export interface Workload {
  /** The options that the seed has chosen, for the trace. */
  readonly settings: object
  /** An action appears once for each unit of its weight. The first one is the basic write. */
  readonly actions: readonly Action[]
  /** The actions that take `workMs` each, one after another for a key. Steady arrivals prefer them. */
  readonly queuedActions?: readonly Action[]
  /** Limits the length of operations, where the check or the feature cannot take long ones. */
  readonly callsMax?: Readonly<Partial<Record<Shape, number>>>
  readonly read: Action
  /** Called in each process once it has opened the cluster. */
  open?(client: Client): void
  /** Reads the state while nothing is being written. Only the first process reads the keys of bursts. */
  audit(client: Client, isFirst: boolean): Promise<void>
  check(): void
}

export interface WorkloadContext {
  readonly space: string
  readonly plan: Plan
  readonly history: History
  readonly random: Random
  readonly fail: Fail
}

const rationMs: Millis = 8_000
/** The bound of a call for a whole bucket: the minute of `count` and `clear`, and one more request. */
export const wholeBucketMsMax: Millis = 65_000

/** Returns the first action and a random subset of the others, each repeated by its weight. */
export function chooseActions(random: Random, table: readonly (readonly [number, Action])[]): Action[] {
  return weighted(table.filter((_, at) => at === 0 || random() < 0.6))
}

/** Limits an expensive action to `countMax` calls in each period. Further steps take the other action. */
export function rationed(countMax: number, action: Action, other: Action): Action {
  let [period, count] = [0, 0]
  return (step) => {
    const current = Math.floor(step.client.thread.system.now / rationMs)
    if (current > period) [period, count] = [current, 0]
    return ++count > countMax ? other(step) : action(step)
  }
}

export function isOpen({ leftAt, thread }: Client): boolean {
  return leftAt > thread.system.now
}

/** The prefixes of the usual keys, the keys of bursts, and the keys of steady arrivals. */
export const keyPrefix = 'key-'
export const burstPrefix = 'burst-'
const steadyPrefix = 'steady-'
/** A call that concerns all keys with a prefix is recorded under that prefix, followed by this. */
export const anyKey = '*'

export function keyName(number: number): string {
  return keyPrefix + number
}

export function steadyKeyOf({ index }: Pick<Operation, 'index'>): string {
  return steadyPrefix + index
}

/** Draws a second key for a call, which may be the step's own. The calls of a burst do not share keys. */
export function partnerOf({ key, random }: Step, plan: Plan): string {
  return key.startsWith(burstPrefix) ? `${key}+` : keyName(Math.floor(random() * plan.keys))
}

const readsAtOnce = 50

/** Reads the keys that the workload has used. */
export async function readAll(
  { history, space, random }: WorkloadContext,
  client: Client,
  isFirst: boolean,
  read: Action,
): Promise<void> {
  const keys = [...history.byKey(space).keys()].filter((key) => isFirst || key.startsWith(keyPrefix))
  for (let at = 0; at < keys.length; at += readsAtOnce) {
    const part = keys.slice(at, at + readsAtOnce)
    await Promise.all(part.map((key) => read({ client, key, random, valueBytes: 0 })))
  }
}

/** A stored value. Its ID is unique within a run, and its padding can be verified. */
export interface Value {
  readonly id: number
  readonly bytes: number
  readonly padding: string
}

/** The ID that a corrupt value reads as. No call writes it. */
const corrupt = -1

export function createValue(id: number, bytes: number): Value {
  return { id, bytes, padding: String(id % 10).repeat(bytes) }
}

export function idOf(value: Value | undefined): number {
  if (value === undefined) return nothing
  return value.padding === createValue(value.id, value.bytes).padding ? value.id : corrupt
}

/** Returns the options of an exact bucket, which needs none unless the cluster has another default. */
export function exactOptions({ cluster }: Client): { readonly exact?: true } {
  return cluster.options.conflicts === undefined ? {} : { exact: true }
}
