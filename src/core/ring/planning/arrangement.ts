// A plan under construction: the owner of each partition, and a single cost that measures the plan's quality.
// After the first draft, planning only swaps pairs of owners, so the shares do not change.
//
// The cost has three parts, each of which outweighs the following ones:
//
// - Clashes of nodes, then of hosts, then of zones. Two partitions clash if their owners share a failure
//   domain, once for each replica group (`span` adjacent partitions) that contains both.
// - Moves, which are partitions whose new owner does not hold the data yet.
// - Adjacencies. Two members are adjacent if one is 1 to `span` positions before the other, which would take
//   over from it on failure. Even adjacencies spread a failed node's load over all other nodes (Dynamo 4.2).
//
// Invariant: the plan is deterministic, because randomness is injected and the search is bounded by a number
// of attempts.

import { type Random, randomBelow, shuffled } from '../../../base/random.js'
import type { Partition } from '../../../base/units.js'
import { countsOf, type MemberSet, noMember } from './members.js'

/** The cost of a clash of nodes, of hosts and of zones. */
const clashPrices = [2 ** 44, 2 ** 34, 2 ** 24] as const
const movePrice = 2 ** 14
/**
 * The cost of the first adjacency of two members that are expected to be adjacent once. Pairs expected to be
 * adjacent more often cost less.
 */
const adjacencyPrice = 16

/** How many swaps to try for removing clashes, per partition and in total. */
const clashTries = 1000
const clashTriesMax = 3_000_000
/** The number of swap partners to evaluate for a clashing partition before choosing the best. */
const partnersMax = 128
/** The tabu tenure: for this many steps, a partition swapped because of a clash cannot be a partner. */
const tabuSteps = 4
/** The number of swaps to try for reducing moves and uneven adjacencies, per free partition and in total. */
const evenTries = 100
const evenTriesMax = 400_000

export class Arrangement {
  /** The costs of sharing a replica group and of adjacency, per member pair at `one * count + other`. */
  readonly #clash: Float64Array
  readonly #price: Float64Array
  /**
   * For each pair, how often `other` follows `one` within `span`. The second half counts how often it follows
   * directly, which makes it the next coordinator.
   */
  readonly #adjacencies: Int32Array
  /** No swap lowers the cost of the adjacencies by more than this. */
  #savingMax = 0

