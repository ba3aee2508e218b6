// The planted bugs. Each replaces one function (`file`, `of`) in a copy of the build, and `plant` derives the
// faulty function from the correct one (see scripts/copy-build.mjs). One of the checks in `found` must detect
// it. Many were real bugs in ringspun, Riak, Cassandra and others. If a function no longer exists, the test
// fails with its name.
//
// - `focus` restricts the runs to certain kinds of faults or a certain number of replicas, for bugs that the
//   usual mix triggers too rarely.
// - `also` replaces a second function, for a bug that has no effect unless both are faulty.
// - `underStalls` runs the simulation of stalls (../stalls.mjs) instead of the usual plans.
// - `breaks` is 'durability' if a node acknowledges a copy that it does not store or keep, and 'quorum' if a
//   request counts too few replicas, or ones that must not count. Any 20 consecutive seeds must find the bug.
// - `near` is the seed at which the search for another bug starts. Earlier seeds are tried last.
//
// A bug without `breaks` gets triggered faults only if its `focus` sets `triggers`, so that a new trigger
// does not invalidate its seed.

import { clearBugs } from './clears.mjs'
import { countBugs } from './counts.mjs'
import { decidingBugs } from './deciding.mjs'
import { placeBugs } from './handoff.mjs'
import { hedgingBugs } from './hedging.mjs'
import { listBugs } from './lists.mjs'
import { mergingBugs } from './merging.mjs'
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
  ...hedgingBugs,
]

/** The original and the current implementation at each patched location, by file and name. */
const places = new Map()

const patchesOf = (bug) => (bug.also === undefined ? [bug] : [bug, bug.also])

/**
 * Returns the patches for scripts/copy-build.mjs: a switch at the location of each bug. One copy thus serves
 * all bugs, and V8 compiles it only once.
 */
export function plants() {
  const all = {}
  for (const { file, of } of bugs.flatMap(patchesOf))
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

/** Enables this bug, and disables all others. */
export function switchOn(bug) {
  switchOff()
  for (const { file, of, plant } of patchesOf(bug)) {
    const place = places.get(`${file} ${of}`)
    place.now = plant(place.right)
  }
}

/** Disables all bugs. */
export function switchOff() {
  for (const place of places.values()) place.now = place.right
}
