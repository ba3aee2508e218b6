// Planted bugs that each omit one rule of the decider protocol (see bugs.mjs).

import { misreported, tooFew } from './checks.mjs'

const found = ['an exact bucket is not linearizable']
const focus = {
  style: 'exact',
  kinds: ['kill', 'pause', 'cut', 'isolate', 'loss', 'tail', 'clock', 'clog'],
  copies: 3,
  nodes: 4,
  readsMemory: false,
}
const always = () => () => true
const term = 'actors/vnode/term.js'
const underStalls = { underStalls: true, found: [...found, 'a count is wrong'] }

function mistakes(actual, assumed) {
  const plant = (outcomeOf) => (write, inherited) => {
    const outcome = outcomeOf(write, inherited)
    return outcome === actual ? assumed : outcome
  }
  return { ...underStalls, file: 'core/versions/lineage.js', of: 'outcomeOf', plant }
}

export const decidingBugs = [
  {
    name: 'before a decision the gateway reads one replica too few',
    breaks: 'quorum',
    focus: { ...focus, kinds: ['isolate', 'cut', 'split', 'loss'], nodes: 3, seconds: 15 },
    file: 'actors/gateway/decided.js',
    of: 'responsesNeeded',
    plant:
      (responsesNeeded) =>
      (...all) =>
        Math.max(1, responsesNeeded(...all) - 1),
    found: tooFew,
  },
  {
    name: 'before a decision the gateway reads the memory of only one replica',
    breaks: 'quorum',
    focus: { ...focus, readsMemory: true },
    file: 'runtime/shared/shared-reads.js',
    of: 'SharedReads.primaryCopies',
    plant: (primaryCopies) =>
      function (...all) {
        return primaryCopies.apply(this, all)?.map((_copy, _slot, copies) => copies.at(-1))
      },
    found: misreported,
  },
  { name: 'a decider answers after its term', underStalls: true, file: term, of: 'isInTerm', plant: always },
  {
    name: 'a put that may have been decided is sent again',
    file: 'actors/gateway/decided.js',
    of: 'deciderLost',
    plant: (deciderLost) => (state, request, pending, turn) =>
      deciderLost(state, request, { ...pending, mayHaveEffect: false }, turn),
    focus: { ...focus, seconds: 15, triggers: true },
  },
  { name: 'an inquiry retries a write that was applied', ...mistakes('won', 'lost') },
  { name: 'an inquiry retries a write whose outcome is hidden', ...mistakes('hidden', 'lost') },
  { name: 'an inquiry acknowledges a write that has lost', ...mistakes('lost', 'won') },
  {
    name: 'a put is sent again as soon as its decider is slow',
    ...underStalls,
    file: 'actors/gateway/decided.js',
    of: 'isFencedOff',
    plant: always,
  },
  {
    name: 'a former replica keeps the word',
    file: term,
    of: 'releaseWord',
    plant: () => () => {},
    found: ['the cluster is not whole', ...found],
    focus: { ...focus, kinds: ['ring', 'kill', 'pause'], seconds: 15, triggers: true },
  },
  {
    name: 'a decider says that a key is absent as soon as it finds nothing',
    focus: { ...focus, kinds: ['kill', 'isolate'], nodes: 3, seconds: 15, triggers: true },
    file: 'actors/vnode/conditional-puts.js',
    of: 'staysAbsent',
    plant: always,
  },
  {
    name: 'plain puts pass the decider by',
    breaks: 'quorum',
    file: 'core/protocol/write.js',
    of: 'isDecided',
    plant: (isDecided) => (put) => isDecided(put.exact ? { ...put, exact: false } : put),
    found: tooFew,
  },
].map((bug) => ({ found, focus, ...bug }))
