// What a gateway remembers: the requests that are open, in one table by their number. A gateway serves the requests of
// clients. One lives in every client's thread (client-driven coordination) and one on every node (server-driven), Dynamo 6.4.
//
// A slot is the index of a primary in the key's preference list, and the bit of that primary in a tally.

import type { ErrorCode } from '../../base/errors.js'
import type { NumberMap } from '../../base/number-map.js'
import type { Incarnation, Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import type { Address } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Tally } from '../../core/protocol/key-list.js'
import type { NodeView } from '../../core/protocol/nodes.js'
import type { PageFetched, ReplicaSum, Scan } from '../../core/protocol/pages.js'
import type { EntriesFetched, Range } from '../../core/protocol/range.js'
import type { Get } from '../../core/protocol/read.js'
import type { Audit, SyncReport } from '../../core/protocol/sync.js'
import type { Level, PriorRead, Put } from '../../core/protocol/write.js'
import { type ReadTally, WriteTally } from '../../core/quorum/tally.js'
import type { Ring } from '../../core/ring/ring.js'
import type { StoredObject, Timestamp } from '../../core/versions/object.js'
import type { LogRotation } from './log-writers.js'
import type { PutSeries } from './put-series.js'
import type { UnseenWrites } from './unseen-writes.js'

/** Replicas that were asked, and the generation of each at that moment. A later generation has lost the question. */
export interface Asked {
  readonly replicas: readonly NodeId[]
  readonly generations: readonly number[]
}

/** A fallback that was asked for its hint of the key, for the primary of one slot. */
export interface HintRead {
  readonly node: NodeId
  readonly slot: number
  answered: boolean
  /** It holds a hint for this slot. */
  hasHint: boolean
  /** Its hint for this slot, if there is one, could not be read. */
  failed: boolean
}

/** The node that was chosen to decide a request (decided.ts). */
export interface Choice {
  readonly decider: NodeId
  /** The stamp of the partition's word. The replicas are read after it. */
  readonly term: Timestamp
  /** How often the gateway has begun again. */
  readonly tries: number
}

/** A read of the replicas: for a get, or before a put that depends on what is stored. */
export interface PendingRead extends Asked {
  readonly type: 'read'
  readonly envelope: Envelope<Get | Put>
  /** Set when a decider gets what the replicas answer. */
  readonly choice: Choice | undefined
  readonly tally: ReadTally
  /** All answers so far, merged, and until when they may be under way. */
  object: StoredObject | undefined
  travelEnd: Millis
  readonly hintReads: HintRead[]
  /** A node beside the primaries kept hints for one of them when the read began. */
  readonly hasHints: boolean
  /** The first answer, encoded: an equal one need not be decoded. */
  first: Uint8Array | undefined
  /** The replica that answered first, 0 for none. */
  fastest: NodeId
  /** The client has its answer. Further answers of replicas serve read repair. */
  answered: boolean
  /** When the gateway stops waiting for them. */
  restDue: Millis
  /** The answer of each replica, by slot; undefined for none, or for a damaged copy. */
  readonly answers: (Uint8Array | undefined)[]
  differ: boolean
  /** Slots, as bits, of replicas whose copy has a wrong checksum. */
  damaged: number
  /** Slots, as bits, whose primary was not asked, or has answered with a failure. */
  refused: number
}

/** A put that a coordinator makes the version of. A silent coordinator is joined by another: each is one attempt. */
export interface CoordinatedPut {
  readonly envelope: Envelope<Put>
  /** When the first attempt began, and the stamp of that moment (protocol/write). */
  readonly begunAt: Millis
  readonly stamp: Timestamp
  /** What the gateway read before, if the version depends on what is stored. */
  readonly read: PriorRead | undefined
  /** Coordinators that refused for a reason of their own, or fell silent. */
  readonly tried: NodeId[]
  /** A replica may have stored a version of it: the gateway must not answer "refused" any more. */
  mayBeStored: boolean
  /** The same put as it went to all replicas at once before, if it did. */
  readonly direct: PendingDirectPut | undefined
  /** The number of the last attempt, 0 before the first. */
  attempt: Incarnation
  /** Requests of the attempts that are still open. */
  readonly requests: RequestId[]
}

/** One attempt at a coordinated put. */
export interface PendingAttempt {
  readonly type: 'attempt'
  readonly envelope: Envelope<Put>
  readonly put: CoordinatedPut
  readonly coordinator: NodeId
  readonly generation: number
  /** The coordinator was a primary of the key when it was asked, and no fallback. */
  readonly wasPrimary: boolean
  /** When another coordinator is asked too, if this one is silent. */
  readonly silentAt: Millis
  /** Another coordinator was asked too. */
  hasSecondCoordinator: boolean
}

/** A request that one node decides. */
export interface PendingDecision {
  readonly type: 'decision'
  readonly envelope: Envelope<Get | Put>
  readonly choice: Choice
  /** Of the decider, when it was asked. */
  readonly generation: number
  /** A decider that is not healthy has been silent too long then. */
  readonly silentAt: Millis
  readonly stage: 'asked' | 'pausing'
  /** When a pause ends. */
  readonly resumesAt: Millis
  /** False: the gateway may begin again. */
  readonly mayHaveEffect: boolean
}

