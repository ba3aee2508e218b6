// Records the inputs and outputs of a node's dispatcher as JSON Lines, in order.
// test/runtime/threads/trace-build.ts injects it into a copy of the build, so the product contains no tracing
// code.
//
// The dispatcher is entered through `receive`, `step`, `drain` and the store's callbacks. The line for each
// entry is followed by the dispatcher's actions: clock reads, random numbers, posted envelopes with their
// results, and store calls. A digest of its state is recorded every `digestEveryTurns` turns.

import { existsSync, openSync, writeFileSync, writeSync } from 'node:fs'
import { join } from 'node:path'
import { Writer } from '../../../dist/base/bytes.js'
import { encodeHistory } from '../../../dist/core/membership/history.js'
import { encodeEnvelope } from '../../../dist/core/protocol/codec.js'
import { headerWord } from '../../../dist/storage/buffer/layout.js'
import { redoBounds } from '../../../dist/storage/redo-log/redo-record.js'
import { digestOf, digestOfRows, digestOfWrites, textOf } from './trace-digest.mjs'

const digestEveryTurns = 40

/** The incarnation of the node on this thread, once it has started. Undefined on application threads. */
let life
/** The trace of this thread's dispatcher. */
let trace

/** Returns the patches for scripts/copy-build.mjs. Traces are written to `dir`. */
export function plants(dir) {
  const recover = (recover) =>
    async function (facts) {
      keepMemory(this.task, dir)
      life = { peersSaw: facts.sequenceSeen, logFrom: await firstRow(this.store, redoBounds) }
      const recovered = await recover.call(this, facts)
      const { task, memory, meta, highWaterFound: highWater } = this
      life = { ...life, verdict: recovered.verdict, task, memory, meta, highWater }
      return recovered
    }
  const construct = (Host, all) => (life === undefined ? new Host(...all) : recorded(Host, all[0], dir))
  const host = (Host) => new Proxy(Host, { construct })
  // The object buffer reads the clock itself, to find expired objects.
  const buffer = (ObjectBuffer) =>
    new Proxy(ObjectBuffer, {
      construct(_, [memory, lifetimes]) {
        const wall = () => (trace === undefined ? lifetimes.wall() : trace.drawn('wall', lifetimes.wall)())
        return new ObjectBuffer(memory, { ...lifetimes, wall })
      },
    })
  return {
    'runtime/threads/node-data.js': { 'NodeData.recover': recover },
    'runtime/node-dispatcher.js': { NodeDispatcher: host },
    'storage/buffer/object-buffer.js': { ObjectBuffer: buffer },
  }
}

const scratch = new Writer()

function encode(envelope) {
  scratch.reset()
  encodeEnvelope(scratch, envelope)
  return Buffer.from(scratch.copy()).toString('base64')
}

function recorded(Host, ports, dir) {
  const { task, verdict, meta, highWater, peersSaw, logFrom, memory } = life
  trace = new Trace(dir, task.node)
  const { storage, gossip } = ports
  const { incarnation, stampFloor } = ports.incarnationInfo
  trace.note({
    t: 'life',
    node: task.node,
    generation: task.startCount,
    ring: task.ring,
    copies: task.replicaCount,
    peersSaw,
    metaSequence: meta?.sequence ?? 0,
    highWater: highWater?.sequence ?? 0,
    logFrom,
    predecessor: task.hasPredecessor ? { wasComplete: task.wasComplete } : undefined,
    verdict,
    incarnation,
    stampFloor,
    sequence: storage.sequence,
    memoryBytes: task.shared.memories[task.node].byteLength,
    antiEntropyEveryMs: ports.antiEntropyEveryMs,
    reapAfterMs: ports.reapAfterMs,
    transitMsMax: ports.transitMsMax,
    history: textOf(encodeHistory(gossip.history)),
    everyMs: gossip.everyMs,
    seeds: gossip.seeds,
  })
  const host = trace.enter({ t: 'new' }, () => new Host(trace.portsOf(ports)))
  trace.look = () => digestOf({ host, memory, trees: storage.trees })
  trace.arena = memory.arena
  trace.wrap(host)
  return host
}

/** Returns the first row key within these bounds, or '' if there is none. */
function firstRow(store, { after, before }) {
  return new Promise((resolve, reject) => {
    store.walk(after, before, 1, (error, rows) => (error ? reject(error) : resolve(rows[0]?.row ?? '')))
  })
}

/** Saves the memory that the previous incarnation left behind, before the new one adopts it. */
function keepMemory(task, dir) {
  if (!task.hasPredecessor) return
  const shared = task.shared.memories[task.node]
  task.wasComplete = new Int32Array(shared)[headerWord.isNodeComplete] === 1
  const memory = Buffer.from(shared)
  writeFileSync(join(dir, `${task.node}-${nextOf(dir, task.node)}.memory`), memory)
}

function nextOf(dir, node) {
  let life = 1
  while (existsSync(join(dir, `${node}-${life}.jsonl`))) life++
  return life
}

class Trace {
  look = () => ({})

  constructor(dir, node) {
    this.file = openSync(join(dir, `${node}-${nextOf(dir, node)}.jsonl`), 'w')
    this.lines = []
    this.inside = false
    this.calls = 0
    this.turns = 0
    this.received = 0
  }

  note(event) {
    this.lines.push(JSON.stringify(event))
  }

