// Sends a turn's messages, and combines the consecutive copies for each node into a replication batch
// (core/protocol/replication-batch.ts). If several nodes get the same copies, these are encoded once.
//
// Invariant: each node receives the messages in the order in which they were sent. Only `replicated`, whose
// order does not matter, may overtake a copy.

import { freshBytes, Writer } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import { type Envelope, PlainEnvelope } from '../../core/protocol/envelope.js'
import { levelNumber } from '../../core/protocol/replicated-codec.js'
import { writeCopy } from '../../core/protocol/replication-batch.js'
import type { Replicate } from '../../core/protocol/write.js'

/** A larger object gains little from a replication batch, which copies it once more. */
const objectBytesMax = 2048
const keyBytesMax = 1024
export const batchCopiesMax = limits.turnMessagesMax

type Copies = readonly Envelope<Replicate>[]

export class BatchSender {
  /** Indexed by node. */
  private readonly open: (Envelope<Replicate>[] | undefined)[] = []
  private readonly writer = new Writer()
  private last: { readonly copies: Copies; readonly bytes: Uint8Array } | undefined

  constructor(
    private readonly release: (envelope: Envelope) => void,
    private readonly wantsBatchOfOne: () => boolean,
  ) {}

  sendAll(envelopes: readonly Envelope[]): void {
    const { open } = this
    for (const envelope of envelopes) {
      const { node } = envelope.to
      if (fitsBatch(envelope)) this.add(node, envelope as Envelope<Replicate>)
      else {
        if (node < open.length && envelope.message.type !== 'replicated') this.send(node)
        this.release(envelope)
      }
    }
    for (let node = 0; node < open.length; node++) this.send(node)
    this.last = undefined
  }

  private add(node: NodeId, copy: Envelope<Replicate>): void {
    const batch = this.open[node]
    if (batch !== undefined) {
      const { from, deadline } = batch[0] as Envelope
      const isAlike =
        from.kind === copy.from.kind && from.node === copy.from.node && deadline === copy.deadline
      if (isAlike && batch.length < batchCopiesMax) return void batch.push(copy)
      this.send(node)
    }
    this.open[node] = [copy]
  }

  private send(node: NodeId): void {
    const batch = this.open[node]
    if (batch === undefined) return
    this.open[node] = undefined
    const first = batch[0] as Envelope
    if (batch.length === 1 && !this.wantsBatchOfOne()) return this.release(first)
    const levels = freshBytes(batch.length)
    for (let at = 0; at < batch.length; at++)
      levels[at] = levelNumber[(batch[at] as Envelope<Replicate>).message.level]
    const from = first.from.kind === 'gateway' ? first.from : singleAddress('host', first.from.node)
    const message = { type: 'replicate-run', levels, copies: this.encode(batch) } as const
    this.release(new PlainEnvelope(singleAddress('host', node), from, 0, first.deadline, message))
  }

  private encode(copies: Copies): Uint8Array {
    const { writer, last } = this
    if (last !== undefined && areSame(copies, last.copies)) return last.bytes
    writer.reset()
    for (const { to, request, message } of copies) writeCopy(writer, to.partition, request, message)
    this.last = { copies, bytes: writer.copy() }
    return this.last.bytes
  }
}

function fitsBatch({ message, from, to, request }: Envelope): boolean {
  if (message.type !== 'replicate' || request === 0 || to.node === from.node) return false
  // A batch has no field for `asOf`.
  if (message.asOf !== undefined) return false
  if (message.object.length > objectBytesMax || message.key.length > keyBytesMax) return false
  return from.kind === 'gateway' || (from.kind === 'vnode' && from.partition === to.partition)
}

function areSame(these: Copies, those: Copies): boolean {
  if (these.length !== those.length) return false
  return these.every(({ request, message }, at) => {
    const other = those[at] as Envelope<Replicate>
    return (
      request === other.request &&
      message.object === other.message.object &&
      message.key === other.message.key
    )
  })
}
