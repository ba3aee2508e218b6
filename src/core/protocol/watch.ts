// The messages that nodes push to clients: changes to watched buckets, and channel messages.
//
//     client --follow--> dispatcher of every node --following--> client
//            <--changes--                     what this replica has stored, and what has expired there
//     client --publish--> dispatcher of one node --channel-message--> every client with subscribers
//            <--published | channel-failed--
//     client --count-subscribers--> dispatcher of one node --subscribers-counted | channel-failed--> client
//
// All replicas of a key report its changes, and the client combines their reports into one event
// (client/watch/follower.ts). The death of one node therefore loses no event, and an event is emitted once
// reads can see the write. The replicator for a home instead consumes each replica's reports as they are
// ('copies').

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'

export type SubscriptionKind = 'channel' | 'pattern'

/** A client's subscriber count for a channel or pattern, or 0 if none is left. Names are binary strings. */
export type SubscriberCount = readonly [kind: SubscriptionKind, name: string, count: number]

/**
 * With 'copies', the client needs only the keys that the node stores and their timestamps. It is not notified
 * of expiry, and can tolerate a delay of a few milliseconds.
 */
type WatchedAs = 'events' | 'copies'

/**
 * Client to each node's dispatcher: set this client's watches and subscriptions. The client retries until it
 * receives `following`.
 */
export interface Follow {
  readonly type: 'follow'
  /** The client's sequence number for these messages, which the response echoes. */
  readonly number: number
  /**
   * Whether `subscribers` replaces all of the client's earlier subscriptions. Otherwise the node keeps those
   * that it does not name.
   */
  readonly isWhole: boolean
  /** All buckets that the client watches, each with a key prefix. */
  readonly watched: readonly (readonly [bucket: string, prefix: string, how: WatchedAs])[]
  readonly subscribers: readonly SubscriberCount[]
  /** See base/previous-release.ts. */
  readonly readsEffects?: boolean
}

export interface Following {
  readonly type: 'following'
  readonly number: number
}

/** A node's dispatcher to a watching client. */
export interface Changes {
  readonly type: 'changes'
  /** The concatenated changes, encoded by changes-codec.ts. */
  readonly changes: Uint8Array
  /** Whether earlier changes were lost because the mailbox was full. */
  readonly areSomeLost: boolean
}

/** Sent on behalf of a client whose mailbox is full or whose thread has exited. */
export interface ChangesRefused {
  readonly type: 'changes-refused'
  readonly code: ErrorCode
}

/**
 * The dispatcher's timer for sending buffered changes, and for notifying clients whose mailboxes were full
 * that changes were lost.
 */
export interface ChangesDue {
  readonly type: 'changes-due'
}

/** Client to the dispatcher of the node that relays all channels. */
export interface Publish {
  readonly type: 'publish'
  /** A binary string. */
  readonly channel: string
  readonly message: Uint8Array
}

export interface Published {
  readonly type: 'published'
  /** The number of subscribers to which the message was sent. */
  readonly receivers: number
}

/** A node's dispatcher to each client with subscribers. It is lost if the client's mailbox is full. */
export interface ChannelMessage {
  readonly type: 'channel-message'
  readonly channel: string
  readonly message: Uint8Array
}

export interface ChannelMessageRefused {
  readonly type: 'channel-message-refused'
  readonly code: ErrorCode
}

/** Client to any node's dispatcher. */
export interface CountSubscribers {
  readonly type: 'count-subscribers'
  /** The channels to count, or undefined for all channels that have subscribers. */
  readonly channels: readonly string[] | undefined
}

export interface SubscribersCounted {
  readonly type: 'subscribers-counted'
  readonly channels: readonly (readonly [channel: string, count: number])[]
  /** The number of patterns that have subscribers. */
  readonly patterns: number
}

export interface ChannelFailed {
  readonly type: 'channel-failed'
  readonly code: ErrorCode
  readonly details: ErrorDetails
}
