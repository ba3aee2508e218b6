// The network between the threads of the simulated world. Without faults, it behaves like the mailboxes:
// delivery is FIFO for each pair of threads, and only messages to and from dead threads are lost. Every
// envelope is encoded and decoded, so each run also tests the codec.
//
// To add a network fault, add a field to `NetworkOptions`, implement its effect in `dispatch` or `carry`, and
// add a case to `Nemesis.onNetwork`.

import { onlyMalformed, Writer } from '../../base/bytes.js'
import { type Random, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { Acknowledgements, decodeMessage, encodeEnvelope } from '../../core/protocol/codec.js'
import type { Envelope } from '../../core/protocol/envelope.js'

export interface NetworkOptions {
  /** The range of a normal delay. */
  readonly delayMsMin: Millis
  readonly delayMsMax: Millis
  /** The probability of an extra delay of up to `tailMsMax`. Most such delays are much shorter than that. */
  readonly tail: number
  readonly tailMsMax: Millis
  /** The probability that an envelope is lost. It is 0 for real threads. */
  readonly loss: number
  /** The probability that an envelope arrives twice. It is 0 for real threads. */
  readonly duplication: number
  /** Whether envelopes between two threads may be reordered, which never happens with real threads. */
  readonly reordering: boolean
  /** Whether messages about the ring may be lost, in which case gossip repeats them. */
  readonly losesRings: boolean
  /**
   * The probability that one bit of an envelope flips. It is 0 for real threads. The frame's checksum detects
   * most such corruption, and the envelope is dropped. An object in a response has its own checksum, which
   * the reader must verify.
   */
  readonly damage: number
  /** Whether a turn's acknowledgements are batched into one message, as they are between real threads. */
  readonly gathers: boolean
}

export const threadNetwork: NetworkOptions = {
  delayMsMin: 0.005,
  delayMsMax: 0.1,
  tail: 0,
  tailMsMax: 0,
  loss: 0,
  duplication: 0,
  reordering: false,
  losesRings: false,
  damage: 0,
  gathers: false,
}

export interface Delivery {
  readonly envelope: Envelope
  readonly from: NodeId
  readonly fromStartCount: number
  readonly toStartCount: number
}

export class Network {
  private readonly streams = new Map<number, Random>()
  private readonly lastArrival = new Map<number, Millis>()
  /** The number of active faults that cut each link. */
  private readonly cut = new Map<number, number>()
  /** The links that are holding back messages, with the time at which each resumes. */
  private readonly clogged = new Map<number, Millis>()
  private readonly writer = new Writer()
  /** The acknowledgements of the current turn, keyed by sender and recipient and their start counts. */
  private readonly gathered = new Map<string, Acknowledgements>()

  constructor(
    /** Faults change these options during a run. */
    public options: NetworkOptions,
    private readonly seed: number,
    private readonly now: () => Millis,
    private readonly schedule: (delay: Millis, run: () => void) => void,
    private readonly deliver: (delivery: Delivery) => void,
  ) {}

  /** Drops all envelopes in this direction until `repairLink`. */
  cutLink(from: NodeId, to: NodeId): void {
    const link = pair(from, to)
    this.cut.set(link, (this.cut.get(link) ?? 0) + 1)
  }

  /** Undoes one `cutLink`. A link that was cut twice must be restored twice. */
  repairLink(from: NodeId, to: NodeId): void {
    const link = pair(from, to)
    const left = (this.cut.get(link) ?? 0) - 1
    if (left > 0) this.cut.set(link, left)
    else this.cut.delete(link)
  }

  /** Holds back all envelopes in this direction for `ms`. They then arrive together, in order. */
  clog(from: NodeId, to: NodeId, ms: Millis): void {
    const link = pair(from, to)
    this.clogged.set(link, Math.max(this.now() + ms, this.clogged.get(link) ?? 0))
  }

  isCut(from: NodeId, to: NodeId): boolean {
    return this.cut.has(pair(from, to))
  }

  healAll(): void {
    this.cut.clear()
    this.clogged.clear()
  }

  send(delivery: Delivery): void {
    const { envelope } = delivery
    if (this.options.gathers && Acknowledgements.accepts(envelope)) return this.gather(delivery)
    this.writer.reset()
    encodeEnvelope(this.writer, envelope)
    this.dispatch(delivery, this.writer.copy())
  }

  /** Batches acknowledgements into one message, which is sent after all other messages of the turn. */
  private gather(delivery: Delivery): void {
    const { envelope, from, fromStartCount, toStartCount } = delivery
    const batchKey = `${from} ${fromStartCount} ${envelope.to.node} ${toStartCount}`
    let gathered = this.gathered.get(batchKey)
    if (gathered === undefined) {
      const opened = new Acknowledgements()
      gathered = opened
      this.gathered.set(batchKey, opened)
      this.schedule(0, () => {
        this.gathered.delete(batchKey)
        this.dispatch(delivery, Buffer.from(opened.drain()))
      })
    }
    gathered.add(envelope)
  }

  private dispatch(delivery: Delivery, bytes: Buffer): void {
    const { envelope } = delivery
    const link = pair(delivery.from, envelope.to.node)
    const random = this.stream(link)
    const { loss, duplication } = this.options
    // Both numbers are always drawn, so that one fault does not shift the random stream for the others.
    const lost = random() < loss
    const twice = random() < duplication
    // The supervisor's messages are never lost, because with real threads shared memory carries the same
    // information. A put is never duplicated, because that would be two writes.
    const { type } = envelope.message
    const isPut = type === 'put'
    const isNews = type === 'nodes-changed' || (type === 'ring-changed' && !this.options.losesRings)
    const times = isNews ? 1 : this.cut.has(link) || lost ? 0 : twice && !isPut ? 2 : 1
    for (let i = 0; i < times; i++) this.carry(delivery, bytes, link, isNews ? 0 : this.options.damage)
  }

  /** `damage` is the probability that the message is corrupted. */
  private carry(delivery: Delivery, bytes: Buffer, link: number, damage: number): void {
    const random = this.stream(link)
    const { delayMsMin, delayMsMax, tail, tailMsMax, reordering } = this.options
    const now = this.now()
    let arrival = now + delayMsMin + random() * (delayMsMax - delayMsMin)
    if (tail > 0 && random() < tail) arrival += tailMsMax * random() ** 4
    arrival = Math.max(arrival, this.clogged.get(link) ?? 0)
    if (!reordering) arrival = Math.max(arrival, this.lastArrival.get(link) ?? 0)
    this.lastArrival.set(link, arrival)
    const at = damage > 0 && random() < damage ? Math.floor(random() * bytes.length * 8) : undefined
    this.schedule(arrival - now, () => {
      for (const envelope of at === undefined ? decoded(bytes) : corruptedAt(bytes, at))
        this.deliver({ ...delivery, envelope })
    })
  }

  private stream(link: number): Random {
    return this.streams.getOrInsertComputed(link, () => seededRandom(this.seed, 1000 + link))
  }
}

/**
 * Returns what is delivered of an envelope with one flipped bit. A response that contains an object arrives
 * with that object corrupted, which the reader must detect. Any other envelope is dropped. The decoder also
 * runs on the corrupt bytes, and must either return a message or throw `Malformed`.
 */
function corruptedAt(bytes: Buffer, bit: number): Envelope[] {
  const arrived: Envelope[] = []
  for (const whole of decoded(bytes)) {
    const { message } = whole
    if ((message.type === 'fetched' || message.type === 'hint-fetched') && message.object !== undefined)
      arrived.push({ ...whole, message: { ...message, object: flipped(message.object, bit) } })
  }
  try {
    decoded(flipped(bytes, bit))
  } catch (error) {
    onlyMalformed(error)
  }
  return arrived
}

function decoded(bytes: Buffer): Envelope[] {
  const envelopes: Envelope[] = []
  decodeMessage(bytes, 0, bytes.length, (envelope) => envelopes.push(envelope))
  return envelopes
}

function flipped(bytes: Uint8Array, bit: number): Buffer {
  const copy = Buffer.from(bytes)
  const at = (bit >>> 3) % copy.length
  copy[at] = (copy[at] as number) ^ (1 << (bit & 7))
  return copy
}

function pair(from: NodeId, to: NodeId): number {
  return from * 256 + to
}