  flush() {
    if (this.lines.length === 0) return
    writeSync(this.file, `${this.lines.join('\n')}\n`)
    this.lines = []
  }

  /** Records an entry into the dispatcher. Nested calls are not recorded as entries. */
  enter(event, run) {
    if (this.inside) return run()
    this.inside = true
    // The node changes this setting outside the dispatcher, so it is an input.
    this.note({ ...event, isThrifty: this.arena?.isThrifty })
    // When a thread dies in a turn, the trace still has the beginning of that turn.
    if (event.t !== 'receive') this.flush()
    const result = run()
    this.note({ t: 'end' })
    this.inside = false
    return result
  }

  /**
   * Wraps a source of values. Reads from outside the dispatcher, such as for status reports, are not inputs.
   */
  drawn(t, draw) {
    return (...args) => {
      const value = draw(...args)
      if (this.inside) this.note({ t, value })
      return value
    }
  }

  portsOf(ports) {
    const isRecovering = this.drawn('recovering', (node) => ports.logShifts.isRecovering(node))
    return {
      ...ports,
      // The waiting times of requests and the CPU time cannot be replayed, so admission control sees neither.
      lateness: undefined,
      load: undefined,
      // Nor does a simulated node have a thread pool for its flushes to wait for.
      pacesFlushes: false,
      probePool: undefined,
      // It has no real disk whose free space it could measure either.
      cacheDisk: undefined,
      now: this.drawn('now', ports.now),
      wall: this.drawn('wall', ports.wall),
      random: this.drawn('random', ports.random),
      isIdle: this.drawn('idle', ports.isIdle),
      hasRecentRequests: undefined,
      peers: this.drawn('peers', ports.peers),
      latestStamp: this.drawn('stamp', ports.latestStamp),
      keepers: { hasHintsBeside: this.drawn('hints', (...args) => ports.keepers.hasHintsBeside(...args)) },
      logShifts: Object.defineProperty({ isRecovering }, 'shiftOrigin', {
        // JSON has no Infinity.
        get: this.drawn('shifts', () => Math.min(ports.logShifts.shiftOrigin, Number.MAX_VALUE)),
        set: (shiftOrigin) => Object.assign(ports.logShifts, { shiftOrigin }),
      }),
      post: (envelope) => {
        const bytes = encode(envelope)
        const posted = ports.post(envelope)
        this.note({ t: 'post', bytes, posted })
        return posted
      },
      storage: {
        ...ports.storage,
        store: this.storeOf(ports.storage.store),
        highWater: {
          note: (incarnation, sequence) => {
            this.note({ t: 'high-water', incarnation, sequence })
            ports.storage.highWater.note(incarnation, sequence)
          },
        },
      },
    }
  }

  storeOf(store) {
    const call = (what) => {
      const number = ++this.calls
      this.note({ t: 'call', number, ...what })
      // A batch may reach the disk although its thread dies in this turn, so the trace must have it.
      this.flush()
      return number
    }
    const answered = (number, rowsOf, done) => (error, result) => {
      const rows = error === undefined ? digestOfRows(rowsOf(result)) : undefined
      this.enter({ t: 'answer', number, error: error?.message, rows }, () => done(error, result))
      this.flush()
    }
    const none = () => []
    return {
      commit: (writes, level, done) => {
        const number = call({ kind: 'commit', level, asked: digestOfWrites(writes) })
        store.commit(writes, level, answered(number, none, done))
      },
      deleteRange: (from, to, done) => {
        const number = call({ kind: 'delete-range', asked: [from, to] })
        store.deleteRange(from, to, answered(number, none, done))
      },
      read: (rows, done) => {
        const number = call({ kind: 'read', asked: rows })
        store.read(
          rows,
          answered(number, (values) => values, done),
        )
      },
      walk: (after, before, limit, done) => {
        const number = call({ kind: 'walk', asked: [after, before, limit] })
        const flat = (rows) => rows.flatMap(({ row, value }) => [row, value])
        store.walk(after, before, limit, answered(number, flat, done))
      },
    }
  }

  wrap(host) {
    const { receive, step } = host
    const { journal, indexes } = host.engine
    const { drain, flushAll } = journal
    const { declare } = indexes
    indexes.declare = (declared, wall) =>
      this.enter({ t: 'declare', declared, wall }, () => declare.call(indexes, declared, wall))
    host.receive = (envelope) => {
      if (this.inside) return receive.call(host, envelope)
      this.enter({ t: 'receive', bytes: encode(envelope) }, () => receive.call(host, envelope))
      // The first message of every incarnation is the ring.
      if (this.received++ === 0) this.note({ t: 'digest', parts: this.look() })
    }
    host.step = () => {
      this.enter({ t: 'step' }, () => step.call(host))
      if (++this.turns % digestEveryTurns === 0) this.note({ t: 'digest', parts: this.look() })
      this.flush()
    }
    const { cleanup } = host
    const { run } = cleanup
    cleanup.run = (step, deadline, ...rest) =>
      this.enter({ t: 'cleanup', step, deadline }, () => run.call(cleanup, step, deadline, ...rest))
    // The repair of a wiped node ends with a flush.
    journal.flushAll = (done) => this.enter({ t: 'flush' }, () => flushAll.call(journal, done))
    journal.drain = (done) => {
      this.note({ t: 'digest', parts: this.look() })
      this.enter({ t: 'drain' }, () => drain.call(journal, done))
      this.flush()
    }
  }
}