/** A put that the gateway sent to all its replicas itself. A class, as `PlainEnvelope`. */
export class PendingDirectPut {
  readonly type = 'direct-put'
  readonly envelope: Envelope<Put>
  /** The preference list when the put began. */
  readonly list: readonly NodeId[]
  /** The nodes when the put began. */
  readonly nodes: GatewayState['nodes']
  readonly tally: WriteTally
  /** A copy of the message's field, which no cache holds any more when answers come. */
  readonly level: Level
  /** The version, encoded, and until when it may be under way. */
  readonly object: Uint8Array
  readonly travelEnd: Millis
  /** The version's stamp and the counter of its dot. */
  readonly stamp: Timestamp
  readonly counter: number
  /** Slots, as bits, of the replicas that write to the log before they answer. */
  readonly logWriters: number
  /** A replica held a live value before; and for a delete, the stamp of that or of a later tombstone. */
  existed = false
  before: Timestamp = 0
  answered = false
  /** Slots, as bits, of replicas that failed and may have stored the version all the same. */
  unsure = 0

  constructor(
    state: GatewayState,
    envelope: Envelope<Put>,
    list: readonly NodeId[],
    object: Uint8Array,
    travelEnd: Millis,
    logWriters: number,
  ) {
    const { n, w, dw, level } = envelope.message
    this.envelope = envelope
    this.list = list
    this.nodes = state.nodes
    this.tally = new WriteTally(n, w, dw)
    this.level = level
    this.object = object
    this.travelEnd = travelEnd
    this.stamp = state.lastStamp
    this.counter = state.counter
    this.logWriters = logWriters
  }
}

/** A hint that a node was asked to keep, for a replica that did not answer a direct put. */
export interface PendingHint {
  readonly type: 'hint'
  /** Of the put. */
  readonly envelope: Envelope<Put>
  readonly put: PendingDirectPut
  readonly slot: number
  readonly keeper: NodeId
  readonly generation: number
  /** Nodes that were asked before and do not keep it. */
  readonly tried: readonly NodeId[]
}

export interface ReadRow {
  readonly key: Key
  readonly object: StoredObject
}

/** A replica's page of a listing, as far as it could be read. */
export interface ReadPage {
  readonly rows: readonly ReadRow[]
  /** The key after which the next page begins; undefined at the end of the partition. */
  readonly next: string | undefined
}

/** A page of a listing that all replicas read. */
export interface PendingScan extends Asked {
  readonly type: 'scan'
  readonly envelope: Envelope<Scan>
  readonly tally: ReadTally
  readonly pages: ReadPage[]
  /** Until then, replicas that may lack hinted writes do not count. */
  readonly hintsDue: Millis
  /** When the replicas were asked, a living node kept hints for one of them. */
  readonly hintsCome: boolean
}

/** A page that one replica reads, while others vouch for it by their sums. */
export interface PendingVouchedScan extends Asked {
  readonly type: 'vouched-scan'
  readonly envelope: Envelope<Scan>
  /** The replicas that were asked, the reader first. */
  readonly replicas: readonly NodeId[]
  /** By place in `replicas`; undefined for a replica that has not answered. */
  readonly sums: (ReplicaSum | undefined)[]
  page: PageFetched | undefined
  readonly attempt: number
  /** When all replicas read the page instead, if these are silent. */
  readonly silentAt: Millis
}

/** `replicas` holds one node: it compares itself with each of `peers`, one after the other. */
export interface PendingAudit extends Asked {
  readonly type: 'audit'
  readonly envelope: Envelope<Audit>
  readonly peers: NodeId[]
  readonly missing: NodeId[]
  report: SyncReport
}

/** What a node has told of its accounts. It is read once, in the order of the partitions. */
export interface NodeAccounts {
  /** An account without keys, then those of `accounts-fetched`, then Infinity. */
  readonly numbers: Float64Array
  /** The first account that is not behind the present partition. */
  next: number
  /** The account of the present partition. */
  at: number
}

export interface PendingTally {
  readonly type: 'tally'
  readonly envelope: Envelope<Tally>
  /** By which the nodes were asked. */
  readonly ring: Ring
  /** By partition the replicas that may lack writes, because other nodes keep hints for them. */
  readonly hinted: ReadonlyMap<Partition, readonly NodeId[]>
  /** The generation of each node that has yet to answer. */
  readonly waiting: Map<NodeId, number>
  /** By node. */
  readonly answers: (NodeAccounts | undefined)[]
}

/** A page of a range (range.ts). */
export interface PendingRange {
  readonly type: 'range'
  readonly envelope: Envelope<Range>
  /** By which the nodes are asked. */
  readonly ring: Ring
  /** As in a tally. */
  readonly hinted: PendingTally['hinted']
  /** The generation of each node that has yet to answer. */
  readonly waiting: Map<NodeId, number>
  /** What the others have answered: a page, or why they have none. */
  readonly answers: Map<NodeId, EntriesFetched | ErrorCode>
  /** The progress of each node that is building the list, in percent. It is kept across retries. */
  readonly building: Map<NodeId, number>
  /** When the gateway begins again, because too few replicas lack nothing. Infinity while it waits for answers. */
  resumesAt: Millis
}

export type Pending =
  | PendingRead
  | PendingAttempt
  | PendingDecision
  | PendingDirectPut
  | PendingHint
  | PendingScan
  | PendingTally
  | PendingRange
  | PendingVouchedScan
  | PendingAudit

export interface GatewayState {
  readonly self: Address<'gateway'>
  ring: Ring | undefined
  /** By node number. */
  nodes: readonly (NodeView | undefined)[]
  lastRequest: RequestId
  /** Names this gateway in the dots of the versions that it makes; counter and stamp are the last issued. */
  readonly actor: Incarnation
  counter: number
  lastStamp: Timestamp
  readonly putSeries: PutSeries
  readonly logRotation: LogRotation
  readonly pending: NumberMap<Pending>
  readonly unseenWrites: UnseenWrites
  /** Exact keys whose latest write through this gateway has not been decided yet. Their gets ask the decider. */
  readonly exactWrites: UnseenWrites
  sweeping: boolean
}
