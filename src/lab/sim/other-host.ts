// Simulates the writes of another host, for the `merging` workload. That host knows the versions that this
// client has read. Its version arrives as a complete object, which the cluster merges with its own (a put
// with `change: 'merge'`).

import type { Millis } from '../../base/units.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { withMode } from '../../core/versions/mode.js'
import type { Context, Timestamp } from '../../core/versions/object.js'
import { encodeObject } from '../../core/versions/object-codec.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import { nextWriteTimestamp, write } from '../../core/versions/write.js'
import { internalKey } from './client.js'
import { conflictsOf, type SimWritten } from './oracle.js'

export class OtherHost {
  /** Each write gets its own actor, as if each came from a different incarnation of a node. */
  private writes = 0
  private lastStamp: Timestamp = 0

  constructor(private readonly ring: Ring) {}

  /** Returns the encoded object that the other host would write. */
  write(written: SimWritten, text: string, context: Context | undefined, wall: Millis): Uint8Array {
    const { key, isDelete, expires } = written
    const conflicts = conflictsOf(key)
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

/** The first actor id of the other host. Nodes draw their ids from all 53 bits. */
const firstActor = 2 ** 40
