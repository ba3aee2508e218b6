// The first plan of a ring: the owner of each partition (Dynamo 6.2, strategy 3: Q equal partitions, Q/S for each of S nodes).
// planning/rebalance.ts plans changes.
//
// Invariants: each member gets its share. When span * (share of the largest group) <= Q, no row names a group twice, nor
// anything within one; a group is a zone, a host or a node. Otherwise as few rows as possible name a node twice
// (test/core/ring/planning/members.ts has the proof for equal nodes). Same input, same plan.

import { assert } from '../../base/assert.js'
import { seededRandom } from '../../base/random.js'
import type { NodeId } from '../../base/units.js'
import { Arrangement } from './planning/arrangement.js'
import { type Crew, chooseShares, crewOf, noMember, totalsOf, violatingRows } from './planning/members.js'

/**
 * Rounds of a block that a large ring repeats. Enough to spread failures, and few enough for the preference lists, of which
 * equal ones are one array: 65,536 partitions on 64 nodes take 6 MB a thread, not 33.
 */
const blockRounds = 64

/** Returns the owner of each partition. `nodes` are distinct, and equal in weight. */
export function placeOwners(partitions: number, nodes: readonly NodeId[], copies: number): Uint16Array {
  const members = nodes.map((node) => ({ node, weight: 1, host: '', zone: '' }))
  const crew = crewOf(members, copies, partitions)
  return placeMembers(crew, partitions).map((member) => crew.nodes[member] as NodeId)
}

/** Returns the member of each partition. */
export function placeMembers(crew: Crew, partitions: number): Uint16Array {
  const isPlain = crew.labels.length === 1 && new Set(crew.weights).size === 1
  // All rings of the same equal nodes begin with the same owners, so one can follow another wherever it can follow itself.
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

/** One draft for each kind of label, and what a search makes of it; the one with the fewest violating rows wins. */
function placeRing(crew: Crew, partitions: number): Uint16Array {
  const shares = chooseShares(crew, partitions, new Int32Array(crew.count))
  const nobody = new Uint16Array(partitions).fill(noMember)
  const random = seededRandom(partitions, crew.count)
  const free = Array.from({ length: partitions - crew.span }, (_, i) => crew.span + i)
  const drafts: Arrangement[] = []
  // Zones first: what keeps zones apart keeps apart the hosts in them.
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
 * The plan with the fewest rows that name a node twice. Among equals the first that keeps hosts apart, then zones, then the one with the
 * fewest spoilt rows and moves together.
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
 * The group of each partition. There are as many rounds as the largest group has partitions, as equal as possible. If they
 * would be shorter than a row, all but the last are as long as a row. Groups, the largest first, fill the first position of all
 * rounds, then the second. A smaller group has one position in each of some rounds in succession; where it runs over into the next
 * position it has skipped a round. So its gaps are as long as a row where rounds are.
 */
function groupSequence(totals: Int32Array, partitions: number, span: number): Int32Array {
  const order = [...totals.keys()].sort((a, b) => (totals[b] as number) - (totals[a] as number) || a - b)
  const largest = Math.max(...totals)
  const fits = largest * span <= partitions
  const length = fits ? Math.floor(partitions / largest) : span
  const rounds = fits ? largest : Math.floor(partitions / span)
  const rest = partitions - rounds * length
  // The remaining partitions make rounds longer, or form the last round.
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

/** Within a group, the member that is furthest behind its share comes next. */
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
