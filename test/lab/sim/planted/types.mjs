// Planted bugs in counters and sets (see bugs.mjs).

const wrong = ['a count is wrong']
const focus = { style: 'counting' }

export const typeBugs = [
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
