// Makes the calls of an operator and of a program's setup, beside the other workloads. No fault of the
// simulation corrupts or loses data, so no report may say so.

import type { Cluster } from '../../../../dist/client/api/api.js'
import type { Comparison } from '../../../../dist/client/api/reports.js'
import { openAsClient } from '../clients.js'
import type { Call, Client } from '../history.js'
import {
  type Action,
  anyKey,
  exactOptions,
  rationed,
  type Step,
  type Workload,
  type WorkloadContext,
  wholeBucketMsMax,
} from './workload.js'

/** Makes one call, and returns whether its result is plausible. */
type Act = (client: Client) => Promise<boolean> | boolean

const isIntact = ({ damaged, lost }: Comparison) => damaged === 0 && lost === 0
const resolves = async (call: Promise<void>) => (await call) === undefined

export class OperatorWorkload implements Workload {
  readonly settings = {}
  readonly read: Action = (step) => this.call(step, 'status', (client) => this.hasAllNodes(client))
  readonly actions: readonly Action[]
  readonly callsMax = { chain: 10, pipeline: 10, burst: 10, sweep: 2, crowd: 4, arrivals: 40 }

  constructor(private readonly context: WorkloadContext) {
    const acts: Record<string, Act> = {
      flush: ({ cluster }) => resolves(cluster.admin.flush()),
      ready: ({ cluster }) => resolves(cluster.ready()),
      verify: async ({ cluster }) => isIntact(await cluster.verify()),
      repair: async ({ cluster }) => isIntact(await cluster.admin.repair()),
      hints: async ({ cluster }) =>
        (await cluster.admin.hints()).every(({ keeper, owner }) => keeper !== owner),
      resumeHints: ({ cluster }) => resolves(cluster.admin.resumeHints(1)),
      ring: (client) => this.knowsRing(client),
      open: (client) => this.openAgain(client),
    }
    this.actions = Object.entries(acts).map(([name, act]) =>
      rationed(4, (step) => this.call(step, name, act), this.read),
    )
  }

  private call({ client }: Step, name: string, act: Act): Promise<Call> {
    const { history, space, fail } = this.context
    // Node 1 may have left the cluster.
    const mayFailWith = name === 'resumeHints' ? ['option-invalid'] : undefined
    return history.record(
      client,
      { space, name, key: anyKey, boundMs: wholeBucketMsMax, mayFailWith },
      async (call) => {
        if (!(await act(client))) fail('a report is wrong', call)
      },
    )
  }

  private hasAllNodes({ cluster }: Client): boolean {
    const { options, faults } = this.context.plan
    const { length } = cluster.status().nodes
    return faults.some(({ kind }) => kind === 'change-ring') ? length >= 3 : length === options.nodes
  }

  /** Only the thread that owns the nodes has the membership calls. */
  private knowsRing({ cluster, thread }: Client): boolean {
    const { admin } = cluster as unknown as Cluster
    try {
      admin.transfers()
      return (
        admin.ring().partitions === this.context.plan.options.partitions &&
        thread.process.cluster !== undefined
      )
    } catch (error) {
      if ((error as { code?: string }).code !== 'owner-only') throw error
      return this.context.plan.isShared || thread.id > 0
    }
  }

  /** Closing a second object of a thread leaves the first one open, which the later calls show. */
  private async openAgain(client: Client): Promise<boolean> {
    const { plan, space } = this.context
    if (!plan.isShared && client.thread.id === 0) return true
    const second = await openAsClient(client, plan)
    try {
      const [key, value] = [`${this.context.history.newId()}`, client.thread.name]
      await second.bucket(space, exactOptions(client)).put(key, value)
      return (await client.cluster.bucket(space, exactOptions(client)).get(key)).value === value
    } finally {
      await second.close()
    }
  }

  async audit(client: Client): Promise<void> {
    await this.read({ client, key: anyKey, random: this.context.random, valueBytes: 0 })
  }

  check(): void {}
}
