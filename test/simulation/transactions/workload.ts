// The operations of a run with transactions, and the checks of their results. There are two workloads. In the
// bank, transactions move money between accounts, and every consistent read must find the same total. The
// lists record a history for the serializability checker (history.ts), and also get requests for single keys.

import { crc32 } from '../../../dist/base/crc.js'
import { RingspunError } from '../../../dist/base/errors.js'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { limits } from '../../../dist/base/limits.js'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { Key, Millis, Partition } from '../../../dist/base/units.js'
import { codecs } from '../../../dist/core/crdt/numbers.js'
import type { Scan } from '../../../dist/core/protocol/pages.js'
import { ClientPut } from '../../../dist/core/protocol/write.js'
import { isLocked } from '../../../dist/core/versions/lock-version.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { placedValue, placeIn } from '../../../dist/lab/sim/oracle.js'
import { BatchRead } from '../../../dist/transactions/batch-read.js'
import { type Value, valueIn } from '../../../dist/transactions/exact-keys.js'
import type { ReadView } from '../../../dist/transactions/isolated-read.js'
import type { SnapshotObject } from '../../../dist/transactions/snapshot.js'
import { Transaction, type TransactionCall, type Versions } from '../../../dist/transactions/transaction.js'
import { currentView, isQuiet } from '../../../dist/transactions/view.js'
import { bankBucket, type TransactionClient } from './client.js'
import type { Call, HistoryCheck, Lists } from './history.js'
import { readAccounts, readBank } from './ranges.js'

export type TransactionCheck =
  | HistoryCheck
  | 'the total is wrong'
  | 'a snapshot is wrong'
  | 'a batch is wrong'
  | 'a range is wrong'
  | 'a quiet bucket has a lock'
  | 'transactions leave something behind'
  | 'an invariant is broken'

const keysIn = (bucket: string, count: number) =>
  Array.from({ length: count }, (_, at) => `${bucketPrefix(bucket)}${bucket}${at}` as Key)

export const accounts = keysIn(bankBucket, 4)
export const lists = keysIn('list', 4)
/** An account without a key has its initial balance: this total for the first one, and 0 for the others. */
const total = 100
const pageTimeoutMs: Millis = 30_000

const nameOf = (key: Key) => key.slice(key.indexOf('\0') + 1)
const encode = (value: unknown): Value => ({
  encoding: 1,
  bytes: Buffer.from(JSON.stringify(value)),
  expires: 0,
})

function decode<T>(object: StoredObject | undefined, absent: T): T {
  const value = valueIn(object)
  return value === undefined ? absent : (JSON.parse(Buffer.from(value.bytes).toString()) as T)
}

const startOf = (key: Key) => (key === accounts[0] ? total : 0)
const encodeBalance = (balance: number): Value => ({
  encoding: codecs.messagePack,
  bytes: placedValue(balance, ''),
  expires: 0,
})

function balanceOf(key: Key, object: StoredObject | undefined): number {
  const value = valueIn(object)
  return value === undefined ? startOf(key) : placeIn(value.bytes)
}

export function listsOf(keys: readonly Key[], versions: Versions): Lists {
  return new Map(keys.map((key, at) => [nameOf(key), decode<string[]>(versions[at], [])]))
}

export class TransactionWorkload {
  readonly calls: Call[] = []
  readonly outcomes = { ok: 0, refused: 0, unknown: 0, replayed: 0, snapshots: 0, ranges: 0 }
  /** The calls that share each ID, and whether one was told that the ID had taken effect. */
  private readonly retried: { readonly calls: Call[]; isConfirmed: boolean }[] = []
  private readonly snapshots: { readonly begunAt: Millis; readonly lists: Lists }[] = []

  constructor(
    private readonly nextClient: () => TransactionClient,
    private readonly fail: (check: TransactionCheck, text: string) => void,
  ) {}

