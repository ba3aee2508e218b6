// What a host needs from its surroundings, which are a worker thread or the simulated world: time, randomness, other threads,
// memory and store.

import type { CatchUp, Counted, RareBranch, Turn } from '../actors/actor.js'
import type { Deciders } from '../actors/deciders.js'
import type { GossipOptions } from '../actors/gossip/gossip.js'
import type { Random } from '../base/random.js'
import type { Incarnation, Millis, NodeId } from '../base/units.js'
import type { History } from '../core/membership/history.js'
import type { Envelope } from '../core/protocol/envelope.js'
import type { Explain, Step } from '../core/protocol/explain.js'
import type { NodesChanged, RingChanged } from '../core/protocol/nodes.js'
import type { Timestamp } from '../core/versions/object.js'
import type { ObjectBuffer } from '../storage/buffer/object-buffer.js'
import type { Store } from '../storage/store.js'
import type { RowAccounts, StoredAccounts } from './accounts/account.js'
import type { Lateness } from './background/admission.js'
import type { Trees } from './commit/trees.js'
import type { DerivedRows } from './derived/derived-rows.js'
import type { List } from './lists/list.js'
import type { Generations, Homes } from './shared/generations.js'
import type { ServingEntries, ServingTable } from './shared/serving-table.js'

export interface DispatcherCounters {
  turns: number
  messages: number
  puts: number
  gets: number
  replications: number
}

/** Remembers the last batch outside the store, to notice when the store has lost batches. */
export interface HighWater {
  /** `isOnDisk`: this batch is fsynced, and all before it. */
  note(incarnation: Incarnation, sequence: number, isOnDisk: boolean): void
}

export interface DispatcherStorage {
  readonly memory: ObjectBuffer
  readonly store: Store
  readonly highWater: HighWater
  /** The hash trees of the node's objects. */
  readonly trees: Trees
  /** The first batch of this life, which recovery has written; on a full disk the last one of the life before. */
  readonly sequence: number
  /** What the last life has left of its accounts, if it ended in order. */
  readonly accounts?: StoredAccounts | undefined
  /** The accounts of the rows that no object in memory replaces, if memory holds only the restored redo log. */
  readonly rowAccounts?: RowAccounts | undefined
  /** The totals, the expiry index and the recent keys. */
  readonly derived?: DerivedRows
  /** The sorted lists that the store holds. Undefined if the node has no disk. */
  readonly lists?: readonly List[] | undefined
  /** All unflushed objects in memory are in the redo log of the store. */
  readonly logged: boolean
  /** Why the store takes no writes in this life: the disk was full when it began. */
  readonly full?: Error | undefined
}

/** One life of a node, as recovery has found it (storage/recovery.ts). */
export interface Life {
  readonly incarnation: Incarnation
  readonly stampFloor: Timestamp
  readonly catchUp: CatchUp | undefined
}

export type Posted = 'sent' | 'full' | 'dead'

export interface DispatcherPorts {
  readonly thread: NodeId
  /** A monotonic clock, the same on all threads. */
  readonly now: () => Millis
  readonly wall: () => Millis
  readonly random: Random
  /** Sends an envelope to another thread. */
  readonly post: (envelope: Envelope) => Posted
  /** Receives envelopes for a client or the machine on this thread. */
  readonly outside: (envelope: Envelope) => void
  /** Asks for a turn without a message, for example when a disk has answered. */
  readonly wake: () => void
  /** The store has failed. This life ends, or only answers reads if the disk is full. */
  readonly fatal: (error: Error) => void
  /** Part of the store cannot be read. Left out where a damaged store cannot be replaced. */
  readonly damaged?: (error: Error) => void
  /** The host has received this version of the supervisor's news, and acts by it from now on. */
  readonly heard: (version: number) => void
  /** Adds to a counter of this thread. Left out where no operator looks. */
  readonly count?: (what: Counted, by: number) => void
  /** Notes the messages for one key. Left out where no client asks for it. */
  readonly record?: (wanted: Explain) => readonly Step[]
  /** Keeps a decision for the operator. Left out where no operator looks. */
  readonly note?: (text: string, detail?: string) => void
  /** The longest time that a copy may travel from one store to another. The same on all threads. */
  readonly travelMsMax: Millis
  /** How long tombstones and expired objects are kept at least (actors/reaper); 0: for ever. */
  readonly reapAfterMs: Millis
  /** The pause between two comparisons of replicas (actors/anti-entropy); 0: only on request. */
  readonly antiEntropyEveryMs: Millis
  /** True after a minute without requests. Left out where nodes never rest. */
  readonly isResting?: () => boolean
  readonly life: Life
  readonly storage: DispatcherStorage | undefined
  /** The last batch that each node has reported. This node stores them, in case a node loses its own record. */
  readonly peers: () => readonly number[]
  /** Receives news of nodes and ring, for other threads of the application. */
  readonly news?: (message: NodesChanged | RingChanged) => void
  /** This node's entries in the serving table. Left out where no thread reads its memory. */
  readonly serving?: ServingEntries
  /** Which node decides about each partition. */
  readonly deciders: Deciders
  /** The number of cores that the threads can use. Default: 1. */
  readonly cores?: number
  /** Left out where the thread cannot read the memory of other nodes. */
  readonly primaryCopies?: Turn['primaryCopies']
  /** The generations of buckets that were cleared. Left out where none ever is. */
  readonly generations?: Generations
  /** Which buckets have a home. Left out where none ever has. */
  readonly homes?: Pick<Homes, 'keeps'>
  /** Tells which nodes keep hints. Left out where no table says so. */
  readonly keepers?: Pick<ServingTable, 'hasHintsBeside'>
  /** How late requests are on all nodes. Left out where requests never wait for a thread. */
  readonly lateness?: Lateness
  /** False: memory is not filled from the store. For simulations of reads from disks. */
  readonly warms?: boolean
  /** Left out where the nodes never change. */
  readonly gossip?: GossipOptions
  /** Makes rare branches likely. Only for the simulated world. */
  readonly rarely?: (branch: RareBranch) => boolean
  /** Receives a history of membership that has grown. It must be stored when this returns. */
  readonly membershipHeard?: (history: History) => void
}
