// The network between threads of the simulated world. Without faults it behaves like mailboxes: first in, first out for each
// pair of threads, and nothing is lost except messages to and from dead threads. Every envelope is encoded and decoded, so runs
// also test the codec.
//
// A new network fault is a field of `NetworkOptions`, its effect in `dispatch` or `carry`, and its case in `Nemesis.onNetwork`.

import { onlyMalformed, Writer } from '../../base/bytes.js'
import { type Random, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { Acknowledgements, decodeMessage, encodeEnvelope } from '../../core/protocol/codec.js'
import type { Envelope } from '../../core/protocol/envelope.js'

export interface NetworkOptions {
  /** Limits of a normal delay. */
  readonly delayMsMin: Millis
  readonly delayMsMax: Millis
  /** Probability of a longer delay, up to `tailMsMax`; most of them are much shorter. */
  readonly tail: number
  readonly tailMsMax: Millis
  /** Probability that an envelope is lost. 0 on threads. */
  readonly loss: number
  /** Probability that an envelope arrives twice. 0 on threads. */
  readonly duplication: number
  /** True when envelopes of a pair may overtake each other. Never on threads. */
  readonly reordering: boolean
  /** True when messages about the ring may be lost; gossip then repeats them. */
  readonly losesRings: boolean
  /**
   * Probability that a bit of an envelope flips. 0 on threads. The checksum of its frame finds most such damage, and the
   * envelope is dropped. An object in an answer has a checksum of its own, which its reader must verify.
   */
  readonly damage: number
  /** True when the acknowledgements of a turn travel as one message, as between threads. */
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
  readonly fromGeneration: number
  readonly toGeneration: number
}

/** A message under way. */
interface Frame {
  readonly delivery: Delivery
  readonly bytes: Buffer
  readonly link: number
  /** Probability that it is damaged. */
  readonly damage: number
}

export class Network {
  /** Faults change these during a run. */
  options: NetworkOptions
  private readonly seed: number
  private readonly schedule: (delay: Millis, run: () => void) => void
  private readonly deliver: (delivery: Delivery) => void
  private readonly now: () => Millis
  private readonly streams = new Map<number, Random>()
  private readonly lastArrival = new Map<number, Millis>()
  /** How many faults cut each link. */
  private readonly cut = new Map<number, number>()
  /** Links that deliver nothing before an instant. */
  private readonly clogged = new Map<number, Millis>()
  private readonly writer = new Writer()
  /** Acknowledgements of the present turn, by sender and addressee with their lives. */
  private readonly gathered = new Map<string, Acknowledgements>()

  constructor(
    options: NetworkOptions,
    seed: number,
    now: () => Millis,
    schedule: (delay: Millis, run: () => void) => void,
    deliver: (delivery: Delivery) => void,
  ) {
    this.options = options
    this.seed = seed
    this.now = now
    this.schedule = schedule
    this.deliver = deliver
  }

  /** Loses all envelopes in this direction, until `mendLink`. */
  cutLink(from: NodeId, to: NodeId): void {
    const link = pair(from, to)
    this.cut.set(link, (this.cut.get(link) ?? 0) + 1)
  }

  /** Undoes one `cutLink`: a link that was cut twice needs it twice. */
  mendLink(from: NodeId, to: NodeId): void {
    const link = pair(from, to)
    const left = (this.cut.get(link) ?? 0) - 1
    if (left > 0) this.cut.set(link, left)
    else this.cut.delete(link)
  }

  /** Holds back all envelopes in this direction for `ms`. They then arrive in order, at once. */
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

  /** One message at the end of the turn, after all others of that turn. */
  private gather(delivery: Delivery): void {
    const { envelope, from, fromGeneration, toGeneration } = delivery
    const lives = `${from} ${fromGeneration} ${envelope.to.node} ${toGeneration}`
    let gathered = this.gathered.get(lives)
    if (gathered === undefined) {
      const opened = new Acknowledgements()
      gathered = opened
      this.gathered.set(lives, opened)
      this.schedule(0, () => {
        this.gathered.delete(lives)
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
    // Always draws the same numbers, so that one fault does not change the randomness of others.
    const lost = random() < loss
    const twice = random() < duplication
    // Messages of the supervisor are not lost: on threads, shared memory carries the same facts. A put does not arrive twice:
    // that would be two writes.
    const { type } = envelope.message
    const isPut = type === 'put'
    const isNews = type === 'nodes-changed' || (type === 'ring-changed' && !this.options.losesRings)
    const times = isNews ? 1 : this.cut.has(link) || lost ? 0 : twice && !isPut ? 2 : 1
    for (let i = 0; i < times; i++)
      this.carry({ delivery, bytes, link, damage: isNews ? 0 : this.options.damage }, random)
  }

  private carry({ delivery, bytes, link, damage }: Frame, random: Random): void {
    const { delayMsMin, delayMsMax, tail, tailMsMax, reordering } = this.options
    const now = this.now()
    let arrival = now + delayMsMin + random() * (delayMsMax - delayMsMin)
    if (tail > 0 && random() < tail) arrival += tailMsMax * random() ** 4
    arrival = Math.max(arrival, this.clogged.get(link) ?? 0)
    if (!reordering) arrival = Math.max(arrival, this.lastArrival.get(link) ?? 0)
    this.lastArrival.set(link, arrival)
    const at = damage > 0 && random() < damage ? Math.floor(random() * bytes.length * 8) : undefined
    this.schedule(arrival - now, () => {
      for (const envelope of at === undefined ? decoded(bytes) : damagedAt(bytes, at))
        this.deliver({ ...delivery, envelope })
    })
  }

  private stream(link: number): Random {
    let random = this.streams.get(link)
    if (random === undefined) {
      random = seededRandom(this.seed, 1000 + link)
      this.streams.set(link, random)
    }
    return random
  }
}

/**
 * What arrives of an envelope with one flipped bit: an answer with a damaged object, which the reader must detect, otherwise
 * nothing. The decoder is run on the damaged bytes too, and must return a message or throw `Malformed`.
 */
function damagedAt(bytes: Buffer, bit: number): Envelope[] {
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
