// Tests a mailbox whose writer and reader are in different processes. However long the bytes are delayed, the
// reader receives all messages in order, and the writer waits for room just as it would with shared memory.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { beginAt } from '../../../dist/runtime/relay/mailbox-ends.js'
import { MailboxRelay } from '../../../dist/runtime/relay/mailbox-relay.js'
import { createMailbox } from '../../../dist/runtime/shared/mailbox.js'
import { MailboxReader } from '../../../dist/runtime/shared/mailbox-reader.js'
import { MailboxWriter } from '../../../dist/runtime/shared/mailbox-writer.js'
import { runs } from '../../support/runs.js'

const node = 3
const [writerLife, readerLife] = [1, 1]
const size = 1024

interface Side {
  readonly relay: MailboxRelay
  readonly writer: MailboxWriter
  readonly reader: MailboxReader
  /** Relay messages in flight to this side. */
  readonly arriving: Buffer[]
}

/** Models two processes, each with private copies of both mailboxes, positioned at `start`. */
function startSides(start: number): readonly [Side, Side] {
  const memories = Array.from({ length: 4 }, () => {
    const memory = createMailbox(size)
    beginAt(memory, { tail: start | 0, head: start | 0 })
    return memory
  })
  const [there, back, thereCopy, backCopy] = memories as [
    SharedArrayBuffer,
    SharedArrayBuffer,
    SharedArrayBuffer,
    SharedArrayBuffer,
  ]
  const side = (sent: SharedArrayBuffer, received: SharedArrayBuffer): Side => {
    const relay = new MailboxRelay()
    relay.connect(node, sent, received)
    return {
      relay,
      writer: new MailboxWriter(sent, 1e6),
      reader: new MailboxReader(received, 1e6),
      arriving: [],
    }
  }
  return [side(there, backCopy), side(back, thereCopy)]
}

type Step =
  | { readonly type: 'write'; readonly side: 0 | 1; readonly length: number }
  | { readonly type: 'pass' | 'arrive' | 'read'; readonly side: 0 | 1 }

const side = fc.constantFrom(0 as const, 1 as const)
const steps = fc.array(
  fc.oneof(
    fc.record({
      type: fc.constant('write' as const),
      side,
      length: fc.oneof(fc.nat(60), fc.nat(300), fc.nat(3000)),
    }),
    fc.record({ type: fc.constantFrom('pass' as const, 'arrive' as const, 'read' as const), side }),
  ),
  { maxLength: 200, size: 'max' },
)
const starts = fc
  .tuple(fc.constantFrom(1024, 2 ** 31, 2 ** 32), fc.nat(120))
  .map(([end, words]) => end - words * 8)

class Story {
  readonly sides: readonly [Side, Side]
  readonly written: [string[], string[]] = [[], []]
  readonly read: [string[], string[]] = [[], []]
  private count = 0

  constructor(start: number) {
    this.sides = startSides(start)
  }

  run(step: Step): void {
    const own = this.sides[step.side]
    const other = this.sides[step.side === 0 ? 1 : 0]
    if (step.type === 'write') {
      const text = `${++this.count}:`.padEnd(step.length, String(this.count % 10))
      const bytes = Buffer.from(text)
      own.writer.pushAlways(writerLife, readerLife, bytes, 0, bytes.length)
      this.written[step.side].push(text)
      own.writer.publish()
    } else if (step.type === 'pass') {
      own.writer.flush()
      own.writer.publish()
      const message = own.relay.take()
      if (message !== undefined) other.arriving.push(message)
    } else if (step.type === 'arrive') {
      const message = own.arriving.shift()
      if (message !== undefined) own.relay.receive(message, (from) => expect(from).toBe(node))
    } else if (!own.reader.isEmpty()) {
      own.reader.drain(5, 500, readerLife, writerLife, (bytes, start, end) =>
        this.read[step.side].push(bytes.toString('latin1', start, end)),
      )
    }
  }

  /** Delivers all outstanding messages. */
  finish(): void {
    const isOver = () =>
      [0, 1].every((at) => this.written[at as 0]?.length === this.read[(1 - at) as 0]?.length)
    for (let round = 0; !isOver(); round++) {
      expect(round, 'rounds until all messages have arrived').toBeLessThan(2000)
      for (const type of ['pass', 'arrive', 'read'] as const) {
        this.run({ type, side: 0 })
        this.run({ type, side: 1 })
      }
    }
  }
}

test('the reader receives every message in order, for any interleaving', () => {
  fc.assert(
    fc.property(starts, steps, (start, story) => {
      const sides = new Story(start)
      for (const step of story) sides.run(step)
      sides.finish()
      expect(sides.read).toEqual([sides.written[1], sides.written[0]])
    }),
    { numRuns: runs(2000) },
  )
})
