// Takes locks. Two functions whose calls succeed never run at the same time, and fencing tokens increase from
// owner to owner. A lock that nobody holds is granted.

import type { Millis } from '../../../../dist/base/units.js'
import { defaultTimeoutMs } from '../check-calls.js'
import type { Call, Client } from '../history.js'
import { pick } from '../plan.js'
import { type Action, readAll, type Step, type Workload, type WorkloadContext } from './workload.js'

const workMsMax: Millis = 300
/** The wait for the nodes, the extra wait at a change of holder, the function, and the release. */
const boundMs: Millis = defaultTimeoutMs + 1_000 + 3_000 + workMsMax + 2_000

interface Tenure {
  readonly token: number
  readonly from: number
  until: number
}

export class LockWorkload implements Workload {
  /** The short `ttl` lets a pause outlast a lock, and the lock of a dead process expire before the end. */
  readonly settings = { ttl: 2_000 }
  readonly read: Action = (step) => this.lock(step, ['lock-timeout'])
  readonly actions: readonly Action[] = [this.read]
  readonly callsMax = { chain: 20, pipeline: 10, burst: 100, crowd: 5 }
  private readonly tenures = new Map<Call, Tenure>()

  constructor(private readonly context: WorkloadContext) {}

  private lock(
    { client, key, random, workMs: givenMs }: Step,
    mayFailWith: readonly string[],
  ): Promise<Call> {
    const { history, space } = this.context
    const workMs = givenMs ?? pick(random, [0, 5, 5, 30, workMsMax]) * random()
    const request = { space, name: 'lock', key, boundMs: boundMs + (givenMs ?? 0), mayFailWith }
    return history.record(client, request, (call) => {
      const work = async ({ token }: { token: number }) => {
        const tenure = { token, from: history.tick(), until: Number.POSITIVE_INFINITY }
        this.tenures.set(call, tenure)
        await client.thread.sleep(workMs)
        tenure.until = history.tick()
      }
      return client.cluster.lock(key, work, this.settings)
    })
  }

  /** All locks have been released or have expired by now, so none may time out. */
  async audit(client: Client, isFirst: boolean): Promise<void> {
    if (isFirst) await readAll(this.context, client, true, (step) => this.lock(step, []))
  }

  check(): void {
    const last = new Map<string, [Call, Tenure]>()
    for (const [call, tenure] of this.tenures) {
      if (call.outcome !== 'ok') continue
      const [earlier, before] = last.get(call.key) ?? []
      last.set(call.key, [call, tenure])
      if (earlier === undefined || before === undefined) continue
      if (before.until > tenure.from) this.context.fail('a lock has two owners', earlier, call)
      if (before.token >= tenure.token) this.context.fail('a fencing token does not increase', earlier, call)
    }
  }
}
