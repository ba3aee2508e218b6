// Planted bugs in the hedges of puts (see bugs.mjs). Each has no effect unless a put is late or hedged.

import { back, lost, premature, tooFew } from './checks.mjs'

const shortPauses = { kinds: ['pause'], copies: 3, seconds: 10 }

export const hedgingBugs = [
  {
    name: "a put's timestamp ignores the writes of other gateways",
    file: 'actors/gateway/coordinated-put.js',
    of: 'nextPutTimestamp',
    plant:
      (nextPutTimestamp) =>
      (state, put, { wall }) =>
        nextPutTimestamp(state, put, { wall, latestStamp: () => 0 }),
    found: lost,
  },
  {
    name: 'a hedge starts a new put instead of another attempt',
    file: 'actors/gateway/hedged-puts.js',
    of: 'hedgeCoordinator',
    plant:
      (hedgeCoordinator) =>
      (state, pending, ...rest) => {
        const { attempt } = pending.put
        pending.put.attempt = 0
        const isHedged = hedgeCoordinator(state, pending, ...rest)
        if (!isHedged) pending.put.attempt = attempt
        return isHedged
      },
    found: ['a value stands twice', ...back],
    focus: { ...shortPauses, style: 'register', bucket: { w: 2 } },
  },
  {
    name: 'a second log counts before it has responded',
    file: 'actors/gateway/hedged-puts.js',
    of: 'hedgeLog',
    plant:
      (hedgeLog) =>
      (state, request, pending, ...rest) => {
        hedgeLog(state, request, pending, ...rest)
        pending.tally.durable |= pending.hedged
      },
    found: [...premature, ...tooFew],
    focus: { ...shortPauses, style: 'latest', bucket: { w: 2, dw: 2 } },
  },
]
