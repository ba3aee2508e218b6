// Planted bugs in counters and sets (see bugs.mjs).

const wrong = ['a count is wrong']
const focus = { style: 'counting' }

export const typeBugs = [
  {
    name: 'a replaced decider acknowledges an operation because its effect merges',
    file: 'actors/vnode/put-outcome.js',
    of: 'quorumReached',
    plant: (quorumReached) => (state, pending, turn) => {
      const { exact, change } = pending.envelope.message
      const isMergeable = !exact && change === 'operation' && pending.response === undefined
      // A term of 0 skips the check that the decider is still in its term.
      quorumReached(state, isMergeable ? { ...pending, term: 0 } : pending, turn)
    },
    found: [...wrong, 'two have won'],
  },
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
