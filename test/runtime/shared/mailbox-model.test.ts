// A model-based test. For any sequence of steps by the producer and the consumer, including crashes, the
// mailbox must behave like its reference model.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { createMailbox } from '../../../dist/runtime/shared/mailbox.js'
import { MailboxReader } from '../../../dist/runtime/shared/mailbox-reader.js'
import { MailboxWriter } from '../../../dist/runtime/shared/mailbox-writer.js'
import { runs } from '../../support/runs.js'
import { MailboxModel, type Message } from './mailbox-model.js'

type Step =
  | { readonly type: 'push'; readonly length: number; readonly always: boolean }
  | { readonly type: 'publish' | 'flush' | 'look' | 'drop-queued' | 'producer-dies' | 'consumer-dies' }
  | { readonly type: 'drain'; readonly count: number; readonly bytes: number; readonly fenced: boolean }

const push = fc.record({
  type: fc.constant('push' as const),
  length: fc.oneof(fc.nat(60), fc.nat(300), fc.nat(1500)),
  always: fc.boolean(),
})
const drain = fc.record({
  type: fc.constant('drain' as const),
  count: fc.integer({ min: 1, max: 6 }),
  bytes: fc.constantFrom(1, 100, 1e6),
  fenced: fc.nat(9).map((x) => x === 0),
})
const often = fc.constantFrom('publish' as const, 'look' as const).map((type) => ({ type }))
const seldom = fc
  .constantFrom('flush' as const, 'drop-queued' as const, 'producer-dies' as const, 'consumer-dies' as const)
  .map((type) => ({ type }))
const stories = fc.array(
  fc.oneof(
    { weight: 8, arbitrary: push },
    { weight: 6, arbitrary: drain },
    { weight: 6, arbitrary: often },
    { weight: 1, arbitrary: seldom },
  ),
  { maxLength: 120, size: 'max' },
)

/** Start positions near 0, near the sign change, and near the 32-bit wraparound. */
const starts = fc
  .tuple(fc.constantFrom(512, 2 ** 31, 2 ** 32), fc.nat(64))
  .map(([end, words]) => end - words * 8)

const outboxBytesMax = 1500
const messageBytesMax = 1000

/** The mailbox and its model side by side. */
class Comparison {
  private readonly memory: SharedArrayBuffer
  private readonly model: MailboxModel
  private writer: MailboxWriter
  private reader: MailboxReader
  // The incarnation numbers start near the 16-bit wraparound.
  private producer = 65_530
  private consumer = 65_533
  private number = 0
  private readonly kept: { readonly received: Buffer; readonly expected: Buffer }[] = []

  constructor(size: number, start: number) {
    this.memory = createMailbox(size)
    const words = new Int32Array(this.memory)
    words[0] = start | 0
    words[32] = start | 0
    this.model = new MailboxModel(size, start, outboxBytesMax, messageBytesMax)
    this.writer = new MailboxWriter(this.memory, outboxBytesMax)
    this.reader = new MailboxReader(this.memory, messageBytesMax)
  }

  run(step: Step): void {
    const { model, writer, reader } = this
    switch (step.type) {
      case 'push':
        this.push(step.length, step.always)
        break
      case 'drain':
        this.drain(step.count, step.bytes, step.fenced)
        break
      case 'publish':
        expect(writer.publish()).toBe(model.publish())
        break
      case 'flush':
        expect(writer.flush()).toBe(model.flush())
        break
      case 'look':
        expect(reader.isEmpty()).toBe(model.isEmpty())
        break
      case 'drop-queued':
        writer.dropQueued()
        model.dropQueued()
        break
      case 'producer-dies':
        this.producer++
        model.producerDies()
        this.writer = new MailboxWriter(this.memory, outboxBytesMax)
        break
      case 'consumer-dies':
        this.consumer++
        model.consumerDies()
        this.reader = new MailboxReader(this.memory, messageBytesMax)
        break
    }
    expect(this.writer.queuedFrames).toBe(model.queuedFrames)
    expect(this.writer.queuedBytes).toBe(model.queuedBytes)
  }

  private push(length: number, always: boolean): void {
    const { model, writer, producer: from, consumer: to } = this
    const seed = this.number++
    const payload = Buffer.from(Array.from({ length }, (_, i) => (seed * 31 + i * 7 + (i >>> 8)) & 0xff))
    const result = always
      ? writer.pushAlways(from, to, payload, 0, length)
      : writer.push(from, to, payload, 0, length)
    expect(result).toBe(model.push({ from, to, payload }, always))
  }

  private drain(count: number, bytes: number, fenced: boolean): void {
    const from = fenced ? -1 : this.producer
    const expected = this.model.drain(count, bytes, this.consumer, from)
    const received: Buffer[] = []
    this.reader.drain(count, bytes, this.consumer, from, (b, s, e) => received.push(b.subarray(s, e)))
    expect(received).toHaveLength(expected.length)
    received.forEach((message, i) => {
      this.kept.push({ received: message, expected: (expected[i] as Message).payload })
    })
  }

  /** Delivers all remaining messages, and compares mailbox and model. */
  end(): void {
    const { model, writer, reader } = this
    for (let isClear = false; !isClear;) {
      isClear = writer.flush()
      expect(isClear).toBe(model.flush())
      this.run({ type: 'publish' })
      this.run({ type: 'look' })
      this.drain(1e6, 1e6, false)
    }
    expect(reader.isEmpty()).toBe(true)
    const { dropped, oversized, cutOff } = model
    expect([reader.dropped, reader.oversized, reader.cutOff]).toEqual([dropped, oversized, cutOff])
    // Compare only at the end, to detect views that were overwritten later.
    for (const { received, expected } of this.kept) expect(Buffer.compare(received, expected)).toBe(0)
  }
}

test('the mailbox matches its model from every offset, even if either end dies at any moment', () => {
  fc.assert(
    fc.property(fc.constantFrom(256, 512, 2048), starts, stories, (size, start, story) => {
      const comparison = new Comparison(size, start)
      for (const step of story) comparison.run(step)
      comparison.end()
    }),
    { numRuns: runs(500) },
  )
})
