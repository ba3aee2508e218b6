// Catches up a replica that may be missing acknowledged writes, by fetching them from the other replicas of
// its partition. This is needed after a crash, after a restart while partitions were moving, and after a
// corrupt object has been overwritten.
//
// Invariant: `complete` stays false until every peer has been consulted or given up on. Until then, the
// replica's responses do not count toward r.

import { preferenceAfter } from '../../core/ring/preference.js'
import type { VnodeTurn } from '../actor.js'
import { allCopied } from './handoff/receiver.js'
import { continueWalk, startWalk } from './peer-walk.js'
import type { PeerWalk } from './peer-walk-state.js'
import { positionsInUse } from './placement.js'
import { noteComplete, type VnodeState, walkOf } from './state.js'

/** Called with each new ring. It does nothing if the vnode is complete or is not a replica. */
export function startCatchUp(state: VnodeState, turn: VnodeTurn): void {
  if (state.complete || state.catchingUp !== undefined || state.receiving !== undefined) return
  const { ring, self, preference } = state
  const replicaCount = positionsInUse(state, turn)
  const place = preference.indexOf(self.node)
  const primaries = preference.slice(0, replicaCount)
  const peers = []
  if (ring !== undefined && primaries.includes(self.node)) {
    for (const node of primaries) {
      if (node !== self.node) peers.push({ node, replicasMin: 0, isOptional: false })
    }
    // If the next ring was lost in the crash, its replicas may already have taken over and acknowledged
    // writes.
    preferenceAfter(ring, self.partition)
      .slice(0, replicaCount)
      .forEach((node, index) => {
        // A primary that moves up the list may have taken over the keys with a lower n.
        const shared = Math.max(place, index)
        if (preference.indexOf(node) > shared) peers.push({ node, replicasMin: shared + 1, isOptional: true })
      })
  }
  state.unsyncedPeers = []
  if (peers.length === 0) return noteComplete(state)
  // A node that has lost everything waits for all its peers. A node that is missing only the last few seconds
  // does not wait for peers that may be down for days, because the remaining replicas must serve reads.
  const hasLostAll = turn.catchUp?.since === 0
  turn.note(
    hasLostAll
      ? 'starts without data, and copies it from its peers'
      : 'may be missing recent writes, and fetches them',
    `, partition ${self.partition} from nodes ${peers.map(({ node }) => node).join(' ')}`,
  )
  // On a full disk, the node cannot store the missing writes, so it must not give up on any peer either.
  const waitsForFailed = hasLostAll || turn.objects.log === 'failed'
  state.catchingUp = startWalk(state, { copiesPages: hasLostAll, place, peers, waitsForFailed }, turn)
}

/**
 * Syncs with every node that may have acknowledged writes during a ring change. This node cannot know whether
 * it or another node is in charge of the partition, because it restarted during the change, or because the
 * node that took over from it has died. Either node may be missing acknowledged writes.
 */
export function catchUpDuringChange(state: VnodeState, turn: VnodeTurn): void {
  const { ring, self, preference } = state
  if (ring?.change === undefined || ring.change.moved[self.partition] === 1) return
  if (state.receiving !== undefined || state.catchingUp !== undefined) return
  if (!preference.slice(0, ring.change.copies).includes(self.node)) return
  state.complete = false
  state.lacksLogged = true
  turn.objects.markIncomplete()
  startCatchUp(state, turn)
}

/**
 * Catches up after a good copy has overwritten a corrupt object, which may have held additional siblings that
 * the other replicas still have. All peers are optional, so that one bad row cannot make the partition
 * unreadable.
 */
export function catchUpAfterCorruption(state: VnodeState, turn: VnodeTurn): void {
  const { self, preference, receiving } = state
  state.complete = false
  state.lacksLogged = true
  turn.objects.markIncomplete()
  const walk = walkOf(state)
  if (walk === undefined) {
    startCatchUp(state, turn)
    const { catchingUp } = state
    if (catchingUp === undefined) return
    catchingUp.copiesPages = false
    for (const peer of catchingUp.peers) peer.isOptional = true
    return
  }
  // Peers and keys that the walk has already passed may have had those siblings.
  walk.interrupted = undefined
  const replicasMin = receiving === undefined ? 0 : walk.place + 1
  for (const node of preference.slice(0, positionsInUse(state, turn))) {
    if (node === self.node || walk.peers.some((peer) => peer.node === node)) continue
    walk.peers.push({ node, replicasMin, isOptional: true })
  }
}

export function catchUpDue(state: VnodeState, turn: VnodeTurn): void {
  const walk = walkOf(state)
  if (walk === undefined) return
  continueWalk(state, walk, turn)
  endWalk(state, walk, turn)
}

/**
 * Called after each step of a walk. Once the last peer is done, the vnode has caught up, or can take over
 * from the transfer's source.
 */
export function endWalk(state: VnodeState, walk: PeerWalk, turn: VnodeTurn): void {
  if (walk.peers.length > 0) return
  const { receiving } = state
  if (receiving?.walk === walk) return allCopied(state, receiving, turn)
  state.catchingUp = undefined
  turn.note('has caught up', `, partition ${state.self.partition}`)
  noteComplete(state)
}
