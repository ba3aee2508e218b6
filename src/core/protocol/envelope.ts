// Envelopes, and which messages each kind of actor handles. A message to the wrong kind of address does not compile, nor does a
// switch that misses one.

import type { Millis, RequestId } from '../../base/units.js'
import type { Address, Kind } from './address.js'
import type { Explain, Explained, ExplainFailed } from './explain.js'
import type {
  ChangeMembership,
  Gossip,
  GossipDue,
  GossipHistory,
  MembershipChanged,
  MembershipPersisted,
  MembershipRefused,
  PersistMembership,
} from './gossip.js'
import type {
  ChangeOwners,
  ClaimDue,
  DropPartition,
  ForwardingStarted,
  ForwardWrites,
  PersistRing,
  RelaySweepDue,
  ReturnLeftovers,
  RingPersisted,
  StartTransfer,
  TakenOver,
  TakeOver,
  TakeOverRefused,
  TransferDone,
  TransferFailed,
  TransferProgress,
  TransferRetryDue,
} from './handoff.js'
import type { DropHints, FetchHint, HintFetched, HintsDue, PauseHints, StoreHint } from './hint.js'
import type {
  AccountsFailed,
  AccountsFetched,
  FetchAccounts,
  Tally,
  TallyAnswered,
  TallyFailed,
} from './key-list.js'
import type {
  MarkFailed,
  NodeExited,
  NodeFull,
  NodeReady,
  NodeRemoved,
  NodeResponsive,
  NodeSlow,
  NodesChanged,
  Probe,
  Probed,
  RestartDue,
  RingChanged,
  Spawn,
} from './nodes.js'
import type {
  CatchUpDue,
  FetchPage,
  PageFailed,
  PageFetched,
  RowsRead,
  Scan,
  ScanAnswered,
  ScanFailed,
} from './pages.js'
import type { CopiesChanged, RaiseCopies, RaiseCopiesDue } from './raise-copies.js'
import type {
  EntriesFailed,
  EntriesFetched,
  FetchEntries,
  Range,
  RangeAnswered,
  RangeFailed,
} from './range.js'
import type { Fetch, Fetched, FetchFailed, Get, GetAnswered, GetFailed, RequestSweepDue } from './read.js'
import type { CheckHints, HintsChecked, Reap, ReapDue, ReapVoted, RequestReapVote } from './reap.js'
import type {
  AntiEntropyDue,
  Audit,
  AuditAnswered,
  AuditFailed,
  ComparisonFailed,
  FetchHashes,
  FetchListing,
  HashesFetched,
  ListingFetched,
  ListingRead,
  PushObject,
  Sync,
  SyncDue,
  Synced,
  WritesMissed,
} from './sync.js'
import type {
  Changes,
  ChangesDue,
  ChangesRefused,
  ChannelFailed,
  ChannelMessage,
  ChannelMessageRefused,
  CountSubscribers,
  Follow,
  Following,
  Publish,
  Published,
  SubscribersCounted,
} from './watch.js'
import type {
  Put,
  PutAnswered,
  PutFailed,
  PutSweepDue,
  Replicate,
  Replicated,
  ReplicateFailed,
} from './write.js'

/** Every host passes these on to all its actors. */
export type News = NodesChanged | RingChanged

/** What a client asks of a node's host, to hear of changes and messages. */
export type WatchMessage =
  | Follow
  | ChangesRefused
  | ChangesDue
  | Publish
  | ChannelMessageRefused
  | CountSubscribers

export type HostMessage =
  | News
  | Probe
  | Probed
  | PersistMembership
  | FetchAccounts
  | FetchEntries
  | Explain
  | WatchMessage

export type HandoffMessage =
  | StartTransfer
  | TransferRetryDue
  | ForwardingStarted
  | TakenOver
  | TakeOverRefused
  | ForwardWrites
  | TakeOver
  | RelaySweepDue
  | DropPartition

export type SyncMessage =
  | Sync
  | SyncDue
  | ComparisonFailed
  | PushObject
  | FetchHashes
  | HashesFetched
  | FetchListing
  | ListingFetched
  | ListingRead

