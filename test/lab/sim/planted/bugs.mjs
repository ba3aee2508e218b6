// Planted bugs. Each replaces one function (`file`, `of`) in a copy of the build: `plant` makes the wrong function from
// the right one (scripts/copy-build.mjs). One of the checks in `found` must find it. Many were real bugs of ringspun,
// Riak, Cassandra and others. When a function does not exist any more, the test fails with its name.
//
// `focus`: runs use these kinds of faults, or this number of copies, because the usual mix meets the bug too rarely.
// `near`: the hunt begins at this seed, and tries the earlier ones last.

import { clearBugs } from './clears.mjs'
import { countBugs } from './counts.mjs'
import { decidingBugs } from './deciding.mjs'
import { listBugs } from './lists.mjs'
import { mergingBugs } from './merging.mjs'
import { placeBugs } from './places.mjs'
import { readBugs } from './reads.mjs'
import { recoveryBugs } from './recovery.mjs'
import { typeBugs } from './types.mjs'
import { versionBugs } from './versions.mjs'
import { writeBugs } from './writes.mjs'

export const bugs = [
  ...versionBugs,
  ...writeBugs,
  ...readBugs,
  ...placeBugs,
  ...recoveryBugs,
  ...clearBugs,
  ...countBugs,
  ...listBugs,
  ...decidingBugs,
  ...typeBugs,
  ...mergingBugs,
]

/** The function or class that stands at each place now, by file and name. */
const places = new Map()

/** For scripts/copy-build.mjs: a switch in the place of each bug. So one copy serves all bugs, and V8 compiles it once. */
export function plants() {
  const all = {}
  for (const { file, of } of bugs)
    all[file] = { ...all[file], [of]: (right) => switchOf(`${file} ${of}`, right) }
  return all
}

function switchOf(name, right) {
  const place = { right, now: right }
  places.set(name, place)
  return function (...given) {
    return new.target === undefined ? place.now.apply(this, given) : new place.now(...given)
  }
}

/** From now on the copy has this bug, and no other. */
export function switchOn({ file, of, plant }) {
  switchOff()
  const place = places.get(`${file} ${of}`)
  place.now = plant(place.right)
}

/** From now on the copy has no bug. */
export function switchOff() {
  for (const place of places.values()) place.now = place.right
}
