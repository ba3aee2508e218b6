// Preference lists, Dynamo 4.3: the owner of a partition, then clockwise every other node of the ring, each once. The first n
// nodes are the primaries of a key, the others its fallbacks (4.6).
//
// Invariants: a list names every node of the ring once and begins with the owner; nodes without partitions come last, by
// number. The lists depend on the ring alone, not on which nodes are up. They are made once for each ring: a call costs a
// comparison and two array reads.

import type { NodeId, Partition } from '../../base/units.js'
import type { Ring } from './ring.js'

type Lists = readonly (readonly NodeId[])[]

/** The preference list by the next ring; today's when the ring does not change. */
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
// Mostly the ring of the next call too: a WeakMap look-up costs more than the rest.
let recentRing: Ring | undefined
let recentLists: Lists = []

/** All nodes in the order in which they hold `partition`, 0 <= partition < Q. The array is shared: do not change it. */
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
 * From the last partition back: a list is the partition's owner, then the next partition's list without that owner. Equal lists
 * are one array: a periodic ring has few, and 65,536 arrays of 64 nodes would take 33 MB a thread.
 */
function makeLists(ring: Pick<Ring, 'partitions' | 'nodes' | 'owners'>): Lists {
  const lists = new Array<readonly NodeId[]>(ring.partitions)
  const distinct: (readonly NodeId[])[] = []
  const numberByText = new Map<string, number>()
  // From list number * 2^16 + owner to the number of the list that follows.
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

/** The list of a walk that begins at partition 0: owners in order, then nodes without partitions. */
function listAtWrap(ring: Pick<Ring, 'nodes' | 'owners'>): readonly NodeId[] {
  const seen = new Set<NodeId>(ring.owners)
  for (const node of ring.nodes) seen.add(node)
  return [...seen]
}