  /** Performs one operation. It rejects only if there is a bug. */
  async perform(random: Random, timeoutMs: Millis): Promise<void> {
    const some = (keys: readonly Key[]) => {
      const others = [...keys]
      const count = 2 + Math.floor(random() ** 2 * (keys.length - 1))
      return Array.from(
        { length: count },
        () => others.splice(randomBelow(random, others.length), 1)[0] as Key,
      )
    }
    const list = lists[randomBelow(random, lists.length)] as Key
    const kind = random()
    const transfer = () => this.transfer(some(accounts), random(), timeoutMs)
    if (kind < 0.1) await transfer()
    else if (kind < 0.22) await Promise.all([transfer(), this.auditRange(random)])
    else if (kind < 0.25) await this.audit(timeoutMs)
    else if (kind < 0.28) await this.auditBatch(timeoutMs)
    else if (kind < 0.5) await this.appendAndGet(some(lists), 1 + randomBelow(random, 3), timeoutMs)
    else if (kind < 0.58) await this.appendOnce(some(lists), timeoutMs)
    else if (kind < 0.66) await this.append(some(lists), 0, timeoutMs)
    else if (kind < 0.76) await this.get(list, timeoutMs)
    else if (kind < 0.81) await this.appendToOne(list, timeoutMs)
    else if (kind < 0.9) await this.touch(list, timeoutMs)
    else await this.snapshot(random() * random() * 300)
  }

  /** Returns the result, or how the work has failed. */
  private async outcomeOf<R extends object>(client: TransactionClient, work: Promise<R>) {
    let outcome: R | 'refused' | 'unknown'
    try {
      outcome = (await client.unlessDead(work)) ?? 'unknown'
    } catch (error) {
      if (!(error instanceof RingspunError)) throw error
      outcome = error.outcome === 'refused' ? 'refused' : 'unknown'
    }
    this.outcomes[typeof outcome === 'string' ? outcome : 'ok']++
    return outcome
  }

  private run(keys: readonly Key[], change: TransactionCall['change'], timeoutMs: Millis, id?: string) {
    const client = this.nextClient()
    const call = { keys: () => keys, change, deadline: client.now() + timeoutMs, id }
    return this.outcomeOf(client, new Transaction(client.transactions, call).run())
  }

  // -- the bank -------------------------------------------------------------------------------------------

  /**
   * Moves money to the first account from the richest other one. An account that returns to its initial
   * balance is deleted.
   */
  private transfer(keys: readonly Key[], share: number, timeoutMs: Millis) {
    const change = (versions: Versions) => {
      const balances = keys.map((key, at) => balanceOf(key, versions[at]))
      if (keys.length === accounts.length) this.checkTotal('a transfer', balances)
      const most = Math.max(...balances.slice(1))
      const amount = Math.min(most, Math.ceil(2 * share * most))
      const write = (at: number, by: number) => {
        const [key, balance] = [keys[at] as Key, (balances[at] as number) + by]
        return [key, balance === startOf(key) ? undefined : encodeBalance(balance)] as const
      }
      return new Map([write(0, amount), write(balances.indexOf(most, 1), -amount)])
    }
    return this.run(keys, change, timeoutMs)
  }

  /** Returns whether it could read the accounts. */
  async audit(timeoutMs: Millis): Promise<boolean> {
    const change = (versions: Versions) =>
      void this.checkTotal(
        'a transaction',
        accounts.map((key, at) => balanceOf(key, versions[at])),
      )
    return typeof (await this.run(accounts, change, timeoutMs)) === 'object'
  }

  /** Reads the accounts as `getMany` does, and then from a snapshot, its fallback under contention. */
  private async auditBatch(timeoutMs: Millis): Promise<void> {
    const client = this.nextClient()
    for (const isLoop of [false, true]) {
      const batch = new BatchRead(client.transactions, timeoutMs)
      const read = (view: ReadView) => batch.pass(accounts, view)
      const isConsistent = () => batch.isConsistent
      const versions = await this.outcomeOf<Versions>(
        client,
        readBank(client, isLoop, { read, isConsistent }),
      )
      if (typeof versions === 'string') return
      const balances = accounts.map((key, at) => balanceOf(key, versions[at]))
      this.checkTotal('a batch', balances, 'a batch is wrong')
    }
  }

  /** The read starts after a pause, so that it meets a concurrent transfer at any of its steps. */
  private async auditRange(random: Random): Promise<void> {
    const client = this.nextClient()
    const range = {
      isByBalance: random() < 0.7,
      isReverse: random() < 0.5,
      isIteration: random() < 0.5,
      limit: 1 + Math.floor(random() ** 2 * accounts.length),
      pauseMs: random() ** 2 * 200,
    }
    const read = client.transactions.keys.sleep(random() ** 2 * 200).then(() => readAccounts(client, range))
    const rows = await this.outcomeOf(client, read)
    if (typeof rows === 'string') return
    this.outcomes.ranges++
    const found = new Map(rows.map(({ key, object }) => [key, object]))
    if (found.size < rows.length) this.fail('a range is wrong', 'it has an account twice')
    const balances = accounts.map((key) => balanceOf(key, found.get(key)))
    this.checkTotal(`the range ${JSON.stringify(range)}`, balances, 'a range is wrong')
  }

