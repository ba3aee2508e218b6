// Chooses the nodes that get a coordinated put's version (coordinate.ts), and sends it to them.
//
// Each of the n primaries has one slot in the tally. A slot is filled either by its primary or by a fallback
// that stores a hint for it (Dynamo 4.6). The fallback is used from the start, or once the node that was
// asked drops out.

import type { NodeId, RequestId } from '../../base/units.js'
import { singleAddress, vnodeAddress } from '../../core/protocol/address.js'
import { backgroundHint } from '../../core/protocol/hint.js'
import { Copy, type Level, type Put } from '../../core/protocol/write.js'
import { countBits, hasSlot, noteFailed, notePrimaryLost } from '../../core/quorum/tally.js'
import { acceptsWrites, inLogOrder, isHealthy, majorityNeeded, nextFallback } from '../active-preference.js'
import { nextRequest, startCountOf, type VnodeTurn } from '../actor.js'
import type { Asked, PendingPut } from './pending.js'
import { reassign } from './stalled-slots.js'
import type { VnodeState } from './state.js'

/** Sends the version for every slot but this node's. The first `durable` nodes write through to the log. */
export function sendToOthers(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  durable: number,
  turn: VnodeTurn,
): void {
  const { list, tally } = pending
  const message = pending.envelope.message as Put
  let writers = durable
  const levelFor = (node: NodeId, primary: NodeId): Level => {
    const counts = message.pw === 0 || node === primary
    return counts && writers-- > 0 ? message.level : 'memory'
  }
  // Responsive nodes are asked first, so that they are the ones that write through.
  const late: Pick<Asked, 'slot' | 'node'>[] = []
  const primaries = list.slice(0, tally.n)
  for (const primary of message.exact ? inLogOrder(state, primaries) : primaries) {
    if (primary === state.self.node) continue
    const slot = list.indexOf(primary)
    if (!isHealthy(state, primary) && awaitedMajority(state, pending) > 0) {
      pending.heldSlots |= 1 << slot
      continue
    }
    const node = primary === message.fallbackFor ? state.self.node : nodeFor(state, pending, primary, late)
    if (node !== primary) notePrimaryLost(tally, slot)
    if (node === undefined) {
      giveUpSlot(state, pending, slot, turn)
    } else if (isHealthy(state, node) && !(pending.mayHedge && turn.peerLogs.hasStalled(node, turn.now))) {
      sendVersion(state, request, pending, slot, node, levelFor(node, primary), turn)
    } else {
      late.push({ slot, node })
    }
  }
  for (const { slot, node } of late) {
    sendVersion(state, request, pending, slot, node, levelFor(node, list[slot] as NodeId), turn)
  }
}

/**
 * Selects the node for a slot: the primary if it is healthy, otherwise a fallback, and otherwise the primary
 * if it accepts writes at all. The nodes in `chosen` have a slot, but have not been asked yet.
 */
function nodeFor(
  state: VnodeState,
  pending: PendingPut,
  primary: NodeId,
  chosen: readonly Pick<Asked, 'node'>[] = [],
): NodeId | undefined {
  if (isHealthy(state, primary) || (pending.tally.pw > 0 && acceptsWrites(state, primary))) return primary
  return fallbackFor(state, pending, chosen) ?? (acceptsWrites(state, primary) ? primary : undefined)
}

/** Returns the majority that must have the version before a fallback gets it, or 0 if none is awaited. */
function awaitedMajority(state: VnodeState, pending: PendingPut): number {
  const { list, tally, envelope } = pending
  if (pending.isSloppy || list.length === tally.n) return 0
  const majority = majorityNeeded(state, list, envelope.message as Put)
  // A failure counts even if its node comes back.
  pending.isSloppy = majority === 0
  return countBits(tally.stored) < majority ? majority : 0
}

