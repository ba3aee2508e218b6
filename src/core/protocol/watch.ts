// What nodes tell clients without being asked each time: changes of buckets that a client watches, and messages of channels.
//
//   client --follow--> host of every node --following--> client
//          <--changes--                                           what this replica has stored, and what has expired there
//   client --publish--> host of one node --channel-message--> every client with subscribers
//          <--published | channel-failed--
//   client --count-subscribers--> host of one node --subscribers-counted | channel-failed--> client
//
// All replicas of a key tell its changes, and the client makes one event of them (client/watch/follower.ts). So the death of one
// node loses no event, and an event comes when reads see the write. The carrier of a home takes what each replica tells as it is ('copies').

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'

export type SubscriptionKind = 'channel' | 'pattern'

/** How many subscribers a client has for a channel or pattern; 0: none any more. Names are binary strings. */
export type SubscriberCount = readonly [kind: SubscriptionKind, name: string, count: number]

/** copies: the client needs to know which keys the node stores, and their stamps; of an expiry, nothing. It can wait some milliseconds. */
type WatchedAs = 'events' | 'copies'

/** Client to the host of each node: tell me this from now on. The client repeats it until it is answered by `following`. */
export interface Follow {
  readonly type: 'follow'
  /** Counts these messages of the client. The answer carries it back. */
  readonly number: number
  /** The node forgets the subscribers that it knew before. Otherwise it keeps those that `subscribers` does not name. */
  readonly isWhole: boolean
  /** All buckets that the client watches, each with a prefix of the keys. */
  readonly watched: readonly (readonly [bucket: string, prefix: string, how: WatchedAs])[]
  readonly subscribers: readonly SubscriberCount[]
}

export interface Following {
  readonly type: 'following'
  readonly number: number
}

/** Host of a node to a client that watches. */
export interface Changes {
  readonly type: 'changes'
  /** One after the other, in the form of changes-codec.ts. */
  readonly changes: Uint8Array
  /** Earlier changes found no room in the mailbox, and are lost. */
  readonly areSomeLost: boolean
}

/** In the client's name: its mailbox is full, or its thread has ended. */
export interface ChangesRefused {
  readonly type: 'changes-refused'
  readonly code: ErrorCode
}

/** Timer of a host: tell the clients whose mailbox was full that changes are lost, and others what has waited for them. */
export interface ChangesDue {
  readonly type: 'changes-due'
}

/** Client to the host of the node that handles the channel. */
export interface Publish {
  readonly type: 'publish'
  /** A binary string. */
  readonly channel: string
  readonly message: Uint8Array
}

export interface Published {
  readonly type: 'published'
  /** Subscribers to which the message was sent. */
  readonly receivers: number
}

/** Host of a node to each client with subscribers. It is lost when their mailbox is full. */
export interface ChannelMessage {
  readonly type: 'channel-message'
  readonly channel: string
  readonly message: Uint8Array
}

export interface ChannelMessageRefused {
  readonly type: 'channel-message-refused'
  readonly code: ErrorCode
}

/** Client to the host of any node. */
export interface CountSubscribers {
  readonly type: 'count-subscribers'
  /** Undefined: of all channels that have some. */
  readonly channels: readonly string[] | undefined
}

export interface SubscribersCounted {
  readonly type: 'subscribers-counted'
  readonly channels: readonly (readonly [channel: string, count: number])[]
  /** Patterns with subscribers. */
  readonly patterns: number
}

export interface ChannelFailed {
  readonly type: 'channel-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}
