// Planted bugs in counters and sets (see bugs.mjs).

const wrong = ['a count is wrong']
const focus = { style: 'counting' }

/** A term of 0 skips the check that the decider is still in its term. */
const afterTerm = {
  file: 'actors/vnode/put-outcome.js',
  of: 'quorumReached',
  plant: (quorumReached) => (state, pending, turn) => {
    const { exact, change } = pending.envelope.message
    const isMergeable = !exact && change === 'operation' && pending.response === undefined
    quorumReached(state, isMergeable ? { ...pending, term: 0 } : pending, turn)
  },
}

export const typeBugs = [
  { name: 'a replaced decider returns the number of its increment', ...afterTerm, found: wrong },
  { name: 'a replaced decider reports that it has added a member', ...afterTerm, found: ['two have won'] },
  {
    name: 'a merge of two counts keeps the stored one',
    file: 'core/crdt/merge-values.js',
    of: 'mergeValues',
    plant: () => (stored) => stored,
    focus,
    found: [...wrong, 'replicas differ'],
  },
  {
    name: 'an addition that is tried again counts twice',
    file: 'core/crdt/counter.js',
    of: 'add',
    plant: (add) => (items, name, operation, event) => add(items, name, { ...operation, id: '' }, event),
    found: wrong,
    focus: { ...focus, seconds: 15, triggers: true },
  },
]
