// A replica that may lack acknowledged writes takes them from the other replicas of its partition: after a crash, after a life
// that ended while partitions moved, or when it has overwritten a damaged object.
//
// Invariant: `complete` is false until every peer has been asked, or was given up. Meanwhile the replica's answers do not count toward r.

import { preferenceAfter } from '../../core/ring/preference.js'
import type { Turn } from '../actor.js'
import { allCopied } from './handoff/receiver.js'
import { continueWalk, startWalk } from './peer-walk.js'
import type { PeerWalk } from './peer-walk-state.js'
import { noteComplete, type VnodeState, walkOf } from './state.js'

/** Called with each ring. A vnode that is complete, or is no replica, has nothing to do. */
export function beginCatchUp(state: VnodeState, turn: Turn): void {
  if (state.complete || state.catchingUp !== undefined || state.receiving !== undefined) return
  const { ring, self, preference } = state
  const copies = turn.catchUp?.copies ?? ring?.change?.copies ?? ring?.copies ?? 0
  const place = preference.indexOf(self.node)
  const primaries = preference.slice(0, copies)
  const peers = []
  if (ring !== undefined && primaries.includes(self.node)) {
    for (const node of primaries) {
      if (node !== self.node) peers.push({ node, copiesMin: 0, isOptional: false })
    }
    // The next ring's replicas may have taken over already, and acknowledged writes, if that ring was lost in the crash.
    preferenceAfter(ring, self.partition)
      .slice(0, copies)
      .forEach((node, index) => {
        if (primaries.includes(node)) return
        peers.push({ node, copiesMin: Math.max(place, index) + 1, isOptional: true })
      })
  }
  state.unheard = []
  if (peers.length === 0) return noteComplete(state)
  // A node that has lost everything waits for all of its peers. One that lacks its last seconds does not wait for nodes that may
  // be away for days: the replicas that are left must answer reads.
  const hasLostAll = turn.catchUp?.since === 0
  turn.note(
    hasLostAll
      ? 'begins without data, and copies that of the others'
      : 'may lack the last writes, and asks for them',
    `, partition ${self.partition} from nodes ${peers.map(({ node }) => node).join(' ')}`,
  )
  state.catchingUp = startWalk(
    state,
    { copiesPages: hasLostAll, place, peers, waitsForFailed: hasLostAll },
    turn,
  )
}

/**
 * This node cannot know whether it or another node has taken over the partition: its life began during a ring change, or the node
 * that had taken over from it has died. Either may lack acknowledged writes. So this node syncs with all nodes that may have them.
 */
export function catchUpDuringChange(state: VnodeState, turn: Turn): void {
  const { ring, self, preference } = state
  if (ring?.change === undefined || ring.change.moved[self.partition] === 1) return
  if (state.receiving !== undefined || state.catchingUp !== undefined) return
  if (!preference.slice(0, ring.change.copies).includes(self.node)) return
  state.complete = false
  state.lacksLogged = true
  turn.markIncomplete()
  beginCatchUp(state, turn)
}

/**
 * A damaged object was overwritten by a good copy. The damaged one may have held more siblings: the other replicas have them.
 * All peers are optional, so that one bad row cannot keep the partition from being read.
 */
export function catchUpAfterCorruption(state: VnodeState, turn: Turn): void {
  const { self, preference, receiving, ring } = state
  state.complete = false
  state.lacksLogged = true
  turn.markIncomplete()
  const walk = walkOf(state)
  if (walk === undefined) {
    beginCatchUp(state, turn)
    const { catchingUp } = state
    if (catchingUp === undefined) return
    catchingUp.copiesPages = false
    for (const peer of catchingUp.peers) peer.isOptional = true
    return
  }
  // Peers and keys that the walk has passed may have had those siblings.
  walk.interrupted = undefined
  const copiesMin = receiving === undefined ? 0 : walk.place + 1
  for (const node of preference.slice(0, ring?.copies ?? 0)) {
    if (node === self.node || walk.peers.some((peer) => peer.node === node)) continue
    walk.peers.push({ node, copiesMin, isOptional: true })
  }
}

export function catchUpDue(state: VnodeState, turn: Turn): void {
  const walk = walkOf(state)
  if (walk === undefined) return
  continueWalk(state, walk, turn)
  endWalk(state, walk, turn)
}

/** Called after each step of a walk. With the last peer the vnode has caught up, or can take over from the giver. */
export function endWalk(state: VnodeState, walk: PeerWalk, turn: Turn): void {
  if (walk.peers.length > 0) return
  const { receiving } = state
  if (receiving?.walk === walk) return allCopied(state, receiving, turn)
  state.catchingUp = undefined
  turn.note('has caught up', `, partition ${state.self.partition}`)
  noteComplete(state)
}
