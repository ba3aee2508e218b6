// Recognizes the writes in a socket client's messages. The holder needs that only before a handover, so the
// messages are decoded a second time then, and the relay itself keeps no count.

import { Reader } from '../../base/bytes.js'
import { deserialize } from '../../base/system/serialization.js'
import { decodeEnvelope } from '../../core/protocol/codec.js'
import type { Message } from '../../core/protocol/envelope.js'
import { isRead } from '../../core/protocol/write.js'
import { frameHeader, padded, pieceFlag } from '../shared/mailbox.js'
import { readCall } from './call-codec.js'
import { sectionsOf } from './mailbox-relay.js'
import type { PortableEnvelope, RelayToHolder } from './messages.js'

/** Throws if the message is malformed. */
export function carriesWrite(message: RelayToHolder): boolean {
  switch (message.type) {
    case 'relay-frames':
      return sectionsOf(message.frames).some(hasWriteFrame)
    case 'relay-envelopes':
      return message.envelopes.some((bytes) => isWrite((deserialize(bytes) as PortableEnvelope).message))
    case 'relay-calls':
      return hasWriteCall(message.bytes)
    default:
      return false
  }
}

/** A client's own gateway sends some puts directly to the replicas. */
export function isWrite(message: Message): boolean {
  if (message.type === 'put') return !isRead(message)
  return message.type === 'replicate' || message.type === 'replicate-run'
}

function hasWriteFrame(frames: Buffer): boolean {
  for (let at = 0; at < frames.length;) {
    const length = frames.readInt32LE(at)
    // Only a message with a large value is sent in pieces.
    if ((length & pieceFlag) !== 0) return true
    const start = at + frameHeader
    if (isWrite(decodeEnvelope(frames, start, start + length).message)) return true
    at = start + padded(length)
  }
  return false
}

function hasWriteCall(batch: Uint8Array): boolean {
  for (const reader = new Reader(batch); reader.rest > 0;) if (readCall(reader).type !== 'read') return true
  return false
}
