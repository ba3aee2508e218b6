// Computes a ring's initial plan, which assigns an owner to each partition (Dynamo 6.2, strategy 3: Q equal
// partitions, Q/S for each of S nodes). planning/rebalance.ts plans later changes.
//
// A replica group is a run of `span` adjacent partitions, whose owners are the replicas of the first. A
// failure domain is a zone, a host or a node. A group is violating if it contains one domain twice.
//
// Invariants: each member gets its share. If span * (share of the largest domain) <= Q, no group contains a
// domain twice, nor anything within that domain. Otherwise, as few groups as possible contain a node twice
// (test/core/ring/planning/members.ts has the proof for equal nodes). The plan is deterministic.

import { assert } from '../../base/assert.js'
import { seededRandom } from '../../base/random.js'
import type { NodeId } from '../../base/units.js'
import { Arrangement } from './planning/arrangement.js'
import { type Crew, chooseShares, crewOf, noMember, totalsOf, violatingRows } from './planning/members.js'

/**
 * The number of rounds in the block that a large ring repeats. It is large enough to spread the load of
 * failures, and small enough that many preference lists are equal and share an array. 65,536 partitions on 64
 * nodes then take 6 MB per thread instead of 33 MB.
 */
const blockRounds = 64

/** Returns the owner of each partition. `nodes` must be distinct, and all get the same weight. */
export function placeOwners(partitions: number, nodes: readonly NodeId[], copies: number): Uint16Array {
  const members = nodes.map((node) => ({ node, weight: 1, host: '', zone: '' }))
  const crew = crewOf(members, copies, partitions)
  return placeMembers(crew, partitions).map((member) => crew.nodes[member] as NodeId)
}

/** Returns the index of the member that owns each partition. */
export function placeMembers(crew: Crew, partitions: number): Uint16Array {
  const isPlain = crew.labels.length === 1 && new Set(crew.weights).size === 1
  // All rings of the same equally weighted nodes start with the same owners, so they can be concatenated as
  // safely as one of them wraps around.
  const blocks = Math.floor(partitions / crew.count / blockRounds) - 1
  const repeats = isPlain && crew.count > crew.span ? Math.max(0, blocks) : 0
  const blockLength = blockRounds * crew.count
  const owners = new Uint16Array(partitions)
  if (repeats > 0) {
    const block = placeRing(crew, blockLength)
    for (let i = 0; i < repeats; i++) owners.set(block, i * blockLength)
  }
  owners.set(placeRing(crew, partitions - repeats * blockLength), repeats * blockLength)
  return owners
}

/**
 * Builds one draft for each kind of failure domain, improves it by local search, and returns the draft with
 * the fewest violating groups.
 */
function placeRing(crew: Crew, partitions: number): Uint16Array {
  const shares = chooseShares(crew, partitions, new Int32Array(crew.count))
  const nobody = new Uint16Array(partitions).fill(noMember)
  const random = seededRandom(partitions, crew.count)
  const free = Array.from({ length: partitions - crew.span }, (_, i) => crew.span + i)
  const drafts: Arrangement[] = []
  // Try zones first, because separating zones also separates the hosts in them.
  for (const groups of crew.labels.toReversed()) {
    const draft = fillGroups(groupSequence(totalsOf(groups, shares), partitions, crew.span), groups, shares)
    if (crew.count > crew.span) {
      const improved = new Arrangement(crew, draft.slice(), nobody)
      improved.improve(free, random)
      drafts.push(improved)
      if (violatingRows(crew, improved.owners).every((rows) => rows === 0)) break
    }
    drafts.push(new Arrangement(crew, draft, nobody))
  }
  return bestOf(drafts).owners
}

/**
 * Returns the plan with the fewest replica groups that contain a node twice. Ties go to a plan that separates
 * hosts, then to one that separates zones, and then to the smallest sum of violating groups and moves.
 */
export function bestOf(drafts: readonly Arrangement[]): Arrangement {
  const ranked = drafts.map((draft) => ({
    draft,
    rank: rankOf(violatingRows(draft.crew, draft.owners), draft.moved().length),
  }))
  ranked.sort((a, b) => {
    const at = a.rank.findIndex((value, i) => value !== b.rank[i])
    return at < 0 ? 0 : (a.rank[at] as number) - (b.rank[at] as number)
  })
  const best = ranked[0]
  assert(best !== undefined, 'there is a plan')
  return best.draft
}

function rankOf([ofNodes = 0, ...ofGroups]: readonly number[], moves: number): readonly number[] {
  const rows = ofGroups.reduce((sum, each) => sum + each, 0)
  return [ofNodes, ...ofGroups.map((each) => Math.min(each, 1)), rows + moves]
}

/**
 * Returns the failure domain of each partition. The ring is divided into one round per partition of the
 * largest domain, with lengths as equal as possible. If the rounds would be shorter than a replica group, all
 * but the last get that length instead.
 *
 * The domains, largest first, fill the first position of every round, then the second position, and so on. A
 * smaller domain thus occupies one position in each of several consecutive rounds, and skips a round where it
 * spills over into the next position. Its partitions are therefore at least a group's length apart wherever
 * the rounds are that long.
 */
function groupSequence(totals: Int32Array, partitions: number, span: number): Int32Array {
  const order = [...totals.keys()].sort((a, b) => (totals[b] as number) - (totals[a] as number) || a - b)
  const largest = Math.max(...totals)
  const fits = largest * span <= partitions
  const length = fits ? Math.floor(partitions / largest) : span
  const rounds = fits ? largest : Math.floor(partitions / span)
  const rest = partitions - rounds * length
  // The remaining partitions either lengthen the rounds or form the last round.
  const startOf = (round: number) => round * length + (fits ? Math.min(round, rest) : 0)
  const cellsOf = (column: number) => {
    if (fits) return column < length ? rounds : rest
    return column < rest ? rounds + 1 : rounds
  }
  const sequence = new Int32Array(partitions)
  let next = 0
  let left = 0
  for (let column = 0; column < (fits ? length + 1 : length); column++) {
    for (let round = 0; round < cellsOf(column); round++) {
      while (left === 0) left = totals[order[next++] as number] as number
      sequence[startOf(round) + column] = order[next - 1] as number
      left--
    }
  }
  return sequence
}

/**
 * Assigns each domain's partitions to its members, always choosing the member that is furthest behind its
 * share.
 */
function fillGroups(sequence: Int32Array, groups: Int32Array, shares: Int32Array): Uint16Array {
  const totals = totalsOf(groups, shares)
  const placed = new Int32Array(totals.length)
  const given = new Int32Array(shares.length)
  return Uint16Array.from(sequence, (group) => {
    placed[group] = (placed[group] as number) + 1
    const part = (placed[group] as number) / (totals[group] as number)
    let chosen = -1
    let furthest = Number.NEGATIVE_INFINITY
    for (let member = 0; member < shares.length; member++) {
      const share = shares[member] as number
      if (groups[member] !== group || given[member] === share) continue
      const behind = part * share - (given[member] as number)
      if (behind <= furthest) continue
      furthest = behind
      chosen = member
    }
    given[chosen] = (given[chosen] as number) + 1
    return chosen
  })
}
