// One request explained. A client has its own thread and all nodes note the messages for one key, makes the request, and collects what they have
// noted (client/explain.ts).
//
//   client --explain--> host of every node --explained--> client       once to begin, and once to end

import type { ErrorCode } from '../../base/errors.js'
import type { Key, Millis, NodeId } from '../../base/units.js'

/** Client to the host of a node. Answered by `explained`. */
export interface Explain {
  readonly type: 'explain'
  /** Chosen by the client. */
  readonly recording: number
  readonly key: Key
  readonly hash: number
  /** The node notes nothing any more from then on; 0: it ends the recording now, and tells it. */
  readonly until: Millis
}

/** Host to client. */
export interface Explained {
  readonly type: 'explained'
  /** Empty when the recording begins. */
  readonly steps: readonly Step[]
}

export interface ExplainFailed {
  readonly type: 'explain-failed'
  readonly code: ErrorCode
}

/** A message that a thread has sent or received. */
export interface Step {
  readonly at: Millis
  /** The thread that has noted it. */
  readonly by: NodeId
  readonly from: NodeId
  readonly to: NodeId
  /** Equal for a message and its answer. */
  readonly exchange: string
  readonly isAnswer: boolean
  /** As in a transcript. */
  readonly text: string
  /** Versions that the message carries. */
  readonly versions: readonly Version[]
}

/** One version of a key, as shown in an explanation. */
export interface Version {
  /** When the version was written, in milliseconds since 1970, by the writer's clock. */
  readonly writtenAt: Millis
  /** The unique identifier of the write, as `ACTOR:COUNTER`. */
  readonly id: string
  readonly isDeleted: boolean
  /** When the value expires, in milliseconds since 1970, or 0 for never. */
  readonly expiresAt: Millis
  readonly bytes: number
}