  private checkTotal(
    reader: string,
    balances: readonly number[],
    check: TransactionCheck = 'the total is wrong',
  ) {
    if (balances.reduce((sum, balance) => sum + balance) !== total)
      this.fail(check, `${reader} has seen ${balances.join(' + ')}, not ${total}`)
  }

  // -- the lists ------------------------------------------------------------------------------------------

  private begin(): Call {
    const begunAt = this.nextClient().now()
    const name = `t${this.calls.length}`
    const call: Call = { name, begunAt, endedAt: Infinity, outcome: 'unknown', reads: new Map(), appends: [] }
    this.calls.push(call)
    return call
  }

  private end(call: Call, outcome: object | 'refused' | 'unknown'): void {
    call.outcome = typeof outcome === 'string' ? outcome : 'ok'
    if (call.outcome === 'ok') call.endedAt = this.nextClient().now()
  }

  /** Reads the lists, and appends to the first `count` of them. */
  async append(keys: readonly Key[], count: number, timeoutMs: Millis, id?: string) {
    const call = this.begin()
    const written = keys.slice(0, count)
    call.appends = written.map(nameOf)
    const change = (versions: Versions) => {
      call.reads = listsOf(keys, versions)
      return new Map(written.map((key, at) => [key, encode([...decode(versions[at], []), call.name])]))
    }
    const outcome = await this.run(keys, change, timeoutMs, id)
    const isReplayed = typeof outcome === 'object' && outcome.result === 'replayed'
    this.end(call, isReplayed ? 'refused' : outcome)
    return { call, isReplayed }
  }

  /** The get often arrives while the key is still locked. */
  private async appendAndGet(keys: readonly Key[], count: number, timeoutMs: Millis): Promise<void> {
    await this.append(keys, count, timeoutMs)
    const client = this.nextClient()
    // The checker orders two calls only if virtual time has passed between them.
    await client.unlessDead(client.transactions.keys.sleep(0.001))
    await this.get(keys[0] as Key, timeoutMs)
  }

  /** Repeats a call with the same ID, as an application does that has not received the result. */
  private async appendOnce(keys: readonly Key[], timeoutMs: Millis): Promise<void> {
    const family = { calls: [] as Call[], isConfirmed: false }
    const id = `id${this.retried.push(family)}`
    for (let tries = 0; tries < 2 || (tries < 4 && !family.isConfirmed); tries++) {
      const { call, isReplayed } = await this.append(keys, keys.length, timeoutMs, id)
      family.calls.push(call)
      family.isConfirmed ||= isReplayed || call.outcome === 'ok'
      if (isReplayed) this.outcomes.replayed++
    }
  }

  private async get(key: Key, timeoutMs: Millis): Promise<void> {
    const client = this.nextClient()
    const call = this.begin()
    const read = client.transactions.resolver.read(key, client.now() + timeoutMs)
    const outcome = await this.outcomeOf(
      client,
      read.then((object) => [object]),
    )
    if (typeof outcome === 'object') call.reads = listsOf([key], outcome)
    this.end(call, outcome)
  }

  /** A read and a conditional put, as in `bucket.update`. */
  private async appendToOne(key: Key, timeoutMs: Millis): Promise<void> {
    const client = this.nextClient()
    const { keys, resolver } = client.transactions
    const deadline = client.now() + timeoutMs
    const call = this.begin()
    call.appends = [nameOf(key)]
    const work = async () => {
      const object = await resolver.read(key, deadline)
      call.reads = listsOf([key], [object])
      const context = await keys.replace(key, object, encode([...decode(object, []), call.name]), deadline)
      if (context === undefined)
        throw new RingspunError('condition-failed', 'the key has changed or is locked')
      return context
    }
    this.end(call, await this.outcomeOf(client, work()))
  }

