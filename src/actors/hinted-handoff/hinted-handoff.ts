// Hinted handoff (Dynamo 4.6): keeps writes for primaries that are not healthy, and delivers them when they are healthy again.
// Each node has one such actor.

import { unreachable } from '../../base/assert.js'
import type { Key } from '../../base/units.js'
import type { Address } from '../../protocol/address.js'
import type { Envelope, HintedHandoffMessage } from '../../protocol/envelope.js'
import { hintKey } from '../../protocol/hint.js'
import { firstRequest, type ObjectActor, readsNothing, type Turn } from '../actor.js'
import {
  countPage,
  hintsDue,
  nodesChanged,
  replicated,
  replicateFailed,
  ringChanged,
  rowsRead,
} from './deliver.js'
import { dropHints, dropPage, pauseHints } from './pause-and-drop.js'
import type { HintedHandoffState } from './state.js'
import { checkHints, fetchHint, storeHint } from './store.js'

export const hintedHandoffActor: ObjectActor<HintedHandoffState, HintedHandoffMessage> = {
  start(self: Address, turn: Turn): HintedHandoffState {
    return {
      self: self as Address<'hinted-handoff'>,
      ring: undefined,
      nodes: [],
      lastRequest: firstRequest(turn),
      owners: new Map(),
      deliveries: new Map(),
      deliveriesByHint: new Map(),
      paused: new Set(),
      drops: new Map(),
      counting: undefined,
      reportedAt: new Map(),
      deliveryDue: 0,
      damaged: 0,
      refused: 0,
      dropped: 0,
    }
  },

  reads(message: HintedHandoffMessage): Key | undefined {
    if (message.type === 'store-hint' || message.type === 'fetch-hint')
      return hintKey(message.owner, message.key)
    return readsNothing(message)
  },

  receive(state: HintedHandoffState, envelope: Envelope<HintedHandoffMessage>, turn: Turn): void {
    const message = envelope.message
    switch (message.type) {
      case 'store-hint':
        return storeHint(state, envelope, message, turn)
      case 'fetch-hint':
        return fetchHint(state, envelope, message, turn)
      case 'replicated':
        return replicated(state, envelope, turn)
      case 'replicate-failed':
        return replicateFailed(state, envelope, message, turn)
      // Counting, drops and deliveries each know the request numbers of their own pages.
      case 'rows-read':
        if (state.counting?.request === envelope.request)
          return countPage(state, state.counting, message, turn)
        if (state.ring !== undefined && dropPage(state, state.ring, envelope.request, message, turn)) return
        return rowsRead(state, envelope, message, turn)
      case 'hints-due':
        return hintsDue(state, turn)
      case 'pause-hints':
        return pauseHints(state, message, turn)
      case 'drop-hints':
        return dropHints(state, message, turn)
      case 'check-hints':
        return checkHints(state, envelope, turn)
      case 'nodes-changed':
        return nodesChanged(state, message, turn)
      case 'ring-changed':
        return ringChanged(state, message, turn)
    }
    return unreachable(message)
  },
}
