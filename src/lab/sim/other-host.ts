// What another host has written, for the workload `merging`: it knew what this client has read here. Its version comes as a whole object, and the
// cluster merges it with its own (`change: 'merge'` of a put).

import type { Millis } from '../../base/units.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { withMode } from '../../core/versions/mode.js'
import type { Context, Timestamp } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import { nextWriteTimestamp, write } from '../../core/versions/write.js'
import { internalKey } from './client.js'
import { Oracle, type SimWritten } from './oracle.js'

export class OtherHost {
  private readonly ring: Ring
  /** Each write has an actor of its own, as if each came from another life of a node. */
  private writes = 0
  private lastStamp: Timestamp = 0

  constructor(ring: Ring) {
    this.ring = ring
  }

  /** The encoded object. */
  write(written: SimWritten, text: string, context: Context | undefined, wall: Millis): Uint8Array {
    const { key, isDelete, expires } = written
    const conflicts = Oracle.isLatest(key) ? 'last-write-wins' : 'siblings'
    this.lastStamp = nextWriteTimestamp(undefined, context, this.lastStamp, wall)
    const sibling = {
      dot: { actor: firstActor + ++this.writes, counter: 1 },
      stamp: this.lastStamp,
      expires,
      deleted: isDelete,
      encoding: withMode(1, conflicts, false, this.ring.copies),
      value: Buffer.from(text),
    }
    const object = write(undefined, context, sibling, conflicts, timestampSeconds(this.lastStamp))
    return encodeObject(object, hashOf(this.ring, internalKey(key)))
  }
}

/** Nodes draw theirs from all 53 bits. */
const firstActor = 2 ** 40
