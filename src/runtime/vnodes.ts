// A node's vnodes. A vnode is created when its first message arrives, and receives the latest state of the
// nodes and the ring before that message. After each message, the serving table is updated to show whether
// other threads may read the vnode's partition from shared memory.

import { mayHoldOnlyCopy } from '../actors/vnode/handoff/leftovers.js'
import { placeIn } from '../actors/vnode/placement.js'
import { isCatchingUp, isServing, type VnodeState } from '../actors/vnode/state.js'
import { vnodeActor } from '../actors/vnode/vnode.js'
import type { Partition } from '../base/units.js'
import { vnodeAddress } from '../core/protocol/address.js'
import type { Broadcast, Envelope, VnodeMessage } from '../core/protocol/envelope.js'
import { preferenceAfter, preferenceList } from '../core/ring/preference.js'
import type { Loss } from '../storage/damage-record.js'
import type { ClusterView } from './cluster-view.js'
import type { NodePorts } from './ports.js'
import { LostKeys } from './repair/lost-keys.js'
import type { NodeTurn } from './turn.js'

export class Vnodes {
  private readonly states: (VnodeState | undefined)[] = []
  /** Includes every vnode that is incomplete or catching up. */
  private readonly unsettled = new Set<VnodeState>()

  constructor(
    private readonly ports: NodePorts,
    private readonly turn: NodeTurn,
    private readonly cluster: ClusterView,
  ) {}

  receive(partition: Partition, envelope: Envelope<VnodeMessage>): void {
    this.turn.self = envelope.to
    const state = this.get(partition)
    vnodeActor.receive(state, envelope, this.turn)
    this.noteUnsettled(state)
    this.publish(partition, isServing(state))
  }

  /** A reader of shared memory would take a lost key to be absent. */
  private publish(partition: Partition, isServed: boolean): void {
    this.ports.serving.serve(partition, isServed && this.turn.lost?.partitions.has(partition) !== true)
  }

  /** Replaces the ranges in which keys may be lost. */
  setLosses(losses: readonly Loss[]): void {
    const { partitions } = this.ports.storage.trees
    if (losses.length === 0 && this.turn.lost === undefined) return
    this.turn.lost = losses.length === 0 ? undefined : new LostKeys(losses, partitions)
    for (let partition = 0; partition < partitions; partition++)
      this.publish(partition, this.isServing(partition))
  }

  /** Returns a partition's vnode, creating it if necessary. */
  get(partition: Partition): VnodeState {
    const known = this.states[partition]
    if (known !== undefined) return known
    const self = vnodeAddress(this.ports.thread, partition)
    this.turn.self = self
    const state = vnodeActor.start(self, this.turn)
    this.states[partition] = state
    const { seen, ring } = this.cluster
    for (const message of [seen, ring && ({ type: 'ring-changed', ring } as const)]) {
      if (message === undefined) continue
      vnodeActor.receive(state, { to: self, from: self, request: 0, deadline: 0, message }, this.turn)
    }
    this.noteUnsettled(state)
    return state
  }

  private noteUnsettled(state: VnodeState): void {
    if (!state.complete || state.catchingUp !== undefined) this.unsettled.add(state)
    else if (this.unsettled.size > 0) this.unsettled.delete(state)
  }

  /** True if this node is not missing any write in the partition. */
  isServing(partition: Partition): boolean {
    const state = this.states[partition]
    // A vnode that was never needed is not missing anything.
    return state === undefined || isServing(state)
  }

  /** The partitions in which this node may be missing writes. */
  get lacking(): readonly Partition[] {
    const lacking: Partition[] = []
    for (const state of this.states)
      if (state !== undefined && !isServing(state)) lacking.push(state.self.partition)
    return lacking
  }

  /** The partitions that still have to be swept for leftovers, or are being swept. */
  get partitionsToClean(): readonly Partition[] {
    const { ring } = this.cluster
    const found: Partition[] = []
    for (let partition = 0; ring !== undefined && partition < ring.partitions; partition++) {
      const state = this.states[partition]
      // The objects that a receiver has copied are not leftovers.
      const lists = [preferenceList(ring, partition), preferenceAfter(ring, partition)]
      const place = Math.min(...lists.map((list) => placeIn(list, this.ports.thread)))
      const isDue = state?.leftovers !== 'none' && this.turn.partitions.holds(partition, 1, place)
      if (isDue || state?.sweep !== undefined) found.push(partition)
    }
    return found
  }

  /** Whether this node, which has left the ring, still has objects to hand back. */
  get mayHoldOnlyCopy(): boolean {
    return this.partitionsToClean.some((partition) => {
      const state = this.states[partition]
      return state === undefined || mayHoldOnlyCopy(state, this.turn)
    })
  }

  /** Broadcasts a change of the nodes or the ring to all vnodes. */
  broadcast(news: Envelope<Broadcast>): void {
    const { turn, ports } = this
    for (const state of this.states) {
      if (state === undefined) continue
      turn.self = state.self
      vnodeActor.receive(state, { ...news, to: state.self }, turn)
      this.noteUnsettled(state)
      this.publish(state.self.partition, isServing(state))
    }
    const { message } = news
    if (message.type !== 'ring-changed') return
    // All vnodes must exist in order to catch up, or to determine whether a transfer in this ring has reached
    // this node.
    const needsAll = ports.incarnationInfo.catchUp !== undefined || message.ring.epoch === turn.bornInChange
    for (let partition = 0; partition < message.ring.partitions; partition++) {
      if (needsAll) this.get(partition)
      this.publish(partition, this.isServing(partition))
    }
  }

  /** True while any vnode of this node is catching up. */
  get areCatchingUp(): boolean {
    const { catchUp } = this.ports.incarnationInfo
    // Every commit asks, and would otherwise visit every vnode.
    if (this.unsettled.size === 0) return false
    // A complete node may still find a corrupt replica, and repair that partition.
    if (catchUp === undefined) return this.states.some((state) => state?.catchingUp !== undefined)
    return this.states.some((state) => state !== undefined && isCatchingUp(state, catchUp.replicaCount))
  }
}
