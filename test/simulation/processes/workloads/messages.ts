// Publishes messages, to which every process subscribes. A message arrives at most once. Unless a node stops
// or starts, it does arrive, and the messages of one sender keep their order.

import type { Millis } from '../../../../dist/base/units.js'
import type { Call, Client } from '../history.js'
import { drawWaits } from './call-options.js'
import type { Action, Step, Workload, WorkloadContext } from './workload.js'

const channels = ['even', 'odd']
/** The time that a message gets to arrive. */
const deliveryMs: Millis = 500

interface Subscriber {
  readonly subscription: Call
  readonly received: number[]
}

export class MessageWorkload implements Workload {
  readonly settings = {}
  readonly read: Action = (step) => this.publish(step)
  readonly actions: readonly Action[] = [this.read]
  readonly callsMax = { chain: 100, pipeline: 100, burst: 200 }
  private readonly subscribers: Subscriber[] = []
  private readonly published = new Map<number, Call>()

  constructor(private readonly context: WorkloadContext) {}

  open(client: Client): void {
    const { history, space } = this.context
    void history.record(client, { space, name: 'subscribe', key: '' }, async (subscription) => {
      const messages = await client.cluster.subscribe(channels)
      const received: number[] = []
      this.subscribers.push({ subscription, received })
      const receive = async () => {
        for await (const { message } of messages) received.push(Number(String(message)))
      }
      void receive()
    })
  }

  private publish(step: Step): Promise<Call> {
    const { history, space, plan } = this.context
    const id = history.newId()
    const key = channels[id % channels.length] as string
    const { options, request } = drawWaits(step, plan)
    return history.record(
      step.client,
      { ...request, space, name: 'publish', key, writes: id },
      async (call) => {
        this.published.set(id, call)
        return [await step.client.cluster.publish(key, String(id), options)]
      },
    )
  }

  audit({ thread }: Client): Promise<void> {
    return thread.sleep(deliveryMs)
  }

  check(): void {
    const { history, fail } = this.context
    // A message for a paused process is on its way until that process runs again.
    const isSteady = ({ startedAt, endedAt, outcome }: Call, pausedMs: Millis = 0) =>
      outcome === 'ok' &&
      history
        .during(startedAt, endedAt + pausedMs + deliveryMs)
        .every(({ kind }) => /-client$|^overload$/.test(kind))
    for (const { subscription, received } of this.subscribers) {
      const { leftAt, thread } = subscription.client
      const arrived = new Set<Call>()
      const last = new Map<Client, Call>()
      for (const id of received) {
        const call = this.published.get(id)
        if (call === undefined || call.outcome === 'refused')
          fail('a refused message arrives', call ?? `${id}`)
        else if (arrived.has(call)) fail('a message arrives twice', call, thread.name)
        if (call !== undefined) arrived.add(call)
        if (call === undefined || !isSteady(call)) continue
        const earlier = last.get(call.client)
        if (earlier !== undefined && earlier.start > call.start)
          fail('messages arrive out of order', call, earlier)
        last.set(call.client, call)
      }
      // A process that leaves has not read the messages that arrived while it was paused.
      const readUntil = leftAt - thread.pausedMs - deliveryMs
      for (const call of this.published.values())
        if (
          subscription.end < call.start &&
          call.endedAt < readUntil &&
          !arrived.has(call) &&
          isSteady(call, thread.pausedMs)
        )
          fail('a message is lost', call, `it does not reach ${thread.name}`)
    }
  }
}
