// The messages for explaining a request. A client asks its own thread and all nodes to record the messages
// for one key, makes the request, and collects the recordings (client/requests/explain.ts).
//
//     client --explain--> dispatcher of every node --explained--> client      once to start, once to stop

import type { ErrorCode } from '../../base/errors.js'
import type { Key, Millis, NodeId } from '../../base/units.js'

/** Client to a node's dispatcher. The response is `explained`. */
export interface Explain {
  readonly type: 'explain'
  /** The ID of the recording, chosen by the client. */
  readonly recording: number
  readonly key: Key
  readonly hash: number
  /** When the node stops recording. With 0, it stops immediately and returns the recording. */
  readonly until: Millis
}

/** Dispatcher to client. */
export interface Explained {
  readonly type: 'explained'
  /** Empty in the response that starts the recording. */
  readonly steps: readonly Step[]
}

export interface ExplainFailed {
  readonly type: 'explain-failed'
  readonly code: ErrorCode
}

/** A message that a thread has sent or received. */
export interface Step {
  readonly at: Millis
  /** The thread that recorded the message. */
  readonly by: NodeId
  readonly from: NodeId
  readonly to: NodeId
  /** A correlation ID, which a message shares with its response. */
  readonly exchange: string
  readonly isAnswer: boolean
  /** The message, formatted as in a transcript. */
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
