// Planted bugs in hinted handoff, partition handoff and ring changes (see bugs.mjs).

import { hintKey } from '../../../../dist/core/protocol/hint.js'
import { triggeredIndexes } from '../../../../dist/lab/sim/triggers.js'
import { differ, lost, misreported, notKept, premature } from './checks.mjs'
import { withInterceptedSend } from './intercept-send.mjs'

export const placeBugs = [
  // -- hints ----------------------------------------------------------------------------------------------
  {
    name: 'a hint is deleted before it is confirmed',
    breaks: 'durability',
    file: 'actors/hinted-handoff/deliver.js',
    of: 'rowsRead',
    plant: (rowsRead) => (state, envelope, message, turn) => {
      const say = (send, to, said, request, ...rest) => {
        const { partition, hint, hash } = state.deliveries.get(request)
        turn.objects.delete(partition, hint, hash)
        send(to, said, request, ...rest)
      }
      withInterceptedSend(turn, say, () => rowsRead(state, envelope, message, turn))
    },
    found: notKept,
  },
  {
    name: 'a hint that was not confirmed is deleted',
    breaks: 'durability',
    file: 'actors/hinted-handoff/deliver.js',
    of: 'closeDelivery',
    plant: (closeDelivery) => (state, request, _isDone, turn) => closeDelivery(state, request, true, turn),
    found: notKept,
    focus: { kinds: ['away', 'full-disk'], seconds: 10 },
  },
  {
    name: 'a fallback acknowledges a hint that it does not keep',
    breaks: 'durability',
    file: 'actors/hinted-handoff/hinted-handoff.js',
    of: 'storeHint',
    plant: () => (_state, envelope, message, turn) =>
      turn.send(envelope.from, { type: 'replicated', level: message.level }, envelope.request),
    found: premature,
  },
  {
    name: 'a hint is deleted although it was written again on its way',
    breaks: 'durability',
    file: 'actors/hinted-handoff/hinted-handoff.js',
    of: 'storeHint',
    plant: (storeHint) => (state, envelope, message, turn) => {
      const delivery = state.deliveriesByHint.get(hintKey(message.owner, message.key))
      const isStale = delivery?.isStale
      storeHint(state, envelope, message, turn)
      if (delivery !== undefined) delivery.isStale = isStale
    },
    found: ['a hint is gone before its owner has it', ...notKept],
    // Timed pauses last so long that no hint would be delivered while the clients write.
    focus: { kinds: ['pause'], faults: triggeredIndexes, style: 'register', copies: 2, nodes: 3, seconds: 5 },
  },
  {
    name: 'a fallback denies every hint',
    file: 'actors/hinted-handoff/hinted-handoff.js',
    of: 'fetchHint',
    plant:
      () =>
      (_state, envelope, { owner }, turn) => {
        const nothing = { type: 'hint-fetched', owner, object: undefined }
        turn.send(envelope.from, nothing, envelope.request, turn.transitDeadline)
      },
    found: ['a keeper denies its hint', ...lost],
  },
  // -- handoff and the ring -------------------------------------------------------------------------------
  {
    name: 'the old owner does not forward writes during a transfer',
    breaks: 'durability',
    file: 'actors/vnode/handoff/source.js',
    of: 'forwardToReceivers',
    plant: () => () => {},
    found: differ,
    focus: { kinds: ['ring'], copies: 1, seconds: 5 },
  },
  {
    name: 'an owner that has handed over still answers for the partition',
    breaks: 'durability',
    file: 'actors/vnode/handoff/source.js',
    of: 'successorFor',
    plant: () => () => undefined,
    found: lost,
    focus: { kinds: ['ring'], copies: 1, seconds: 5 },
  },
  {
    name: 'a node that leaves a preference list passes on only objects with the fewest copies',
    breaks: 'quorum',
    file: 'core/ring/transfers.js',
    of: 'transfersOf',
    plant:
      (transfersOf) =>
      (...all) =>
        transfersOf(...all).map((transfer) => ({ ...transfer, until: transfer.place + 1 })),
    found: misreported,
    focus: { kinds: ['ring'], style: 'register', copies: 3, nodes: 5, seconds: 3 },
  },
  {
    name: 'a receiver ends a transfer before it has any objects',
    breaks: 'durability',
    file: 'actors/vnode/handoff/receiver.js',
    of: 'copyObjects',
    plant:
      (copyObjects) =>
      (state, ...rest) => {
        copyObjects(state, ...rest)
        if (state.receiving?.walk !== undefined) state.receiving.walk.peers.length = 0
      },
    found: differ,
    focus: { kinds: ['ring'], copies: 1, seconds: 5 },
  },
  {
    name: 'an answer of any actor on the receiver’s node counts as the receiver’s',
    breaks: 'quorum',
    file: 'actors/vnode/handoff/source.js',
    of: 'isFromSuccessor',
    plant:
      () =>
      (receiver, { from }) =>
        from.node === receiver,
    found: misreported,
    focus: { kinds: ['ring'], style: 'conditional', copies: 1, nodes: 3, seconds: 2 },
  },
  {
    name: 'suspected nodes do not get a new ring',
    near: 17,
    file: 'actors/claimant/claimant.js',
    of: 'mayReceive',
    plant: (mayReceive) => (state, node) =>
      state.nodes[node]?.state !== 'suspected' && mayReceive(state, node),
    found: ['the ring is wrong'],
    focus: { kinds: ['ring', 'split', 'isolate', 'cut'] },
  },
  {
    name: 'half of the nodes do not get a new ring',
    near: 18,
    file: 'actors/claimant/claimant.js',
    of: 'mayReceive',
    plant: (mayReceive) => (state, node) => (state.ring.epoch + node) % 2 === 0 && mayReceive(state, node),
    found: ['the ring is wrong', 'the cluster is not whole'],
  },
  {
    name: 'a node that has left is still catching up',
    focus: { kinds: ['ring', 'process'], nodes: 5, style: 'register', seconds: 20 },
    file: 'actors/vnode/state.js',
    of: 'isCatchingUp',
    plant: () => (state) => !state.complete,
    // A vnode normally stays complete when its node leaves.
    also: {
      file: 'actors/vnode/handoff/leftovers.js',
      of: 'dropPartition',
      plant: (dropPartition) => (state, turn) => {
        dropPartition(state, turn)
        if (!state.preference.includes(state.self.node)) state.complete = false
      },
    },
    found: ['the cluster is not whole'],
  },
]
