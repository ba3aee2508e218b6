// Mirrors the mailboxes between one client and all nodes, between the client's process and the holder
// process. Each process has one `MailboxRelay`, and they send each other the result of `take`:
//
//     u32 node | headFlag, i32 position, u32 length, frames     frames to or from the node
//     u32 node | headFlag, i32 head, u32 0                      how far the other end's frames were read
//
// Invariant: the bytes in flight are bounded by the mailbox sizes, because space is reused only after a head
// has come back.

import { assert } from '../../base/assert.js'
import type { NodeId } from '../../base/units.js'
import { ReceivedMailbox, type Section, SentMailbox } from './mailbox-ends.js'

const headFlag = 0x8000_0000
const headerBytes = 12

interface Ends {
  readonly node: NodeId
  readonly sent: SentMailbox
  readonly received: ReceivedMailbox
}

export class MailboxRelay {
  private readonly all: Ends[] = []
  private readonly byNode: (Ends | undefined)[] = []

  /** `sent` is the mailbox that this process writes, and `received` is the one that it reads. */
  connect(node: NodeId, sent: SharedArrayBuffer, received: SharedArrayBuffer): void {
    if (this.byNode[node] !== undefined) return
    const ends = { node, sent: new SentMailbox(sent), received: new ReceivedMailbox(received) }
    this.byNode[node] = ends
    this.all.push(ends)
  }

  get hasFrames(): boolean {
    return this.all.some(({ sent }) => sent.hasFrames)
  }

  /** True if the other process may soon be waiting for space that this one has not reported as free. */
  get isOverdue(): boolean {
    return this.all.some(({ received }) => received.isOverdue)
  }

  /**
   * Returns the data that the other process does not have yet. Heads are included along with frames, or when
   * they are overdue.
   */
  take(): Buffer | undefined {
    const sections: { readonly ends: Ends; readonly section: Section }[] = []
    let bytes = 0
    for (const ends of this.all) {
      const section = ends.sent.take()
      if (section === undefined) continue
      sections.push({ ends, section })
      bytes += headerBytes + section.length
    }
    const heads: (readonly [NodeId, number])[] = []
    for (const { node, received } of this.all) {
      if (sections.length === 0 && !received.isOverdue) continue
      const head = received.takeHead()
      if (head !== undefined) heads.push([node, head])
    }
    if (sections.length === 0 && heads.length === 0) return undefined
    const message = Buffer.allocUnsafeSlow(bytes + heads.length * headerBytes)
    let at = 0
    for (const [node, head] of heads) at = writeHeader(message, at, (node | headFlag) >>> 0, head, 0)
    for (const { ends, section } of sections) {
      at = writeHeader(message, at, ends.node, section.start, section.length)
      ends.sent.copyOut(section, message, at)
      at += section.length
    }
    return message
  }

  /** Applies a message from the other process, and calls back for each node whose mailbox has new frames. */
  receive(message: Uint8Array, hasFrames: (node: NodeId) => void): void {
    const bytes = Buffer.from(message.buffer, message.byteOffset, message.byteLength)
    for (let at = 0; at < bytes.length;) {
      const word = bytes.readUInt32LE(at)
      const position = bytes.readInt32LE(at + 4)
      const length = bytes.readUInt32LE(at + 8)
      at += headerBytes
      const node = (word & ~headFlag) >>> 0
      const ends = this.byNode[node]
      assert(
        ends !== undefined && at + length <= bytes.length,
        'frames are for mailboxes that both ends have',
      )
      if (word >= headFlag) ends.sent.release(position)
      else {
        ends.received.write({ start: position, length }, bytes, at)
        hasFrames(node)
      }
      at += length
    }
  }
}

/** Returns the runs of frames in a result of `take`. */
export function sectionsOf(message: Uint8Array): Buffer[] {
  const bytes = Buffer.from(message.buffer, message.byteOffset, message.byteLength)
  const sections: Buffer[] = []
  for (let at = 0; at < bytes.length;) {
    const start = at + headerBytes
    at = start + bytes.readUInt32LE(at + 8)
    if (at > start) sections.push(bytes.subarray(start, at))
  }
  return sections
}

function writeHeader(message: Buffer, at: number, word: number, position: number, length: number): number {
  message.writeUInt32LE(word, at)
  message.writeInt32LE(position, at + 4)
  message.writeUInt32LE(length, at + 8)
  return at + headerBytes
}