  /** `expire` writes a new version without reading the key, and must not do that to a lock version. */
  private async touch(key: Key, timeoutMs: Millis): Promise<void> {
    const client = this.nextClient()
    const { n, r, w, durability: level } = client.quorumsOf()
    const [hash, value] = [client.hash(key), Buffer.alloc(0)]
    const put = new ClientPut(
      { key, hash },
      { change: 'touch', expires: 0, keepExpiry: false, condition: 'present', returnPrevious: false },
      { value, encoding: 0, checksum: crc32(value, hash) },
      { context: undefined, coordinator: 0 },
      { exact: true, conflicts: 'last-write-wins', n, r, w, dw: w, pw: w, level, clockEntriesMax: 1 },
    )
    await this.outcomeOf(client, client.put(put, client.now() + timeoutMs))
  }

  // -- snapshots ------------------------------------------------------------------------------------------

  /** Reads both buckets as a backup does, with a pause before each page. */
  private async snapshot(pauseMs: Millis): Promise<void> {
    const client = this.nextClient()
    const begunAt = client.now()
    const partitions = [...new Set([...accounts, ...lists].map((key) => client.partitionOf(key)))]
    const read = async () => {
      const snapshot = await client.transactions.snapshots.open(undefined, pageTimeoutMs)
      const found = new Map<Key, StoredObject>()
      try {
        for (const bucket of [bankBucket, 'list']) {
          for (const partition of partitions) {
            await client.transactions.keys.sleep(pauseMs)
            const stored = await this.readPartition(client, bucket, partition)
            const span = { prefix: bucketPrefix(bucket), partition, after: '' }
            const rows = await snapshot.step(
              bucket,
              async (view) => view.snapshot?.readSpan(span, stored) ?? stored,
            )
            for (const { key, object } of rows) {
              if (found.has(key)) this.fail('a snapshot is wrong', `it has ${nameOf(key)} twice`)
              found.set(key, object)
            }
          }
        }
      } finally {
        snapshot.close()
      }
      return found
    }
    const found = await this.outcomeOf(client, read())
    if (typeof found === 'string') return
    this.outcomes.snapshots++
    const balances = accounts.map((key) => balanceOf(key, found.get(key)))
    this.checkTotal('a snapshot', balances, 'a snapshot is wrong')
    this.snapshots.push({
      begunAt,
      lists: listsOf(
        lists,
        lists.map((key) => found.get(key)),
      ),
    })
  }

  /** Returns the stored objects. Counts and key lists are right only if a quiet bucket has no lock. */
  async readPartition(
    client: TransactionClient,
    bucket: string,
    partition: Partition,
  ): Promise<SnapshotObject[]> {
    const view = currentView(client.activity, bucket)
    const rows = await storedRows(client, bucketPrefix(bucket), partition)
    const locked = rows.find(({ object }) => isLocked(object))
    if (locked !== undefined && isQuiet(view)) this.fail('a quiet bucket has a lock', nameOf(locked.key))
    return rows
  }

  /** Checks the snapshots and the IDs against the final lists. */
  checkAgainst(final: Lists): void {
    const isIn = (some: Lists, { name, appends }: Call) =>
      appends.filter((key) => some.get(key)?.includes(name))
    for (const { begunAt, lists: seen } of this.snapshots) {
      for (const call of this.calls) {
        const { length } = isIn(seen, call)
        const isRequired = length > 0 || call.endedAt < begunAt
        if (isRequired && (length < call.appends.length || isIn(final, call).length < length))
          this.fail('a snapshot is wrong', `the one from ${begunAt} ms has ${length} appends of ${call.name}`)
      }
    }
    for (const { calls, isConfirmed } of this.retried) {
      const names = calls.flatMap((call) => (isIn(final, call).length > 0 ? call.name : []))
      if (names.length > 1) this.fail('a transaction took effect twice', `${names.join(' and ')} share an ID`)
      if (names.length === 0 && isConfirmed)
        this.fail('an acknowledged transaction is lost', `${calls[0]?.name}`)
    }
  }
}

async function storedRows(
  client: TransactionClient,
  prefix: string,
  partition: Partition,
): Promise<SnapshotObject[]> {
  const rows: SnapshotObject[] = []
  const { keys } = client.transactions
  const { n, r } = client.quorumsOf()
  const scan = { type: 'scan', form: 'objects', conflicts: 'last-write-wins', isStrict: true, n, r } as const
  const begunAt = client.now()
  for (let after: string | undefined = ''; after !== undefined;) {
    const message: Scan = { ...scan, prefix, partition, after, begunAt, limit: limits.walkRowsMax }
    const deadline = client.now() + pageTimeoutMs
    const page = await keys.retry(deadline, () => client.scan(message, deadline))
    rows.push(...page.rows)
    after = page.next
  }
  return rows
}
