// Appends to lists in an exact bucket, with updates of one key and transactions over several. The history
// must be strictly serializable, and one thread's updates of a key must keep their order.

import type { Bucket } from '../../../../dist/client/api/api.js'
import { checkHistory, type Call as ListCall, type Lists } from '../../transactions/history.js'
import type { Call, Client } from '../history.js'
import { pick } from '../plan.js'
import { drawTransactionWaits, type WaitOptions } from './call-options.js'
import {
  type Action,
  chooseActions,
  exactOptions,
  partnerOf,
  readAll,
  type Step,
  type Workload,
  type WorkloadContext,
} from './workload.js'

type List = readonly string[]

interface Access {
  readonly appends: readonly string[]
  reads: Lists
}

export class ListWorkload implements Workload {
  readonly settings = {}
  readonly actions: readonly Action[]
  readonly queuedActions: readonly Action[] = [
    (step) => this.update(step),
    (step) => this.transact(step, true),
  ]
  /** The checker compares every pair of calls. */
  readonly callsMax = { chain: 30, pipeline: 30, burst: 150, crowd: 10 }
  private readonly accesses = new Map<Call, Access>()
  private readonly final = new Map<string, List>()

  constructor(private readonly context: WorkloadContext) {
    this.actions = chooseActions(context.random, [
      [3, (step) => this.update(step)],
      [4, (step) => this.transact(step, true)],
      [1, (step) => this.transact(step, false)],
      [2, this.read],
    ])
  }

  /** `act` gets the element to append, and returns the lists that the call has read. */
  private call(
    step: Step,
    name: string,
    appends: readonly string[],
    act: (bucket: Bucket<List>, element: string, waits?: WaitOptions) => Promise<Lists>,
  ): Promise<Call> {
    const { history, space, plan } = this.context
    const { client, key } = step
    const id = history.newId()
    const waits = plan.isWide && appends.length > 0 ? drawTransactionWaits(step, plan) : undefined
    return history.record(client, { ...waits?.request, space, name, key, writes: id }, async (call) => {
      const access: Access = { appends, reads: new Map() }
      this.accesses.set(call, access)
      access.reads = await act(
        client.cluster.bucket<List>(space, exactOptions(client)),
        String(id),
        waits?.options,
      )
    })
  }

  readonly read = (step: Step): Promise<Call> =>
    this.call(
      step,
      'get',
      [],
      async (bucket) => new Map([[step.key, (await bucket.get(step.key)).value ?? []]]),
    )

  private update(step: Step): Promise<Call> {
    const { client, key, workMs } = step
    return this.call(step, workMs ? 'slowUpdate' : 'update', [key], async (bucket, element, waits) => {
      const append = (list: List = []) =>
        workMs ? client.thread.sleep(workMs).then(() => [...list, element]) : [...list, element]
      const { value } = await bucket.update(key, append, waits)
      return new Map([[step.key, value.slice(0, -1)]])
    })
  }

  private transact(step: Step, isWriting: boolean): Promise<Call> {
    const { client, key, random } = step
    const keys = [...new Set([key, partnerOf(step, this.context.plan)])]
    const thinkMs = step.workMs ?? pick(random, [0, 0, 0, 10])
    return this.call(step, 'transaction', isWriting ? keys : [], async (bucket, element, waits) => {
      let reads: Lists = new Map()
      const places = keys.map((each) => [bucket, each] as const)
      await client.cluster.update(
        places,
        (lists) => {
          reads = new Map(keys.map((each, at) => [each, lists[at] ?? []]))
          const changes = isWriting ? lists.map((list = []) => [...list, element]) : undefined
          return thinkMs === 0 ? changes : client.thread.sleep(thinkMs).then(() => changes)
        },
        waits,
      )
      return reads
    })
  }

  async audit(client: Client, isFirst: boolean): Promise<void> {
    if (!isFirst) return readAll(this.context, client, false, this.read)
    const keys = new Set([...this.accesses.values()].flatMap(({ appends }) => appends))
    for (const key of keys) {
      const call = await this.read({ client, key, random: this.context.random, valueBytes: 0 })
      this.final.set(key, this.accesses.get(call)?.reads.get(key) ?? [])
    }
  }

  check(): void {
    const { history, space, fail } = this.context
    const calls = [...this.accesses].map(([{ writes, start, end, outcome }, access]): ListCall => {
      const isKnown = outcome === 'ok' || outcome === 'refused'
      const endedAt = isKnown ? end : Number.POSITIVE_INFINITY
      return {
        ...access,
        name: String(writes),
        begunAt: start,
        endedAt,
        outcome: isKnown ? outcome : 'unknown',
      }
    })
    checkHistory(calls, this.final, fail)
    for (const [key, own] of history.byKey(space)) {
      const placeOf = ({ writes }: Call) => this.final.get(key)?.indexOf(String(writes)) ?? -1
      const last = new Map<Client, Call>()
      for (const call of own.filter(({ name, outcome }) => name === 'update' && outcome === 'ok')) {
        const earlier = last.get(call.client)
        if (earlier !== undefined && placeOf(earlier) > placeOf(call))
          fail('writes take effect out of call order', earlier, call)
        last.set(call.client, call)
      }
    }
  }
}
