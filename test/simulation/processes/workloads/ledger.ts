// Transfers amounts between the accounts of an exact bucket. The balances always add up to zero, so any other
// sum shows half of a transaction. Of the transfers with one ID, only one writes.

import type { Bucket } from '../../../../dist/client/api/api.js'
import type { TransactionWrites } from '../../../../dist/client/transactions/api.js'
import type { Call, Client } from '../history.js'
import { pick } from '../plan.js'
import { drawSignal, drawTransactionWaits, withExplain } from './call-options.js'
import {
  type Action,
  anyKey,
  burstPrefix,
  chooseActions,
  exactOptions,
  isOpen,
  keyName,
  keyPrefix,
  partnerOf,
  rationed,
  type Step,
  steadyKeyOf,
  type Workload,
  type WorkloadContext,
  wholeBucketMsMax,
} from './workload.js'

interface Account {
  readonly balance: number
}

type Accounts = Iterable<Account | undefined>
type Listing = AsyncIterable<{ readonly value: Account | undefined }>

const hourMs = 3_600_000

export class LedgerWorkload implements Workload {
  readonly settings: { readonly isIndexed: boolean }
  readonly actions: readonly Action[]
  readonly queuedActions: readonly Action[] = [(step) => this.transfer(step)]
  readonly callsMax = { chain: 15, pipeline: 15, burst: 40, sweep: 4, crowd: 6, arrivals: 90 }
  private readonly buckets = new Map<Client, Bucket<Account>>()
  /** The successful calls with each ID, and whether each has written. */
  private readonly receipts = new Map<string, { readonly call: Call; readonly replayed: boolean }[]>()

  constructor(private readonly context: WorkloadContext) {
    this.settings = { isIndexed: context.random() < 0.5 }
    this.actions = chooseActions(context.random, [
      [6, (step) => this.transfer(step)],
      [2, (step) => this.transferTwice(step)],
      [1, this.read],
      [3, rationed(10, (step) => this.list(step), this.read)],
    ])
  }

  open(client: Client): void {
    const options = {
      ...exactOptions(client),
      ...(this.settings.isIndexed && { indexes: { byBalance: ['balance'] as const } }),
    }
    this.buckets.set(client, client.cluster.bucket<Account>(this.context.space, options))
  }

  private transfer(step: Step, id?: string): Promise<Call> {
    const { history, space, plan } = this.context
    const { client, key, random } = step
    const bucket = this.buckets.get(client) as Bucket<Account>
    const partner = partnerOf(step, plan)
    const keys = [key, partner === key ? `${key}+` : partner].map((each) => [bucket, each] as const)
    const [amount, expires] = [pick(random, [-1, 1]), random() < 0.2]
    const workMs = step.workMs ?? pick(random, [0, 0, 10, 50]) * random()
    const write = (balance: number, { remove, expiring }: TransactionWrites) => {
      if (balance === 0) return remove()
      return expires ? expiring({ balance }, { ttl: hourMs }) : { balance }
    }
    const change = ([from, to]: readonly (Account | undefined)[], writes: TransactionWrites) => {
      const changes = [(from?.balance ?? 0) - amount, (to?.balance ?? 0) + amount].map((each) =>
        write(each, writes),
      )
      return workMs === 0 ? changes : client.thread.sleep(workMs).then(() => changes)
    }
    const { options, request } = withExplain(step, plan, drawTransactionWaits(step, plan))
    const all = { ...options, id }
    const recorded = { ...request, space, key, name: 'transaction', writes: history.newId() }
    return history.record(client, recorded, async (call) => {
      const { replayed } = await client.cluster.update(keys, change, all)
      if (id !== undefined) this.receipts.getOrInsertComputed(id, () => []).push({ call, replayed })
    })
  }

  private async transferTwice(step: Step): Promise<void> {
    const id = `transfer ${this.context.history.newId()}`
    const first = this.transfer(step, id)
    if (step.random() < 0.5) await first
    await Promise.all([first, isOpen(step.client) && this.transfer(step, id)])
  }

  /** Records a read of accounts that have only made transfers with each other. */
  private sum(
    step: Step,
    name: string,
    act: (bucket: Bucket<Account>, signal?: AbortSignal) => Promise<Accounts>,
  ) {
    const { history, space, plan, fail } = this.context
    const { client } = step
    const { options, request } = drawSignal(step, plan)
    const recorded = { ...request, space, name, key: anyKey, boundMs: wholeBucketMsMax }
    return history.record(client, recorded, async (call) => {
      const accounts = await act(this.buckets.get(client) as Bucket<Account>, options.signal)
      const balances = Array.from(accounts, (account) => account?.balance ?? 0)
      if (balances.reduce((sum, balance) => sum + balance, 0) !== 0)
        fail('a read sees half of a transaction', call, balances.join(' '))
    })
  }

  /** The usual keys, their spare partners, and the keys of steady arrivals. */
  private get usualKeys(): string[] {
    const { keys, operations } = this.context.plan
    const usual = Array.from({ length: keys }, (_, at) => keyName(at))
    const steady = operations.filter(({ shape }) => shape === 'arrivals').map(steadyKeyOf)
    return [...usual, ...usual.map((key) => `${key}+`), ...steady]
  }

  readonly read: Action = (step) => {
    const keys = step.key.startsWith(burstPrefix) ? [step.key, `${step.key}+`] : this.usualKeys
    return this.sum(step, 'getMany', async (bucket, signal) =>
      (await bucket.getMany(keys, { signal })).map(({ value }) => value),
    )
  }

  private list(step: Step): Promise<Call> {
    const [reverse, limit] = [step.random() < 0.5, pick(step.random, [4, 128])]
    const listings: Record<string, (bucket: Bucket<Account>, signal?: AbortSignal) => Listing> = {
      entries: (bucket, signal) => bucket.entries({ signal }),
      range: (bucket, signal) =>
        bucket.range({ signal, reverse, limit, index: this.settings.isIndexed ? 'byBalance' : undefined }),
    }
    const [name, list] = pick(step.random, Object.entries(listings))
    return this.sum(step, name, async (bucket, signal) => {
      const accounts: (Account | undefined)[] = []
      for await (const { value } of list(bucket, signal)) accounts.push(value)
      return accounts
    })
  }

  async audit(client: Client): Promise<void> {
    const step = { client, key: keyPrefix, random: this.context.random, valueBytes: 0 }
    await Promise.all([this.read(step), this.list(step)])
  }

  check(): void {
    const { fail } = this.context
    for (const calls of this.receipts.values()) {
      const written = calls.filter(({ replayed }) => !replayed).map(({ call }) => call)
      if (written.length > 1) fail('a transaction took effect twice', ...written)
      if (calls.length === 2 && written.length === 0)
        fail('a transaction is replayed that never took effect', ...calls.map(({ call }) => call))
    }
  }
}