/** Asks the paused primaries if the majority needs them. Once none is awaited, their slots get fallbacks. */
export function fillHeldSlots(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  turn: VnodeTurn,
): void {
  const { list, tally, asked, heldSlots } = pending
  const majority = awaitedMajority(state, pending)
  if (majority === 0) {
    pending.heldSlots = 0
    pending.writers &= ~heldSlots
  } else if (tally.n - countBits(heldSlots) >= majority) return
  for (const [slot, primary] of list.slice(0, tally.n).entries()) {
    const needsWriter = countBits(pending.writers | tally.durable) < tally.dw
    if (!hasSlot(needsWriter ? heldSlots : heldSlots & ~tally.stored, slot)) continue
    const node = majority === 0 ? nodeFor(state, pending, primary) : primary
    if (node !== primary) notePrimaryLost(tally, slot)
    if (node === undefined) giveUpSlot(state, pending, slot, turn)
    else if (!asked.some((each) => each.node === node))
      sendVersion(state, request, pending, slot, node, needsWriter ? pending.level : 'memory', turn)
  }
}

/**
 * Whether the version belongs to an exact bucket and is not durable yet. No fallback may get it, because the
 * hint could be the only copy that survives a crash, and would contradict a get (unwritable-get.ts).
 */
function isForPrimariesOnly({ envelope, tally }: PendingPut): boolean {
  return (envelope.message as Put).exact && countBits(tally.durable) < tally.dw
}

/** Called once the client has its response. */
export function sendDeferredHints(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  turn: VnodeTurn,
): void {
  for (let slot = 0; pending.hintsDeferred >>> slot !== 0; slot++) {
    if (!hasSlot(pending.hintsDeferred, slot)) continue
    const node = fallbackFor(state, pending)
    if (node === undefined) keepHint(state, pending, slot, turn)
    else {
      pending.tally.failed &= ~(1 << slot)
      sendVersion(state, request, pending, slot, node, 'memory', turn)
    }
  }
  pending.hintsDeferred = 0
}

function fallbackFor(
  state: VnodeState,
  pending: PendingPut,
  chosen: readonly Pick<Asked, 'node'>[] = [],
): NodeId | undefined {
  if (isForPrimariesOnly(pending)) return undefined
  const { list, tally, asked, envelope } = pending
  // A coordinator that is itself a fallback stores only one hint, for the primary that the gateway named.
  const isFallback = (envelope.message as Put).fallbackFor !== 0
  const taken = [...asked, ...chosen].map(({ node }) => node)
  return nextFallback(state, list, tally.n, isFallback ? [...taken, state.self.node] : taken)
}

/** Sends `replicate` to the slot's primary, or `store-hint` to a fallback. */
function sendVersion(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  slot: number,
  node: NodeId,
  level: Level,
  turn: VnodeTurn,
  neededForQuorum = false,
): void {
  const { key, hash } = pending.envelope.message as Put
  const object = pending.encoded
  const primary = pending.list[slot] as NodeId
  if (level !== 'memory' && (pending.tally.pw === 0 || node === primary)) pending.writers |= 1 << slot
  if (level !== 'memory' && pending.mayHedge) turn.peerLogs.noteAsked(node, level, turn.now)
  pending.asked.push({ node, slot, startCount: startCountOf(state, node), copy: 'none' })
  if (node === primary) {
    const copy = new Copy(key, hash, object, level)
    turn.send(vnodeAddress(node, state.self.partition), copy, request, pending.transitDeadline)
  } else {
    const hint = { type: 'store-hint', owner: primary, key, hash, object, level, neededForQuorum } as const
    turn.send(singleAddress('hinted-handoff', node), hint, request, pending.transitDeadline)
  }
}

/** Gives a slot to a fallback, if one is left, because its node will respond late or (if `isLost`) never. */
export function replaceNode(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  asked: Asked,
  isLost: boolean,
  turn: VnodeTurn,
): void {
  const { tally } = pending
  const { slot } = asked
  const bit = 1 << slot
  const wantsDurable = pending.level !== 'memory' && tally.dw > countBits(tally.durable)
  const isDone = (tally.stored & bit) !== 0 && (!wantsDurable || (tally.durable & bit) !== 0)
  const isReplaced = pending.asked.findLast((each) => each.slot === slot) !== asked
  const isPrimary = asked.node === pending.list[slot]
  if (isLost && isPrimary && (tally.primariesStored & bit) === 0) notePrimaryLost(tally, slot)
  if (isLost && isPrimary) pending.isSloppy = true
  if (isDone || isReplaced) return
  pending.writers &= ~bit
  pending.heldSlots &= ~bit
  if (awaitedMajority(state, pending) > 0) {
    pending.heldSlots |= bit
    return
  }
  const node = fallbackFor(state, pending)
  // With pw, the put keeps waiting for a primary that is merely slow.
  if (isPrimary && node !== undefined && tally.pw === 0) notePrimaryLost(tally, slot)
  if (node !== undefined) {
    sendVersion(state, request, pending, slot, node, wantsDurable ? pending.level : 'memory', turn)
  } else if (isLost) {
    giveUpSlot(state, pending, slot, turn)
  }
}

