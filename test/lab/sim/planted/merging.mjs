// Planted bugs in the merging of objects from another host (see bugs.mjs).

import { latestOf } from '../../../../dist/core/versions/merge.js'
import { differ, lost } from './checks.mjs'

export const mergingBugs = [
  {
    name: 'an object of another host replaces the stored one',
    file: 'actors/vnode/merged-version.js',
    of: 'mergeWith',
    plant: (mergeWith) => (state, _local, incoming) => mergeWith(state, undefined, incoming),
    found: differ,
    focus: { style: 'merging' },
  },
  {
    name: 'of the values of two hosts only the latest stays',
    file: 'actors/vnode/merged-version.js',
    of: 'mergeWith',
    plant:
      (mergeWith) =>
      (...all) => {
        const merged = mergeWith(...all)
        return { clock: merged.clock, siblings: [latestOf(merged)] }
      },
    found: lost,
    focus: { style: 'merging' },
  },
]