export type VnodeMessage =
  | Put
  | Replicate
  | Replicated
  | ReplicateFailed
  | PutSweepDue
  | Fetch
  | FetchPage
  | PageFetched
  | PageFailed
  | RowsRead
  | CatchUpDue
  | Synced
  | SyncMessage
  | HandoffMessage
  | Fetched
  | FetchFailed
  | RequestReapVote
  | Reap
  | ReturnLeftovers
  | RaiseCopies
  | News

export type GatewayMessage =
  | Put
  | PutAnswered
  | PutFailed
  | Get
  | Fetched
  | FetchFailed
  | HintFetched
  | Replicated
  | ReplicateFailed
  | Scan
  | PageFetched
  | PageFailed
  | Tally
  | AccountsFetched
  | AccountsFailed
  | Range
  | EntriesFetched
  | EntriesFailed
  | Audit
  | Synced
  | RequestSweepDue
  | News

export type HintedHandoffMessage =
  | StoreHint
  | FetchHint
  | Replicated
  | ReplicateFailed
  | RowsRead
  | HintsDue
  | PauseHints
  | DropHints
  | CheckHints
  | News

export type AntiEntropyMessage =
  | AntiEntropyDue
  | WritesMissed
  | Synced
  | CopiesChanged
  | RaiseCopiesDue
  | RowsRead
  | News
export type ReaperMessage = ReapDue | ReapVoted | HintsChecked | RowsRead | News
export type GossipMessage = Gossip | GossipHistory | GossipDue | ChangeMembership | MembershipPersisted | News

export type ClientMessage =
  | PutAnswered
  | PutFailed
  | GetAnswered
  | GetFailed
  | ScanAnswered
  | ScanFailed
  | TallyAnswered
  | TallyFailed
  | RangeAnswered
  | RangeFailed
  | AuditAnswered
  | AuditFailed
  | MembershipChanged
  | MembershipRefused
  | Following
  | Changes
  | Published
  | ChannelMessage
  | SubscribersCounted
  | ChannelFailed
  | Explained
  | ExplainFailed

export type SupervisorMessage =
  | NodeReady
  | NodeExited
  | NodeRemoved
  | NodeSlow
  | NodeResponsive
  | NodeFull
  | RestartDue

type MachineMessage = Spawn | MarkFailed | PersistRing

export type ClaimantMessage =
  | ChangeOwners
  | RingPersisted
  | TransferDone
  | TransferFailed
  | TransferProgress
  | ClaimDue
  | News

export interface Protocol {
  readonly vnode: VnodeMessage
  readonly gateway: GatewayMessage
  readonly client: ClientMessage
  readonly supervisor: SupervisorMessage
  readonly machine: MachineMessage
  readonly host: HostMessage
  readonly 'hinted-handoff': HintedHandoffMessage
  readonly 'anti-entropy': AntiEntropyMessage
  readonly claimant: ClaimantMessage
  readonly reaper: ReaperMessage
  readonly gossip: GossipMessage
}

export type Message = Protocol[Kind]

export interface Envelope<M = Message> {
  readonly to: Address
  readonly from: Address
  /** Chosen by the requester; the answer carries it back. 0 for a message without an answer. */
  readonly request: RequestId
  /** When the requester stops waiting. A host refuses a request that it has not begun by then (roles.ts). 0 for never. */
  readonly deadline: Millis
  readonly message: M
}

/**
 * For envelopes of which thousands are open at once. V8 comes to allocate such an object literal in the old generation, with
 * everything that it refers to; it does not do so for a constructor (docs/internals/hot-path.md).
 */
export class PlainEnvelope<M = Message> implements Envelope<M> {
  readonly to: Address
  readonly from: Address
  readonly request: RequestId
  readonly deadline: Millis
  readonly message: M

  constructor(to: Address, from: Address, request: RequestId, deadline: Millis, message: M) {
    this.to = to
    this.from = from
    this.request = request
    this.deadline = deadline
    this.message = message
  }
}
