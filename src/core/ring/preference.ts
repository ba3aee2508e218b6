// Preference lists (Dynamo 4.3). A partition's list starts with its owner, followed clockwise by every other
// node of the ring. The first n nodes are a key's primaries, and the others are its fallbacks (4.6).
//
// Invariants: a list contains every node of the ring exactly once, and starts with the owner. Nodes without
// partitions come last, in order of ID. The lists depend only on the ring, not on which nodes are up. They
// are computed once per ring, so a call costs one comparison and two array reads.

import type { NodeId, Partition } from '../../base/units.js'
import type { Ring } from './ring.js'

type Lists = readonly (readonly NodeId[])[]

/** Returns the preference list in the next ring, or the current list if no ring change is in progress. */
export function preferenceAfter(ring: Ring, partition: Partition): readonly NodeId[] {
  return ring.change === undefined
    ? preferenceList(ring, partition)
    : (listsAfter(ring)[partition] as readonly NodeId[])
}

const afterByChange = new WeakMap<Uint16Array, Lists>()

function listsAfter(ring: Ring): Lists {
  const owners = ring.change?.owners ?? ring.owners
  let lists = afterByChange.get(owners)
  if (lists === undefined) {
    lists = makeLists({ partitions: ring.partitions, nodes: ring.nodes, owners })
    afterByChange.set(owners, lists)
  }
  return lists
}

const listsByRing = new WeakMap<Ring, Lists>()
// Cache the last ring, which the next call nearly always uses too. A WeakMap lookup would cost more than the
// rest of the call.
let recentRing: Ring | undefined
let recentLists: Lists = []

/**
 * Returns all nodes in order of preference for `partition`, where 0 <= partition < Q. The array is shared and
 * must not be modified.
 */
export function preferenceList(ring: Ring, partition: Partition): readonly NodeId[] {
  if (ring !== recentRing) loadLists(ring)
  return recentLists[partition] as readonly NodeId[]
}

function loadLists(ring: Ring): void {
  let lists = listsByRing.get(ring)
  if (lists === undefined) {
    const { change } = ring
    lists = makeLists(ring)
    if (change !== undefined) {
      const after = listsAfter(ring)
      lists = lists.map((list, partition) =>
        change.moved[partition] === 1 ? (after[partition] as readonly NodeId[]) : list,
      )
    }
    listsByRing.set(ring, lists)
  }
  recentRing = ring
  recentLists = lists
}

/**
 * Builds the lists backwards from the last partition. Each list is the partition's owner, followed by the
 * next partition's list without that owner. Equal lists share one array: a periodic ring has few distinct
 * lists, whereas 65,536 arrays of 64 nodes would take 33 MB per thread.
 */
function makeLists(ring: Pick<Ring, 'partitions' | 'nodes' | 'owners'>): Lists {
  const lists = new Array<readonly NodeId[]>(ring.partitions)
  const distinct: (readonly NodeId[])[] = []
  const numberByText = new Map<string, number>()
  // Memoizes `list number * 2^16 + owner` to the number of the resulting list.
  const steps = new Map<number, number>()

  const intern = (list: readonly NodeId[]): number => {
    const text = String.fromCharCode(...list)
    const known = numberByText.get(text)
    if (known !== undefined) return known
    distinct.push(list)
    numberByText.set(text, distinct.length - 1)
    return distinct.length - 1
  }

  let number = intern(listAtWrap(ring))
  for (let partition = ring.partitions - 1; partition >= 0; partition--) {
    const owner = ring.owners[partition] as NodeId
    const step = number * 0x1_0000 + owner
    let next = steps.get(step)
    if (next === undefined) {
      const after = distinct[number] as readonly NodeId[]
      next = intern([owner, ...after.filter((node) => node !== owner)])
      steps.set(step, next)
    }
    number = next
    lists[partition] = distinct[number] as readonly NodeId[]
  }
  return lists
}

/** Returns the list of a walk from partition 0: the owners in order, then the nodes without partitions. */
function listAtWrap(ring: Pick<Ring, 'nodes' | 'owners'>): readonly NodeId[] {
  const seen = new Set<NodeId>(ring.owners)
  for (const node of ring.nodes) seen.add(node)
  return [...seen]
}
