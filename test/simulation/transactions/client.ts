// One incarnation of a client that runs transactions in the simulated world. It provides the ports of the
// real protocol code, and injects the faults of clients: it stalls, loses responses, loses its holder, and
// dies between any two requests.

import { RingspunError } from '../../../dist/base/errors.js'
import { bucketOf, bucketPrefix } from '../../../dist/base/internal-key.js'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { Key, Millis, Partition } from '../../../dist/base/units.js'
import type { Page } from '../../../dist/core/indexing/pages.js'
import { supervisorThread } from '../../../dist/core/protocol/address.js'
import type { ClientMessage, GatewayMessage } from '../../../dist/core/protocol/envelope.js'
import type { Scan, ScanResponse } from '../../../dist/core/protocol/pages.js'
import type { Range, RangeResponse } from '../../../dist/core/protocol/range.js'
import type { Get, GetResponse } from '../../../dist/core/protocol/read.js'
import type { Put, PutFailed, PutResponse } from '../../../dist/core/protocol/write.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { hashOf, packAndHash, partitionOf } from '../../../dist/core/ring/ring.js'
import { lockCodec, transactionIdBytes } from '../../../dist/core/versions/lock-version.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { Activity } from '../../../dist/transactions/activity.js'
import {
  type Quorums,
  recordsBucket,
  snapshotsBucket,
  type TransactionEvent,
  type TransactionPorts,
} from '../../../dist/transactions/ports.js'
import { Transactions } from '../../../dist/transactions/transactions.js'
import type { WaitingTimeline } from '../hosts/waiting-timeline.js'
import type { SimulatedAttachment, SimulatedHolder } from './holder.js'

/** The bucket of the accounts, which has an index on their balances. */
export const bankBucket = 'bank'

/** The kinds of requests in the protocol. */
export const steps = ['read', 'lock', 'write', 'read-record', 'write-record', 'image', 'listing'] as const
type Step = (typeof steps)[number]

/** The faults of clients. The first three are probabilities per request. */
export interface ClientFaults {
  readonly death: number
  readonly stall: number
  readonly lostResponse: number
  /** The requests that are often delayed, which widens the windows between particular steps. */
  readonly slowSteps: readonly Step[]
  readonly slowMsMax: Millis
  /** How often in a run the holder changes or disconnects a client. */
  readonly holderChanges: number
  /** How often in a run all writes are refused for a while, as on a full disk. */
  readonly fullDisks: number
}

/** What all clients of a run share. */
export interface ClientEnvironment {
  readonly world: World
  readonly timeline: WaitingTimeline
  readonly quorums: Quorums
  readonly readsMemory: boolean
  readonly random: Random
  readonly events: Record<TransactionEvent | 'deaths', number>
  /** Every key that was ever locked, so that a search for locks can skip the empty partitions. */
  readonly lockedKeys: Set<Key>
  holder: SimulatedHolder
  fullUntil: Millis
  faults: ClientFaults | undefined
  ids: number
}

/** A request without a response fails this long after its deadline, as in the real client. */
const graceMs: Millis = 200
/** Long enough to outlast the commit window, and the time for which the sweeper keeps a record. */
const stallMsMax: Millis = 60_000
/** The share of requests that go through the gateway of a node. */
const servedShare = 0.1

export class TransactionClient implements TransactionPorts {
  readonly transactions: Transactions = new Transactions(this)
  readonly activity = new Activity()
  readonly pid: number
  isDead = false
  private attachment!: SimulatedAttachment
  /** The requests and responses that wait until the client has attached again. */
  private readonly held: (() => void)[] = []
  private readonly deathListeners = new Set<() => void>()

  constructor(private readonly environment: ClientEnvironment) {
    this.pid = ++environment.ids
    this.attach()
  }

  private attach(): void {
    const attachment = this.environment.holder.attach(this.pid)
    this.attachment = attachment
    void this.activity.use(attachment.tables).resume(async (request) => {
      await this.transactions.keys.sleep(this.stallMs())
      if (!attachment.isAttached()) throw new RingspunError('closed', 'the holder has exited')
      return attachment.resume(request)
    })
    for (const run of this.held.splice(0)) run()
  }

  /** Ends the attachment, unless a change of holder has done so, and attaches again after a delay. */
  reconnect(): void {
    const { random } = this.environment
    this.attachment.detach(true)
    const absentMs = random() < 0.05 ? 1.5 * stallMsMax * random() : 2_000 * random() ** 3
    this.after(absentMs, () => this.attachment.isAttached() || this.attach())
  }

  private whenAttached(run: () => void): void {
    if (this.attachment.isAttached()) run()
    else this.held.push(run)
  }

  /** None of its promises settles from now on. Requests that were sent still take effect. */
  die(): void {
    if (this.isDead) return
    this.isDead = true
    this.attachment.detach(false)
    this.environment.events.deaths++
    this.environment.timeline.wakes()
    for (const listener of this.deathListeners) listener()
  }

  /** Resolves to the result of the work, or to undefined if the client dies first. */
  unlessDead<R>(work: Promise<R>): Promise<R | undefined> {
    return new Promise((resolve, reject) => {
      const died = () => resolve(undefined)
      if (this.isDead) died()
      this.deathListeners.add(died)
      void work.then(resolve, reject).then(() => this.deathListeners.delete(died))
    })
  }