  constructor(
    readonly memberSet: MemberSet,
    /** The member index of each partition's owner, or `noMember`. */
    readonly owners: Uint16Array,
    /** The owners that currently hold the data. */
    readonly before: Uint16Array,
  ) {
    const { count, labels, span } = memberSet
    const pairs = count * count
    const shares = countsOf(owners, memberSet)
    this.#clash = new Float64Array(pairs)
    this.#price = new Float64Array(pairs)
    this.#adjacencies = new Int32Array(2 * pairs)
    for (let pair = 0; pair < pairs; pair++) {
      const [one, other] = [Math.floor(pair / count), pair % count]
      for (const [level, label] of labels.entries()) {
        if (label[one] !== label[other]) continue
        this.#clash[pair] = (this.#clash[pair] as number) + (clashPrices[level] as number)
      }
      const expected = ((shares[one] as number) * (shares[other] as number) * span) / owners.length
      this.#price[pair] = Math.ceil(adjacencyPrice / Math.max(1 / 4, expected))
      // A node cannot take over from itself, so its recurrence after `span` positions costs as much as many
      // adjacencies.
      if (one === other && count > span + 1)
        this.#adjacencies[pair] = 2 + Math.ceil((2 * owners.length * span) / pairs)
    }
    for (let at = 0; at < owners.length; at++) {
      for (let distance = 1; distance <= span; distance++) {
        this.#countAdjacency(
          owners[at] as number,
          owners[(at + distance) % owners.length] as number,
          distance,
          1,
        )
      }
    }
  }

  /** Adds or removes an adjacency, and returns the change in cost. */
  #countAdjacency(one: number, other: number, distance: number, sign: 1 | -1): number {
    const { span, count } = this.memberSet
    if (one >= count || other >= count) return 0
    const adjacencies = this.#adjacencies
    const pair = one * count + other
    const near = adjacencies[pair] as number
    adjacencies[pair] = near + sign
    // A pair's cost is the square of its number of adjacencies.
    let growth = 2 * near * sign + 1
    if (distance === 1) {
      const next = adjacencies[pair + count * count] as number
      adjacencies[pair + count * count] = next + sign
      growth += 2 * next * sign + 1
    }
    return growth * (this.#price[pair] as number) + sign * (this.#clash[pair] as number) * (span - distance)
  }

  /** Adds or removes all of one partition's contributions, and returns the change in cost. */
  #count(at: Partition, sign: 1 | -1): number {
    const { owners } = this
    const { length } = owners
    const owner = owners[at] as number
    let growth = this.hasMoved(at) ? sign * movePrice : 0
    for (let distance = 1; distance <= this.memberSet.span; distance++) {
      const left = at - distance < 0 ? at - distance + length : at - distance
      const right = at + distance >= length ? at + distance - length : at + distance
      growth += this.#countAdjacency(owners[left] as number, owner, distance, sign)
      growth += this.#countAdjacency(owner, owners[right] as number, distance, sign)
    }
    return growth
  }

  /** Assigns a partition to a member, and returns the change in cost. */
  give(at: Partition, member: number): number {
    const growth = this.#count(at, -1)
    this.owners[at] = member
    return growth + this.#count(at, 1)
  }

  /** Swaps two owners, and returns the change in cost. Repeating the call undoes it. */
  #swap(one: Partition, other: Partition): number {
    const owner = this.owners[one] as number
    return this.give(one, this.owners[other] as number) + this.give(other, owner)
  }

  /**
   * Returns a lower bound of a swap's change in cost. Most swaps add a clash or a move, and this rules them
   * out several times faster than making and undoing them.
   */
  #growthMin(one: Partition, other: Partition): number {
    return this.#growthAt(one, other) + this.#growthAt(other, one) - this.#savingMax
  }

  /** Returns the change in the cost of the clashes and the move of `at`, if it is swapped with `partner`. */
  #growthAt(at: Partition, partner: Partition): number {
    const { owners } = this
    const { length } = owners
    const { span, count } = this.memberSet
    const clash = this.#clash
    const from = owners[at] as number
    const to = owners[partner] as number
    const former = this.before[at]
    let growth = from === former ? movePrice : to === former ? -movePrice : 0
    for (let offset = 1 - span; offset < span; offset++) {
      let near = at + offset
      if (near < 0) near += length
      else if (near >= length) near -= length
      if (offset === 0 || near === partner) continue
      const row = (owners[near] as number) * count
      growth += ((clash[row + to] as number) - (clash[row + from] as number)) * (span - Math.abs(offset))
    }
    return growth
  }

  /** A swap removes 4 * (span + 1) adjacencies, and each saves at most twice its pair's count and price. */
  #boundSavings(): void {
    const { span, count } = this.memberSet
    const shares = countsOf(this.owners, this.memberSet)
    for (const [pair, price] of this.#price.entries()) {
      const countMax = (this.#adjacencies[pair] as number) + span * (shares[pair % count] as number)
      this.#savingMax = Math.max(this.#savingMax, 8 * (span + 1) * countMax * price)
    }
  }

  /** Returns the cost of the clashes with all neighbors other than `except` if `member` were to own `at`. */
  clashAt(at: Partition, member: number, except: Partition = -1): number {
    const { span } = this.memberSet
    const { length } = this.owners
    let sum = 0
    for (let distance = 1; distance < span; distance++) {
      const left = at - distance < 0 ? at - distance + length : at - distance
      const right = at + distance >= length ? at + distance - length : at + distance
      const price =
        (left === except ? 0 : this.#clashWith(member, left)) +
        (right === except ? 0 : this.#clashWith(member, right))
      sum += price * (span - distance)
    }
    return sum
  }

  #clashWith(member: number, near: Partition): number {
    const { count } = this.memberSet
    const owner = this.owners[near] as number
    return owner < count ? (this.#clash[member * count + owner] as number) : 0
  }

  hasMoved(at: Partition): boolean {
    return this.owners[at] !== this.before[at]
  }

  moved(): Partition[] {
    return [...this.owners.keys()].filter((at) => this.hasMoved(at))
  }

  /** Lowers the plan's cost with swaps, each involving one of the `free` partitions or a clashing one. */
  improve(free: readonly Partition[], random: Random): void {
    this.#boundSavings()
    const isClean = this.#removeClashes(random)
    const { owners, before, memberSet } = this
    for (let tries = Math.min(evenTriesMax, free.length * evenTries); tries > 0; tries--) {
      const one = free[randomBelow(random, free.length)] as Partition
      let other = free[randomBelow(random, free.length)] as Partition
      if (tries % 2 === 0 && before[one] !== noMember) {
        // Only a swap with its former owner can undo this partition's move.
        other = randomBelow(random, owners.length)
        for (let steps = 4 * memberSet.count; steps > 0 && owners[other] !== before[one]; steps--) {
          other = other + 1 < owners.length ? other + 1 : 0
        }
      }
      const [a, b] = [owners[one] as number, owners[other] as number]
      if (a === b) continue
      // Most swaps would clash, and checking that is faster than computing the cost.
      if (isClean && (this.clashAt(one, b, other) > 0 || this.clashAt(other, a, one) > 0)) continue
      if (!isClean && this.#growthMin(one, other) > 0) continue
      if (this.#swap(one, other) > 0) this.#swap(one, other)
    }
  }

  /** Whether a swap adds no move: both partitions already moved, or the first returns to its former owner. */
  #addsNoMove(at: Partition, other: Partition): boolean {
    return this.hasMoved(at) && (this.hasMoved(other) || this.owners[other] === this.before[at])
  }

  /** Returns the cheapest partner from `first` on whose swap costs less than `growthMax`, or else `at`. */
  #bestPartner(
    at: Partition,
    first: Partition,
    growthMax: number,
    mayAddMove: boolean,
    tabuUntil: Int32Array,
    step: number,
  ): Partition {
    const { owners } = this
    let partner = at
    let least = growthMax
    for (let i = 0; i < Math.min(owners.length, partnersMax); i++) {
      const other = (first + i) % owners.length
      if (owners[other] === owners[at] || (tabuUntil[other] as number) > step) continue
      if (!mayAddMove && !this.#addsNoMove(at, other)) continue
      if (this.#growthMin(at, other) >= least) continue
      const growth = this.#swap(at, other)
      this.#swap(at, other)
      if (growth >= least) continue
      least = growth
      partner = other
    }
    return partner
  }

  /**
   * Removes clashes with Glover's tabu search. Each clashing partition is swapped with the best of several
   * partners: at first only if that adds no move, then if it lowers the cost, and finally even if it raises
   * the cost, though never straight back. Returns true if no clash is left. Otherwise it restores the
   * cheapest plan found.
   */
  #removeClashes(random: Random): boolean {
    const { owners, memberSet } = this
    const { length } = owners
    let cost = 0
    let least = 0
    let leastAt = 0
    /** The swaps made since the cheapest plan. */
    const since: (readonly [Partition, Partition])[] = []
    const clashes = (at: Partition) => this.clashAt(at, owners[at] as number) > 0
    const clashing = shuffled([...owners.keys()].filter(clashes), random)
    const tabuUntil = new Int32Array(length)
    const phaseSteps = 6 * clashing.length
    const stepsMax = Math.min(clashTriesMax, length * clashTries) / partnersMax
    // If some clashes are unavoidable, the search finds the cheapest plan early, so it can stop once it is
    // stuck.
    const stuckMax = phaseSteps + length
    for (let step = 1; clashing.length > 0; step++) {
      const at = clashing.pop() as Partition
      if (!clashes(at)) continue
      if (step > stepsMax || step > leastAt + stuckMax) {
        for (const [one, other] of since.reverse()) this.#swap(one, other)
        return false
      }
      const first = randomBelow(random, length)
      const growthMax = step <= 2 * phaseSteps ? 0 : Number.POSITIVE_INFINITY
      const partner = this.#bestPartner(at, first, growthMax, step > phaseSteps, tabuUntil, step)
      if (partner === at && growthMax === 0) {
        clashing.unshift(at)
        continue
      }
      cost += this.#swap(at, partner)
      since.push([at, partner])
      if (cost < least) {
        least = cost
        leastAt = step
        since.length = 0
      }
      for (const end of [at, partner]) {
        tabuUntil[end] = step + tabuSteps
        for (let distance = 1 - memberSet.span; distance < memberSet.span; distance++) {
          const near = (end + distance + length) % length
          if (clashes(near)) clashing.splice(randomBelow(random, clashing.length + 1), 0, near)
        }
      }
    }
    return true
  }
}
