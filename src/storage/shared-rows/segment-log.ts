// A byte log in shared memory, which is appended at its head and trimmed at its tail. It consists of segments
// of equal size. Each segment starts with its number in the log, and is reused once the tail has passed it.
//
// Invariant: the bytes between the published tail and head never change, so the log is intact wherever its
// thread dies.

import { setBytes } from '../../base/bytes.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'

const segmentBytes = 256 * 1024
const numberBytes = 8
const tailWord = 0
const headWord = 1

/** The memory of a log. Another thread must reference it, so that it outlives the thread that writes it. */
export interface LogMemory {
  readonly ends: SharedArrayBuffer
  readonly segments: SharedArrayBuffer[]
}

export function createLogMemory(): LogMemory {
  return { ends: createSharedMemory('rows', 16), segments: [] }
}

export class SegmentLog {
  tail: number
  /** Includes the bytes that are not published yet. */
  head: number
  private readonly ends: BigInt64Array
  private readonly used = new Map<number, Buffer>()
  private readonly spare: Buffer[] = []

  /** `retain` must add a new segment to the `LogMemory` of the next writer. */
  constructor(
    { ends, segments }: LogMemory,
    private readonly retain: (segment: SharedArrayBuffer) => void,
  ) {
    this.ends = new BigInt64Array(ends, 0, 2)
    this.tail = Number(Atomics.load(this.ends, tailWord))
    this.head = Number(Atomics.load(this.ends, headWord))
    for (const memory of segments) {
      const segment = Buffer.from(memory, 0, memory.byteLength)
      const number = Number(Atomics.load(numberOf(segment), 0))
      // A segment beyond the head keeps its number, so that no two segments ever have the same one.
      if (number >= numberAt(this.tail)) this.used.set(number, segment)
      else this.spare.push(segment)
    }
  }

  append(bytes: Uint8Array): void {
    for (let done = 0; done < bytes.length;) {
      const offset = this.head % segmentBytes
      const length = Math.min(bytes.length - done, segmentBytes - offset)
      const segment = this.used.get(numberAt(this.head)) ?? this.extend()
      const part = length === bytes.length ? bytes : bytes.subarray(done, done + length)
      setBytes(segment, part, numberBytes + offset)
      done += length
      this.head += length
    }
  }

  private extend(): Buffer {
    let segment = this.spare.pop()
    if (segment === undefined) {
      const memory = createSharedMemory('rows', numberBytes + segmentBytes)
      this.retain(memory)
      segment = Buffer.from(memory, 0, memory.byteLength)
    }
    Atomics.store(numberOf(segment), 0, BigInt(numberAt(this.head)))
    this.used.set(numberAt(this.head), segment)
    return segment
  }

  /** Copies the bytes at `position` into `target`, and returns `target`. */
  read(position: number, target: Buffer): Buffer {
    for (let done = 0; done < target.length;) {
      const segment = this.used.get(numberAt(position + done)) as Buffer
      done += segment.copy(target, done, numberBytes + ((position + done) % segmentBytes))
    }
    return target
  }

  /** Commits all appended bytes at once, and then discards the bytes before `tail`. */
  publish(tail: number): void {
    Atomics.store(this.ends, headWord, BigInt(this.head))
    Atomics.store(this.ends, tailWord, BigInt(tail))
    for (let number = numberAt(this.tail); number < numberAt(tail); number++) {
      this.spare.push(this.used.get(number) as Buffer)
      this.used.delete(number)
    }
    this.tail = tail
  }
}

/** Numbers start at 1, because a new segment is filled with zeros. */
function numberAt(position: number): number {
  return 1 + Math.floor(position / segmentBytes)
}

function numberOf(segment: Buffer): BigInt64Array {
  return new BigInt64Array(segment.buffer, 0, 1)
}