  now(): Millis {
    return this.environment.world.now()
  }

  wall(): Millis {
    return this.environment.world.wall()
  }

  after(ms: Millis, run: () => void): () => void {
    return this.environment.timeline.after(Math.max(0, ms), () => this.isDead || run())
  }

  newId(): string {
    return String(++this.environment.ids).padStart(transactionIdBytes, '0')
  }

  get(message: Get, deadline: Millis): Promise<GetResponse> {
    return this.send(message, deadline) as Promise<GetResponse>
  }

  put(message: Put, deadline: Millis): Promise<PutResponse | PutFailed> {
    if (message.encoding === lockCodec) this.environment.lockedKeys.add(message.key)
    return this.send(message, deadline) as Promise<PutResponse | PutFailed>
  }

  range(message: Range, deadline: Millis): Promise<RangeResponse> {
    return this.send(message, deadline) as Promise<RangeResponse>
  }

  scan(message: Scan, deadline: Millis): Promise<ScanResponse> {
    return this.send(message, deadline) as Promise<ScanResponse>
  }

  async usedPartitions(prefix: string): Promise<Partition[]> {
    const keys = [...this.environment.lockedKeys].filter((key) => key.startsWith(prefix))
    return [...new Set(keys.map((key) => this.partitionOf(key)))]
  }

  checkOpen(): void {}

  send(message: GatewayMessage, deadline: Millis): Promise<ClientMessage> {
    const { random, faults } = this.environment
    return new Promise((resolve, reject) => {
      if (faults !== undefined && random() < faults.death) this.die()
      const isLost = faults !== undefined && message.type === 'put' && random() < faults.lostResponse
      const respond = (response: ClientMessage | undefined) => {
        if (response === undefined || isLost) reject(new RingspunError('deadline', 'the response was lost'))
        else if (!('code' in response) || response.code === 'condition-failed') resolve(response)
        else reject(new RingspunError(response.code, `${message.type} failed with ${response.code}`))
      }
      const isSlow = faults?.slowSteps.includes(stepOf(message)) === true
      const delayMs = this.stallMs() + (isSlow ? faults.slowMsMax * random() ** 8 : 0)
      const responded = (response?: ClientMessage) =>
        this.after(this.stallMs(), () => this.whenAttached(() => respond(response)))
      this.after(delayMs, () => this.whenAttached(() => this.transmit(message, deadline, responded)))
    })
  }

  private stallMs(): Millis {
    const { random, faults } = this.environment
    return faults !== undefined && random() < faults.stall ? stallMsMax * random() ** 4 : 0
  }

  private transmit(
    message: GatewayMessage,
    deadline: Millis,
    done: (response?: ClientMessage) => void,
  ): void {
    const { world, random, faults } = this.environment
    if (message.type === 'put' && this.now() < this.environment.fullUntil)
      return done({ type: 'put-failed', code: 'unavailable', details: {} })
    const { nodes } = world.ring
    const isServed = faults !== undefined && random() < servedShare
    const via = isServed ? (nodes[randomBelow(random, nodes.length)] as number) : supervisorThread
    const request = world.client.send(message, deadline - this.now(), via)
    const stopTimer = this.after(deadline + graceMs - this.now(), () => {
      world.client.giveUp(request)
      done()
    })
    request.onResponse = (response) => {
      stopTimer()
      done(response)
    }
  }

  peekRange(message: Range): Page | undefined {
    const { world, quorums, readsMemory } = this.environment
    if (!readsMemory || !this.attachment.isAttached()) return undefined
    const page = world.shared.ranges.read(message, quorums.n, world.wall())
    return typeof page === 'object' ? page : undefined
  }

  peek(key: Key): { readonly object: StoredObject | undefined } | undefined {
    const { world, quorums, readsMemory } = this.environment
    if (!readsMemory || !this.attachment.isAttached()) return undefined
    const end = key.indexOf('\0') + 1
    const words = new KeyWords(key.slice(0, end))
    packAndHash(world.ring, words, key.slice(end))
    world.shared.readValue(words, quorums.n, quorums.r, quorums.n)
    return world.shared.decode(words, quorums.n, 'last-write-wins')
  }

  hash(key: Key): number {
    return hashOf(this.environment.world.ring, key)
  }

  partitionOf(key: Key): Partition {
    return partitionOf(this.environment.world.ring, this.hash(key))
  }

  quorumsOf(): Quorums {
    return this.environment.quorums
  }

  prefixOf(bucket: string): string {
    return bucketPrefix(bucket)
  }

  declare(): undefined {
    return undefined
  }

  hasIndexes(bucket: string): boolean {
    return bucket === bankBucket
  }

  /** Without a line, the clients conflict as often as possible. */
  waitlistOf(): undefined {
    return undefined
  }

  count(event: TransactionEvent): void {
    this.environment.events[event]++
  }
}

function stepOf(message: GatewayMessage): Step {
  if (message.type !== 'get' && message.type !== 'put') return 'listing'
  const bucket = bucketOf(message.key)
  if (bucket === snapshotsBucket) return 'image'
  if (bucket === recordsBucket) return message.type === 'get' ? 'read-record' : 'write-record'
  if (message.type === 'get') return 'read'
  return message.encoding === lockCodec ? 'lock' : 'write'
}
