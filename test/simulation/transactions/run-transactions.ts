// Runs the transaction protocol (src/transactions) in a simulated world, under the faults of an ordinary
// plan, and returns the violations. The same seed produces the same run.
//
//     client.ts     the ports of the protocol, and the faults of clients
//     holder.ts     the memory that they share, which a change of holder replaces
//     workload.ts   the bank, the lists and the snapshots (start here to add an operation)
//     ranges.ts     reads the accounts as a range
//     history.ts    the serializability checker

import { bucketOf } from '../../../dist/base/internal-key.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import { transactionIdBytes } from '../../../dist/core/versions/lock-version.js'
import { describeThrown, type Violation } from '../../../dist/lab/sim/checks.js'
import { type ExactPlan, type PlanOptions, planOf, type SimPlan } from '../../../dist/lab/sim/plan.js'
import { type RunOutcome, worldWithFaults } from '../../../dist/lab/sim/run.js'
import { LockSearch } from '../../../dist/transactions/lock-search.js'
import { receiptsBucket, recordsBucket, snapshotsBucket } from '../../../dist/transactions/ports.js'
import { imageTag, markerTag } from '../../../dist/transactions/snapshot-keys.js'
import { Sweeper } from '../../../dist/transactions/sweeper.js'
import { WaitingTimeline } from '../hosts/waiting-timeline.js'
import { bankBucket, type ClientEnvironment, type ClientFaults, steps, TransactionClient } from './client.js'
import { checkHistory } from './history.js'
import { SimulatedHolder } from './holder.js'
import { accounts, lists, type TransactionCheck, TransactionWorkload } from './workload.js'

export interface TransactionsOutcome extends Omit<RunOutcome, 'violations' | 'rare' | 'outcomes'> {
  readonly violations: readonly Violation<TransactionCheck>[]
  readonly outcomes: TransactionWorkload['outcomes'] & ClientEnvironment['events']
}

interface TransactionsRunOptions extends PlanOptions {
  /** Resolves when all pending microtasks have run. */
  readonly settle: () => Promise<void>
  readonly trace?: boolean
  /** Overrides the faults of clients that the seed picks. */
  readonly clientFaults?: Partial<ClientFaults>
  /** Whether to skip the wait for the sweeper, which takes most of the virtual time. */
  readonly endsEarly?: boolean
}

const clientCount = 4
const buckets = [bankBucket, 'list', receiptsBucket]
/** The cluster and the sweeper must have recovered this long after the last fault. */
const settleMsMax: Millis = 400_000

export async function runTransactions(
  seed: number,
  options: TransactionsRunOptions,
): Promise<TransactionsOutcome> {
  // Short runs bring the operations close together, so that they conflict.
  const drawn = planOf(seed, {
    ...options,
    seconds: options.seconds ?? 8 + (seed % 13),
    style: 'exact',
    triggers: false,
  })
  // A clear would erase the lists that the checker needs, and too many faults would let nothing commit.
  const faults = drawn.faults.filter(({ kind, index }) => kind !== 'clear' && index <= 2 + (seed % 11))
  const plan = { ...drawn, faults }
  const run = new TransactionsRun(plan, options)
  await run.toEnd(options.endsEarly === true).catch((error: unknown) => run.broken(error))
  return run.outcome()
}

class TransactionsRun {
  private readonly environment: ClientEnvironment
  private readonly nemesis: ReturnType<typeof worldWithFaults>['nemesis']
  private readonly workload: TransactionWorkload
  private readonly violations: Violation<TransactionCheck>[] = []
  private readonly clients: TransactionClient[] = []
  private open = 0

  constructor(
    private readonly plan: SimPlan,
    { settle, trace = false, clientFaults }: TransactionsRunOptions,
  ) {
    const timeline = new WaitingTimeline(settle)
    const { world, nemesis } = worldWithFaults(plan, trace, timeline)
    const { w, level, readsMemory } = plan.exact as ExactPlan
    const random = seededRandom(plan.seed, 11)
    const sometimes = (most: number) => (random() < 0.25 ? 0 : most * random() ** 2)
    this.nemesis = nemesis
    this.environment = {
      ...{ world, timeline, random, readsMemory, ids: 0, lockedKeys: new Set(), fullUntil: 0 },
      holder: this.nextHolder(undefined),
      quorums: { n: plan.copies, r: plan.copies - w + 1, w, durability: level },
      events: { conflicts: 0, abortedOthers: 0, deaths: 0 },
      faults: {
        death: sometimes(0.005),
        stall: sometimes(0.03),
        lostResponse: sometimes(0.15),
        slowSteps: steps.filter(() => random() < 0.3),
        slowMsMax: 10_000 * random() ** 2,
        holderChanges: Math.floor(sometimes(6)),
        fullDisks: Math.floor(sometimes(3)),
        ...clientFaults,
      },
    }
    this.workload = new TransactionWorkload(
      () => this.client(randomBelow(random, clientCount)),
      (check, text) => this.fail(check, text),
    )
    nemesis.processDied = () => {
      for (const client of this.clients) client?.die()
      this.environment.holder = this.nextHolder(this.environment.holder)
    }
  }

  private nextHolder(previous: SimulatedHolder | undefined): SimulatedHolder {
    const ports = {
      now: () => this.environment.world.now(),
      newId: () => String(++this.environment.ids).padStart(transactionIdBytes, 'h'),
      isRunning: (pid: number) => this.clients.some((client) => client.pid === pid && !client.isDead),
    }
    return new SimulatedHolder(buckets, ports, previous)
  }