function giveUpSlot(state: VnodeState, pending: PendingPut, slot: number, turn: VnodeTurn): void {
  noteFailed(pending.tally, slot)
  keepHint(state, pending, slot, turn)
}

/**
 * Stores the hint on the coordinator itself, next to its own copy, when no fallback is left. This hint does
 * not count toward the quorum.
 */
export function keepHint(state: VnodeState, pending: PendingPut, slot: number, turn: VnodeTurn): void {
  if (!pending.hasResponded && isForPrimariesOnly(pending) && pending.list.length > pending.tally.n) {
    pending.hintsDeferred |= 1 << slot
    return
  }
  const owner = pending.list[slot] as NodeId
  // The version may no longer be sent. It is in the store or was superseded there, so anti-entropy will
  // update the primary.
  if (turn.now > pending.transitDeadline) {
    return turn.send(singleAddress('anti-entropy', state.self.node), { type: 'writes-missed', owner })
  }
  const hint = backgroundHint(owner, pending.envelope.message as Put, pending.encoded)
  // The response matches no pending request and is ignored.
  turn.send(
    singleAddress('hinted-handoff', state.self.node),
    hint,
    nextRequest(state),
    pending.transitDeadline,
  )
}

/**
 * Retries a hint that a fallback refused for lack of space, if the put cannot reach its quorum without it. On
 * the retry, the fallback stores the hint if its node has any space at all. Returns false if the hint is not
 * needed or has already been retried.
 */
export function retryHintForQuorum(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  asked: Asked,
  turn: VnodeTurn,
): boolean {
  const { tally } = pending
  const { node, slot } = asked
  const hopeful = ((1 << tally.n) - 1) & ~tally.failed & ~(1 << slot)
  if (countBits(tally.stored | hopeful) >= tally.w) return false
  if (hasSlot(pending.hintsRetried, slot)) return false
  pending.hintsRetried |= 1 << slot
  asked.node = 0
  sendVersion(state, request, pending, slot, node, pending.level, turn, true)
  return true
}

/** Replaces lost write-through nodes by asking replicas that have the version only in memory to log it. */
export function replaceWriters(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  turn: VnodeTurn,
): void {
  const { tally, level } = pending
  if (level === 'memory' || tally.dw === 0) return
  const { key, hash } = pending.envelope.message as Put
  for (const { node, slot } of pending.asked) {
    if (countBits(pending.writers | tally.durable) >= tally.dw) return
    const bit = 1 << slot
    // A replica that has refused would refuse again at once, for as long as its mailbox is full.
    if ((tally.failed & bit) !== 0) continue
    const isInMemory = (tally.stored & bit) !== 0 && ((tally.durable | pending.writers) & bit) === 0
    if (!isInMemory || node === state.self.node || node !== pending.list[slot] || !isHealthy(state, node))
      continue
    pending.writers |= bit
    const copy = new Copy(key, hash, pending.encoded, level)
    turn.send(vnodeAddress(node, state.self.partition), copy, request, pending.transitDeadline)
  }
}

export function fillStalledSlots(
  state: VnodeState,
  request: RequestId,
  pending: PendingPut,
  turn: VnodeTurn,
): void {
  if (pending.hasResponded || isForPrimariesOnly(pending)) return
  const level = pending.tally.dw === 0 ? 'memory' : pending.level
  for (let next = reassign(state, pending); next !== undefined; next = reassign(state, pending)) {
    sendVersion(state, request, pending, next.slot, next.node, level, turn)
  }
}
