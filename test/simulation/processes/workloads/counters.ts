// Increments counters in an exact bucket. Each increment returns a number of its own, which counts all the
// increments that had returned before it, and none that had not started.

import type { Call, Client } from '../history.js'
import {
  type Action,
  exactOptions,
  readAll,
  type Step,
  type Workload,
  type WorkloadContext,
} from './workload.js'

export class CounterWorkload implements Workload {
  readonly settings = {}
  readonly read: Action = (step) => this.call(step, 'get')
  readonly actions: readonly Action[] = [(step) => this.call(step, 'add')]

  constructor(private readonly context: WorkloadContext) {}

  private call({ client, key }: Step, name: 'get' | 'add'): Promise<Call> {
    const { history, space } = this.context
    return history.record(client, { space, name, key }, async () => {
      const counter = client.cluster.bucket(space, exactOptions(client)).counter(key)
      return [(await counter[name]()) ?? 0]
    })
  }

  audit(client: Client, isFirst: boolean): Promise<void> {
    return readAll(this.context, client, isFirst, this.read)
  }

  check(): void {
    const { history, space, fail } = this.context
    const countOf = ({ found }: Call) => found?.[0] ?? 0
    for (const calls of history.byKey(space).values()) {
      const adds = calls.filter(({ name, outcome }) => name === 'add' && outcome !== 'refused')
      const done = calls.filter(({ outcome }) => outcome === 'ok')
      for (const call of done) {
        const [count, isAdd] = [countOf(call), call.name === 'add']
        const isEarlier = (other: Call) =>
          other.end < call.start ||
          (isAdd && other.name === 'add' && other.client === call.client && other.start < call.start)
        const higher = done.find((other) => isEarlier(other) && countOf(other) + Number(isAdd) > count)
        const twin = isAdd ? adds.find((other) => other !== call && countOf(other) === count) : undefined
        const other = higher ?? twin
        if (other !== undefined) fail('a counter loses an increment', other, call)
        if (count > adds.filter(({ start }) => start < call.end).length)
          fail('a counter counts too much', call)
      }
    }
  }
}