  private changeHolder(): void {
    const { environment, clients } = this
    if (environment.random() < 0.25)
      return this.client(randomBelow(environment.random, clientCount)).reconnect()
    environment.holder = this.nextHolder(environment.holder)
    // The sweeper belongs to the holder.
    clients[clientCount]?.die()
    for (const client of clients) client?.reconnect()
  }

  private scheduleClientFaults({ holderChanges, fullDisks }: ClientFaults): void {
    const { environment } = this
    const { timeline, random } = environment
    const sometime = (run: () => void) => timeline.after(this.plan.seconds * 1_000 * random(), run)
    const fillDisk = () => {
      environment.fullUntil = timeline.now + 5_000 * random()
    }
    for (let left = holderChanges; left > 0; left--) sometime(() => this.changeHolder())
    for (let left = fullDisks; left > 0; left--) sometime(fillDisk)
  }

  /** A client that has died is replaced by a new one. */
  private client(place: number): TransactionClient {
    const known = this.clients[place]
    if (known?.isDead === false) return known
    this.clients[place] = new TransactionClient(this.environment)
    return this.clients[place]
  }

  private fail(check: TransactionCheck, text: string): void {
    this.violations.push({ check, at: this.environment.world.now(), text })
  }

  broken(error: unknown): void {
    this.fail('an invariant is broken', describeThrown(error))
  }

  private start(work: () => Promise<unknown>): void {
    this.open++
    this.environment.timeline.after(0, () => {
      void work()
        .catch((error: unknown) => this.broken(error))
        .then(() => this.open--)
    })
  }

  async toEnd(endsEarly: boolean): Promise<void> {
    const { plan, environment } = this
    const { world, timeline } = environment
    world.start()
    for (const { at, seed, timeoutMs } of plan.operations) {
      const random = seededRandom(plan.seed, 70_000 + seed)
      const timeout = random() < 0.3 ? 30_000 : timeoutMs
      world.schedule(at, () => this.start(() => this.workload.perform(random, timeout)))
    }
    const everyMs = 500 + 4_500 * environment.random() ** 2
    this.sweepForever(everyMs, ({ transactions }) => new Sweeper(transactions))
    this.sweepForever(everyMs, ({ transactions }) => new LockSearch(transactions, environment.holder.locks))
    this.scheduleClientFaults(environment.faults as ClientFaults)
    await timeline.pass(plan.seconds * 1_000)
    environment.faults = undefined
    this.nemesis.heal()
    await this.untilIdle('an operation has not ended')
    this.start(() => this.checkEnd(endsEarly))
    await this.untilIdle('records, images or locks are left, or the keys cannot be read')
  }

  private async untilIdle(problem: string): Promise<void> {
    const { timeline } = this.environment
    const until = timeline.now + settleMsMax
    while (this.open > 0 && timeline.now < until) await timeline.pass(1_000)
    if (this.open > 0) this.fail('transactions leave something behind', problem)
  }

  /** The sweeper has a client of its own, and starts over when that dies. */
  private sweepForever(
    everyMs: Millis,
    create: (client: TransactionClient) => Sweeper | LockSearch,
    last?: { client: TransactionClient; sweeper: Sweeper | LockSearch },
  ): void {
    this.environment.timeline.after(everyMs, () => {
      const client = this.client(clientCount)
      const sweeper = last?.client === client ? last.sweeper : create(client)
      this.environment.holder.keeper.expire()
      const next = () => this.sweepForever(everyMs, create, { client, sweeper })
      client.unlessDead(sweeper.sweep()).then(next, next)
    })
  }

  private async checkEnd(endsEarly: boolean): Promise<void> {
    const { workload } = this
    const { keys } = this.client(0).transactions
    // The sweeper goes first, so that a record that it deletes too early is missed by the last reads.
    while (!endsEarly && (await this.areLeftovers().catch(() => true))) await keys.sleep(5_000)
    while (!(await workload.audit(30_000))) await keys.sleep(1_000)
    for (;;) {
      const { call } = await workload.append(lists, 0, 30_000)
      if (call.outcome !== 'ok') await keys.sleep(1_000)
      else {
        checkHistory(workload.calls, call.reads, (check, text) => this.fail(check, text))
        return workload.checkAgainst(call.reads)
      }
    }
  }

  private async areLeftovers(): Promise<boolean> {
    const client = this.client(0)
    const { keys } = client.transactions
    const { tables } = client.activity
    if (tables.snapshots().length > 0 || buckets.some((bucket) => tables.stateOf(bucket) < 0)) return true
    for (const key of [...accounts, ...lists])
      await this.workload.readPartition(client, bucketOf(key), client.partitionOf(key))
    const records = await keys.list(recordsBucket, '', 5_000).next()
    const images = await keys.list(snapshotsBucket, imageTag, 5_000).next()
    const markers = await keys.list(snapshotsBucket, markerTag, 5_000).next()
    return [records, images, markers].some(({ done }) => done !== true)
  }

  outcome(): TransactionsOutcome {
    const { world, events } = this.environment
    return {
      seed: this.plan.seed,
      violations: this.violations,
      ...world.summary,
      faults: this.nemesis.counts,
      outcomes: { ...this.workload.outcomes, ...events },
    }
  }
}
