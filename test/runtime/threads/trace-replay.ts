// Replays the trace of a thread on a simulated node (src/lab/sim/node.ts), turn by turn. The node receives
// the same envelopes, times, random numbers and disk responses, in the same order. It must act exactly as the
// thread did: the same envelope bytes, disk calls and clock reads, the same recovery verdict at the start of
// each incarnation, and the same digests of its state.

import { isDeepStrictEqual } from 'node:util'
import { gossipDefaults } from '../../../dist/actors/gossip/gossip.js'
import { Writer } from '../../../dist/base/bytes.js'
import { decodeHistory, encodeHistory, mergeHistories } from '../../../dist/core/membership/history.js'
import { supervisorThread } from '../../../dist/core/protocol/address.js'
import { decodeEnvelope, encodeEnvelope } from '../../../dist/core/protocol/codec.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import type { DeclaredIndexes } from '../../../dist/core/protocol/range.js'
import { type Ring, type RingJson, ringFromJson, ringToJson } from '../../../dist/core/ring/ring.js'
import { SimRepairs } from '../../../dist/lab/sim/damage/repairs.js'
import { type NodeDraws, SimNode, type SimNodeWorld } from '../../../dist/lab/sim/node.js'
import { createFront, FrontMemory, frontShape } from '../../../dist/runtime/front/memory.js'
import type { Posted } from '../../../dist/runtime/ports.js'
import { createDeciderTable, DeciderTable } from '../../../dist/runtime/shared/decider-table.js'
import { createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'
import { createHomes, Homes } from '../../../dist/runtime/shared/homes.js'
import { createServingTable, ServingTable } from '../../../dist/runtime/shared/serving-table.js'
import type { CleanupStep } from '../../../dist/runtime/shutdown/cleanup.js'
import { headerWord } from '../../../dist/storage/buffer/layout.js'
import type { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import type { MemoryStore } from '../../../dist/storage/memory-store.js'
import { decodeMeta, metaRow } from '../../../dist/storage/meta.js'
import type { Verdict } from '../../../dist/storage/recovery.js'
import { redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import { digestOf, textOf } from './trace-digest.mjs'
import { type Answer, type Call, HeldStore } from './trace-store.js'

/** The first line of a trace. */
export interface LifeLine {
  readonly t: 'life'
  readonly node: number
  readonly generation: number
  readonly ring: RingJson
  readonly copies: number
  readonly peersSaw: number
  readonly metaSequence: number
  readonly highWater: number
  /** The first log row that the previous incarnation left behind, or '' if there is none. */
  readonly logFrom: string
  /** Present if the previous incarnation ran in the same process and left its memory behind. */
  readonly predecessor?: { readonly wasComplete: boolean }
  readonly verdict: Verdict
  readonly incarnation: number
  readonly stampFloor: number
  readonly sequence: number
  readonly memoryBytes: number
  readonly antiEntropyEveryMs: number
  readonly reapAfterMs: number
  readonly history: string
  readonly everyMs: number
  readonly seeds: readonly number[]
}

type Line =
  | { readonly t: 'declare'; readonly declared: DeclaredIndexes; readonly wall: number }
  | { readonly t: 'cleanup'; readonly step: CleanupStep; readonly deadline: number }
  | { readonly t: 'new' | 'step' | 'flush' | 'drain' | 'end' }
  | { readonly t: 'receive'; readonly bytes: string }
  | ({ readonly t: 'answer' } & Answer)
  | ({ readonly t: 'call' } & Call)
  | { readonly t: 'now'; readonly value: number }
  | { readonly t: 'wall'; readonly value: number }
  | { readonly t: 'idle'; readonly value: boolean }
  | { readonly t: 'hints'; readonly value: boolean }
  | { readonly t: 'shifts'; readonly value: number }
  | { readonly t: 'recovering'; readonly value: boolean }
  | { readonly t: 'random'; readonly value: number }
  | { readonly t: 'peers'; readonly value: readonly number[] }
  | { readonly t: 'post'; readonly bytes: string; readonly posted: Posted }
  | { readonly t: 'high-water'; readonly incarnation: number; readonly sequence: number }
  | { readonly t: 'digest'; readonly parts: Record<string, string | number> }

type LineOf<T extends Line['t']> = Extract<Line, { t: T }>

/** Thrown at the point in the trace where the thread died. */
class TraceEnds extends Error {}

export interface Counts {
  lives: number
  turns: number
  envelopes: number
  posts: number
  calls: number
  digests: number
  /** The number of incarnations whose thread was terminated in the middle of a turn. */
  cut: number
  /** The number of completed reads and walks. */
  read: number
  /** The number of those that saw a later state of the disk than the one at the time of the call. */
  overtaken: number
}

export class Replay implements SimNodeWorld {
  readonly counts: Counts = {
    lives: 0,
    turns: 0,
    envelopes: 0,
    posts: 0,
    calls: 0,
    digests: 0,
    cut: 0,
    read: 0,
    overtaken: 0,
  }
  readonly node: SimNode
  readonly ring: Ring
  readonly replicasMax = () => this.life.copies
  readonly memoryBytes: number
  readonly warms = true
  readonly serving: ServingTable
  /** The load uses no cache, so the front stays empty. */
  readonly front: FrontMemory
  /** The load clears no bucket. */
  readonly generations = new Generations(createGenerations())
  /** No bucket of the load has a home. */
  readonly homes = new Homes(createHomes())
  /** The load has no conditional put. */
  readonly decidersOf = () => new DeciderTable(createDeciderTable(this.ring.partitions))
  readonly antiEntropyEveryMs: number
  readonly reapAfterMs: number
  readonly gossipEveryMs: number
  readonly isIdle = () => this.take('idle').value
  readonly stamps = { latestStamp: () => this.take('stamp').value, publishStamp() {} }
  /** Other gateways write this value too. */
  readonly logShifts = Object.defineProperty(
    { shiftOrigin: 0, isRecovering: () => this.take('recovering').value },
    'shiftOrigin',
    {
      get: () => this.take('shifts').value,
      set: () => {},
    },
  )
  readonly rarely = undefined
  /** The load never changes the n of a bucket. */
  readonly replicaCounts = undefined
  readonly repairs = new SimRepairs(this)
  readonly draws: NodeDraws
  readonly members: SimNodeWorld['members']
  private life: LifeLine
  private lines: readonly Line[] = []
  private at = 0
  private begun = false
  private store: HeldStore | undefined
  private tasks: (() => void)[] = []
  private noted: number | undefined
  private wasCut = false
  private readonly writer = new Writer()

  /** `memoryBytes` is the size of the object buffer that the cluster was configured with. */
  constructor(first: LifeLine, memoryBytes: number) {
    this.life = first
    this.ring = ringFromJson(first.ring)
    this.memoryBytes = memoryBytes
    this.front = new FrontMemory(createFront(frontShape(this.ring.partitions, memoryBytes)))
    this.serving = new ServingTable(createServingTable(this.ring.partitions), this.ring.partitions)
    // Other nodes write this part of the table.
    this.serving.hasHintsBeside = () => this.take('hints').value
    this.antiEntropyEveryMs = first.antiEntropyEveryMs
    this.reapAfterMs = first.reapAfterMs
    this.gossipEveryMs = first.everyMs
    this.draws = {
      incarnation: () => this.life.incarnation,
      random: () => () => this.take('random').value,
    }
    this.members = {
      gossip: (_thread, kept) => {
        const history = decodeHistory(bytesOf(this.life.history))
        // The thread merged the history on its disk with the one it was started with. The simulated disk must
        // add nothing to that.
        const merged = kept === undefined ? history : mergeHistories(history, kept)
        this.same('history', textOf(encodeHistory(merged)), this.life.history)
        const { everyMs, seeds } = this.life
        return { gossip: { ...gossipDefaults, everyMs, history, seeds, observers: [supervisorThread] } }
      },
    }
    this.node = new SimNode(this, first.node)
  }

  // -- incarnations -------------------------------------------------------------------------------------

  /**
   * Replays one incarnation. `memory` is the image that the previous incarnation left behind, which is needed
   * if it died in the middle of a turn.
   */
  play(lines: readonly unknown[], memory: Uint8Array | undefined): void {
    const [life, ...rest] = lines as [LifeLine, ...Line[]]
    this.life = life
    if (this.counts.lives++ > 0) this.end(memory)
    this.lines = rest
    this.at = 0
    this.begun = false
    this.wasCut = false
    this.node.begin(life.generation, () => {})
    this.pump()
    this.beginning()
    try {
      while (this.at < this.lines.length) this.entry()
    } catch (error) {
      if (!(error instanceof TraceEnds)) throw error
      this.wasCut = true
      this.counts.cut++
    }
  }

  /** Ends the previous incarnation the way it really ended: by a thread crash, a process crash or a wipe. */
  private end(memory: Uint8Array | undefined): void {
    const { node, life, inside } = this
    this.store?.apply(() => this.isAsFound())
    // The trace lacks the actions of a turn in which the thread died.
    if (this.wasCut) inside.highWater = life.highWater
    if (life.predecessor !== undefined) {
      node.die()
      if (this.wasCut && memory !== undefined) new Uint8Array(node.memory as SharedArrayBuffer).set(memory)
      // A thread publishes its completeness 20 times a second, and may die before it does.
      const words = new Int32Array(node.memory as SharedArrayBuffer)
      words[headerWord.isNodeComplete] = life.predecessor.wasComplete ? 1 : 0
    } else if (life.generation === 1) node.loseMemory('process')
    else node.wipe()
  }

  /**
   * Returns whether the disk is as the next incarnation found it. A batch or log deletion that was in flight
   * may or may not have been applied, and only the next trace tells which.
   */
  private isAsFound(): boolean {
    const { life, node } = this
    const row = node.disk.peek(metaRow)
    let logFrom = ''
    node.disk.walk(redoBounds.after, redoBounds.before, 1, (_error, rows) => {
      logFrom = rows[0]?.row ?? ''
    })
    this.pump()
    return (row === undefined ? 0 : decodeMeta(row).sequence) >= life.metaSequence && logFrom === life.logFrom
  }

  /** Exposes private fields of the simulated node. */
  private get inside(): { highWater: number | undefined } {
    return this.node as unknown as { highWater: number | undefined }
  }

  /** Checks that the incarnation starts in the same state as on the thread. */
  private beginning(): void {
    const { life, node } = this
    this.take('end')
    this.same('verdict', plain(node.verdict), plain(life.verdict))
    this.same('bytes of memory', node.memory?.byteLength, life.memoryBytes)
    this.same('sequence', node.storage?.sequence, life.sequence)
    this.same('batch on the disk', node.meta?.sequence ?? 0, life.metaSequence)
    // Skip the ring message, because a simulated node takes the ring from the world.
    const { message } = decode(this.take('receive').bytes)
    if (message.type !== 'ring-changed') throw this.fault(`the first message is ${message.type}`)
    this.same('ring', ringToJson(message.ring), ringToJson(this.ring))
    this.take('end')
  }

  private entry(): void {
    const line = this.lines[this.at++] as Line
    const { dispatcher: host } = this.node
    if (host === undefined) throw this.fault('the node has died in the world')
    if (line.t === 'digest') return this.compare(line.parts)
    const { arena } = (this.node.storage as { memory: ObjectBuffer }).memory
    arena.isThrifty = 'isThrifty' in line && line.isThrifty === true
    if (line.t === 'receive') {
      this.counts.envelopes++
      host.receive(decode(line.bytes))
    } else if (line.t === 'step') {
      this.counts.turns++
      host.step()
    } else if (line.t === 'answer') this.store?.answer(line)
    else if (line.t === 'declare') host.engine.indexes.declare(line.declared, line.wall)
    else if (line.t === 'flush') host.engine.journal.flushAll(() => {})
    else if (line.t === 'cleanup')
      host.cleanup.run(
        line.step,
        line.deadline,
        () => false,
        () => {},
      )
    else if (line.t === 'drain') host.engine.journal.drain(() => {})
    else throw this.fault(`the thread did more: ${JSON.stringify(line)}`)
    this.take('end')
    this.same('high water', this.inside.highWater, this.noted)
  }

  private compare(parts: Record<string, string | number>): void {
    this.counts.digests++
    const { dispatcher: host, storage } = this.node
    if (host === undefined || storage === undefined) throw this.fault('the node has died in the world')
    const here = digestOf({ host, memory: storage.memory as ObjectBuffer, trees: storage.trees })
    const names = [...new Set([...Object.keys(parts), ...Object.keys(here)])]
    const differ = names.filter((name) => here[name] !== parts[name])
    if (differ.length > 0)
      throw this.fault(
        `the state differs: ${differ.map((name) => `${name} ${here[name]} here, ${parts[name]} there`)}`,
      )
  }

  /** The simulated disk of the node. */
  get disk(): MemoryStore {
    return this.node.disk
  }

  // -- the trace ----------------------------------------------------------------------------------------

  private take<T extends Line['t']>(t: T): LineOf<T> {
    for (;;) {
      const line = this.lines[this.at]
      if (line === undefined) throw new TraceEnds('the trace ends here')
      this.at++
      if (line.t === t) return line as LineOf<T>
      if (line.t !== 'high-water')
        throw this.fault(`the world did '${t}', the thread ${JSON.stringify(line)}`)
      this.noted = line.sequence
    }
  }

  private same(what: string, here: unknown, there: unknown): void {
    if (isDeepStrictEqual(here, there)) return
    throw this.fault(`${what}: ${JSON.stringify(here)} in the world, ${JSON.stringify(there)} on the thread`)
  }

  private fault(reason: string): Error {
    const { node, counts, at } = this
    return new Error(
      `node ${node.node}, life ${counts.lives}, turn ${counts.turns}, line ${at + 1}: ${reason}`,
    )
  }

  // -- the world ----------------------------------------------------------------------------------------

  now(): number {
    return this.begun ? this.take('now').value : 0
  }

  wall(): number {
    return this.begun ? this.take('wall').value : this.life.stampFloor / 2048
  }

  scheduleFor(_node: number, _delay: number, run: () => void): void {
    this.tasks.push(run)
  }

  /** Only the watch over repairs uses this timer. Here, the trace decides when a node restarts. */
  schedule(): void {}

  pump(): void {
    for (let task = this.tasks.shift(); task !== undefined; task = this.tasks.shift()) task()
  }

  post(_from: SimNode, envelope: Envelope): Posted {
    this.counts.posts++
    const { bytes, posted } = this.take('post')
    this.writer.reset()
    encodeEnvelope(this.writer, envelope)
    if (textOf(this.writer.copy()) === bytes) return posted
    this.same('envelope', plain(envelope), plain(decode(bytes)))
    throw this.fault(`an envelope is encoded otherwise: ${JSON.stringify(envelope)}`)
  }

  wake(): void {}

  note(): void {}

  /** The replay has no other nodes. */
  readonly nodes = new Map<number, SimNode>()

  died(_node: SimNode, reason: string): void {
    throw this.fault(`the node died in the world: ${reason}`)
  }

  full(_node: SimNode, reason: string): void {
    throw this.fault(`the disk is full in the world: ${reason}`)
  }

  sequences(): readonly number[] {
    return this.take('peers').value
  }

  peersSaw(): number {
    return this.life.peersSaw
  }

  /** This is the node's last call before it creates its dispatcher. */
  wrapStore(): HeldStore {
    this.begun = true
    this.take('new')
    this.noted = this.inside.highWater
    const called = ({ kind, level, asked }: Omit<Call, 'number'>) => {
      this.counts.calls++
      const line = this.take('call')
      this.same(
        kind,
        plain({ kind, level, asked }),
        plain({ kind: line.kind, level: line.level, asked: line.asked }),
      )
      return line.number
    }
    this.store = new HeldStore(this.disk, called, () => this.pump(), this.counts)
    return this.store
  }
}

function bytesOf(text: string): Buffer {
  return Buffer.from(text, 'base64')
}

function decode(text: string): Envelope {
  const bytes = bytesOf(text)
  return decodeEnvelope(bytes, 0, bytes.length)
}

/** Normalizes a value through JSON, which drops undefined fields. */
function plain(value: unknown): unknown {
  return JSON.parse(JSON.stringify(value ?? null))
}
