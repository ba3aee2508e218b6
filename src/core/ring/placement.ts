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
import {
  chooseShares,
  compareRanks,
  type MemberSet,
  memberSetOf,
  noMember,
  totalsOf,
  violatingGroups,
} from './planning/members.js'

/**
 * The number of rounds in the block that a large ring repeats. It is large enough to spread the load of
 * failures, and small enough that many preference lists are equal and share an array. 65,536 partitions on 64
 * nodes then take 6 MB per thread instead of 33 MB.
 */
const blockRounds = 64

/** Returns the owner of each partition. `nodes` must be distinct, and all get the same weight. */
export function placeOwners(partitions: number, nodes: readonly NodeId[], replicaCount: number): Uint16Array {
  const members = nodes.map((node) => ({ node, weight: 1, host: '', zone: '' }))
  const memberSet = memberSetOf(members, replicaCount, partitions)
  return placeMembers(memberSet, partitions).map((member) => memberSet.nodes[member] as NodeId)
}

/** Returns the index of the member that owns each partition. */
export function placeMembers(memberSet: MemberSet, partitions: number): Uint16Array {
  const isPlain = memberSet.labels.length === 1 && new Set(memberSet.weights).size === 1
  // All rings of the same equally weighted nodes start with the same owners, so they can be concatenated as
  // safely as one of them wraps around.
  const blocks = Math.floor(partitions / memberSet.count / blockRounds) - 1
  const repeats = isPlain && memberSet.count > memberSet.span ? Math.max(0, blocks) : 0
  const blockLength = blockRounds * memberSet.count
  const owners = new Uint16Array(partitions)
  if (repeats > 0) {
    const block = placeRing(memberSet, blockLength)
    for (let i = 0; i < repeats; i++) owners.set(block, i * blockLength)
  }
  owners.set(placeRing(memberSet, partitions - repeats * blockLength), repeats * blockLength)
  return owners
}

/**
 * Builds one draft for each kind of failure domain, improves it by local search, and returns the draft with
 * the fewest violating groups.
 */
function placeRing(memberSet: MemberSet, partitions: number): Uint16Array {
  const shares = chooseShares(memberSet, partitions, new Int32Array(memberSet.count))
  const nobody = new Uint16Array(partitions).fill(noMember)
  const random = seededRandom(partitions, memberSet.count)
  const free = Array.from({ length: partitions - memberSet.span }, (_, i) => memberSet.span + i)
  const drafts: Arrangement[] = []
  // Try zones first, because separating zones also separates the hosts in them.
  for (const domains of memberSet.labels.toReversed()) {
    const draft = fillDomains(
      domainSequence(totalsOf(domains, shares), partitions, memberSet.span),
      domains,
      shares,
    )
    if (memberSet.count > memberSet.span) {
      const improved = new Arrangement(memberSet, draft.slice(), nobody)
      improved.improve(free, random)
      drafts.push(improved)
      if (violatingGroups(memberSet, improved.owners).every((violations) => violations === 0)) break
    }
    drafts.push(new Arrangement(memberSet, draft, nobody))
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
    rank: rankOf(violatingGroups(draft.memberSet, draft.owners), draft.moved().length),
  }))
  ranked.sort((a, b) => compareRanks(a.rank, b.rank))
  const best = ranked[0]
  assert(best !== undefined, 'there is a plan')
  return best.draft
}

function rankOf([ofNodes = 0, ...ofDomains]: readonly number[], moves: number): readonly number[] {
  const violations = ofDomains.reduce((sum, each) => sum + each, 0)
  return [ofNodes, ...ofDomains.map((each) => Math.min(each, 1)), violations + moves]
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
function domainSequence(totals: Int32Array, partitions: number, span: number): Int32Array {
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

/** Assigns each domain's partitions to its members, always choosing the member furthest behind its share. */
function fillDomains(sequence: Int32Array, domains: Int32Array, shares: Int32Array): Uint16Array {
  const totals = totalsOf(domains, shares)
  const placed = new Int32Array(totals.length)
  const given = new Int32Array(shares.length)
  return Uint16Array.from(sequence, (domain) => {
    placed[domain] = (placed[domain] as number) + 1
    const part = (placed[domain] as number) / (totals[domain] as number)
    let chosen = -1
    let furthest = Number.NEGATIVE_INFINITY
    for (let member = 0; member < shares.length; member++) {
      const share = shares[member] as number
      if (domains[member] !== domain || given[member] === share) continue
      const behind = part * share - (given[member] as number)
      if (behind <= furthest) continue
      furthest = behind
      chosen = member
    }
    given[chosen] = (given[chosen] as number) + 1
    return chosen
  })
}
