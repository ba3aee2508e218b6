// Planted bugs in clears: which keys count as cleared, and how they are dropped (see bugs.mjs).

import { lost } from './checks.mjs'

const focus = { kinds: ['clear', 'clear', 'kill', 'away', 'cut', 'process'] }

export const clearBugs = [
  {
    name: 'nodes store copies of cleared keys that come late',
    file: 'runtime/node-objects.js',
    of: 'NodeObjects.isCleared',
    plant: () => () => false,
    found: ['cleared keys are left'],
    focus,
  },
  {
    name: 'a clear also drops the keys that are written after it',
    file: 'runtime/shared/generations.js',
    of: 'ClearedKeys.has',
    plant: () =>
      function (key) {
        const bucket = key.slice(0, key.indexOf('\0')).replace(/#.*/, '')
        return this.generations.of(bucket) > 0
      },
    found: lost,
    focus,
  },
  {
    name: 'a node drops cleared keys from memory alone',
    near: 32,
    file: 'runtime/background/drops.js',
    of: 'Drops.sweepStore',
    plant: () =>
      function (sweep) {
        this.endSweep(sweep)
      },
    found: ['cleared keys are left'],
    focus: { kinds: ['clear', 'clear', 'process', 'power'] },
  },
]
