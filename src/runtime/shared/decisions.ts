// A ring buffer of the recent decisions of all threads, each with its reason: which node is a partition's
// decider, which nodes are healthy, how the ring changes, which hints are waiting, which replicas were
// refused, and which node is catching up. It is in shared memory, so every thread reads and writes it without
// a message, and the lines outlive their thread.
//
//     header, whose first word is the last line's number | per line: number, thread, time, times, length,
//     text
//
// Invariant: a thread first claims a number, and is then the only writer of that line. Readers skip a line
// that does not carry its number, because it is being written.

import { latin1Slice, latin1Write } from '../../base/bytes.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import { threadName } from '../../core/protocol/address.js'

const linesMax = 1_000
const lineBytes = 256
const headBytes = 32
const textBytesMax = lineBytes - headBytes
/** A decision that a thread repeats within this time is counted in the same line. */
const repeatMsMax: Millis = 1_000
const repeatedMax = 100

/** Offsets within a line, in 4-byte words. */
const numberAt = 0
const threadAt = 1
const timeAt = 2
const timesAt = 4
const lengthAt = 5

export interface Decision {
  /** The sequence number of this decision among those of all threads. */
  readonly number: number
  /** The time of the decision, in milliseconds since the Unix epoch. */
  readonly at: Millis
  /** The thread that made the decision: `node 2`, `the opener` (the owning thread) or `client 130`. */
  readonly by: string
  readonly text: string
  /** How many times the decision was made within a second, including the first. */
  readonly times: number
}

export function createDecisions(): SharedArrayBuffer {
  return createSharedMemory('decisions', (linesMax + 1) * lineBytes)
}

export class Decisions {
  private readonly words: Int32Array
  private readonly times: Float64Array
  private readonly bytes: Buffer
  /** This thread's most recent line for each text. */
  private readonly repeated = new Map<string, { readonly number: number; readonly at: Millis }>()

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, memory.byteLength >>> 2)
    this.times = new Float64Array(memory, 0, memory.byteLength >>> 3)
    this.bytes = Buffer.from(memory, 0, memory.byteLength)
  }

  /** `detail` may differ between decisions that count as the same. */
  note(thread: NodeId, at: Millis, text: string, detail = ''): void {
    const { words, repeated } = this
    const last = repeated.get(text)
    if (last !== undefined && at - last.at < repeatMsMax && words[wordOf(last.number)] === last.number) {
      Atomics.add(words, wordOf(last.number) + timesAt, 1)
      return
    }
    const number = Atomics.add(words, 0, 1) + 1
    const word = wordOf(number)
    Atomics.store(words, word + numberAt, 0)
    words[word + threadAt] = thread
    this.times[(word + timeAt) / 2] = at
    words[word + timesAt] = 1
    // Error reasons may contain line breaks and file names, so keep only printable ASCII.
    const line = (text + detail).slice(0, textBytesMax).replace(/[^ -~]/g, ' ')
    words[word + lengthAt] = line.length
    latin1Write(this.bytes, line, word * 4 + headBytes)
    Atomics.store(words, word + numberAt, number)
    if (repeated.size >= repeatedMax) repeated.clear()
    repeated.set(text, { number, at })
  }

  /** The number of the last line. */
  get last(): number {
    return Atomics.load(this.words, 0)
  }

  /** Returns the remaining lines after this number, oldest first. */
  after(number = 0): Decision[] {
    const found: Decision[] = []
    const { last } = this
    for (let next = Math.max(0, number, last - linesMax) + 1; next <= last; next++) {
      const word = wordOf(next)
      if (Atomics.load(this.words, word + numberAt) !== next) continue
      const start = word * 4 + headBytes
      const decision = {
        number: next,
        at: this.times[(word + timeAt) / 2] as Millis,
        by: threadName(this.words[word + threadAt] as NodeId),
        text: latin1Slice(this.bytes, start, start + (this.words[word + lengthAt] as number)),
        times: this.words[word + timesAt] as number,
      }
      if (Atomics.load(this.words, word + numberAt) === next) found.push(decision)
    }
    return found
  }
}

function wordOf(number: number): number {
  return (((number - 1) % linesMax) + 1) * (lineBytes / 4)
}

/** Formats a decision, for example `node 2: keeps hints for node 3, which is slow`. */
export function describeDecision({ by, text, times }: Decision): string {
  return `${by}: ${text}${times === 1 ? '' : ` (${times} times within a second)`}`
}

/** The number of decisions that are attached to an error that should never happen. */
const shownMax = 50

/** Appends the most recent decisions to an error's text, for the log. */
export function withDecisions(text: string, decisions: Decisions): string {
  const lines = decisions.after(decisions.last - shownMax).map(describeDecision)
  return lines.length === 0 ? text : `${text}\nthe last decisions before it:\n  ${lines.join('\n  ')}`
}
