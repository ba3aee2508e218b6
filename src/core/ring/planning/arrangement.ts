// A plan under construction: the owner of each partition, and one cost that says how good it is. After the first draft all
// planning is exchanges of two owners, so shares do not change.
//
// The cost has three parts, each of which outweighs those after it:
//
// - Clashes of nodes, then of hosts, then of zones. Two partitions clash when they lie in a common row and their owners share a
//   label, once for each such row.
// - Moves: partitions whose new owner does not hold the data.
// - Meetings. Two members meet when one is 1 to `span` positions before the other, which then takes over from it. Even meetings
//   send the load of a node that fails to all others (Dynamo 4.2).
//
// Invariant: randomness is passed in and tries are counted, so the same input gives the same plan.

import { type Random, randomBelow, shuffled } from '../../../base/random.js'
import type { Partition } from '../../../base/units.js'
import { type Crew, countsOf, noMember } from './members.js'

/** Of a clash of nodes, of hosts, of zones. */
const clashPrices = [2 ** 44, 2 ** 34, 2 ** 24] as const
const movePrice = 2 ** 14
/** Of the first meeting of two members that should meet once. Those that should meet more often pay less. */
const meetingPrice = 16

/** Exchanges to try against clashes, for each partition and in all; a quarter of a microsecond each. */
const clashTries = 1000
const clashTriesMax = 3_000_000
/** Partners to try for a partition that clashes, before it exchanges with the best of them. */
const partnersMax = 128
/** For so many steps a partition that has been exchanged because of a clash is no partner. */
const restSteps = 4
/** Exchanges to try against moves and uneven meetings, for each free partition and in all. */
const evenTries = 100
const evenTriesMax = 400_000

export class Arrangement {
  readonly crew: Crew
  /** Numbers of members, or `noMember`. */
  readonly owners: Uint16Array
  /** The owners that hold the data now. */
  readonly before: Uint16Array
  /** For pairs of members, at one * count + other: the price of a common row, and of meetings. */
  readonly #clash: Float64Array
  readonly #price: Float64Array
  /** How often the other follows the one; behind that, for all pairs, how often it follows directly: it coordinates then. */
  readonly #meetings: Int32Array

  constructor(crew: Crew, owners: Uint16Array, before: Uint16Array) {
    this.crew = crew
    this.owners = owners
    this.before = before
    const { count, labels, span } = crew
    const pairs = count * count
    const shares = countsOf(owners, crew)
    this.#clash = new Float64Array(pairs)
    this.#price = new Float64Array(pairs)
    this.#meetings = new Int32Array(2 * pairs)
    for (let pair = 0; pair < pairs; pair++) {
      const [one, other] = [Math.floor(pair / count), pair % count]
      for (const [level, label] of labels.entries()) {
        if (label[one] !== label[other]) continue
        this.#clash[pair] = (this.#clash[pair] as number) + (clashPrices[level] as number)
      }
      const expected = ((shares[one] as number) * (shares[other] as number) * span) / owners.length
      this.#price[pair] = Math.ceil(meetingPrice / Math.max(1 / 4, expected))
      // A node cannot take over from itself: coming again after `span` positions costs as much as many meetings.
      if (one === other && count > span + 1)
        this.#meetings[pair] = 2 + Math.ceil((2 * owners.length * span) / pairs)
    }
    for (let at = 0; at < owners.length; at++) {
      for (let distance = 1; distance <= span; distance++) {
        this.#meet(owners[at] as number, owners[(at + distance) % owners.length] as number, distance, 1)
      }
    }
  }

  /** Adds or removes a pair, and returns the change of the cost. */
  #meet(one: number, other: number, distance: number, sign: 1 | -1): number {
    const { span, count } = this.crew
    if (one >= count || other >= count) return 0
    const meetings = this.#meetings
    const pair = one * count + other
    const near = meetings[pair] as number
    meetings[pair] = near + sign
    // The cost of a pair is the square of its meetings.
    let growth = 2 * near * sign + 1
    if (distance === 1) {
      const next = meetings[pair + count * count] as number
      meetings[pair + count * count] = next + sign
      growth += 2 * next * sign + 1
    }
    return growth * (this.#price[pair] as number) + sign * (this.#clash[pair] as number) * (span - distance)
  }

  /** Adds or removes all that one partition takes part in, and returns the change of the cost. */
  #count(at: Partition, sign: 1 | -1): number {
    const { owners } = this
    const { length } = owners
    const owner = owners[at] as number
    let growth = this.hasMoved(at) ? sign * movePrice : 0
    for (let distance = 1; distance <= this.crew.span; distance++) {
      const left = at - distance < 0 ? at - distance + length : at - distance
      const right = at + distance >= length ? at + distance - length : at + distance
      growth += this.#meet(owners[left] as number, owner, distance, sign)
      growth += this.#meet(owner, owners[right] as number, distance, sign)
    }
    return growth
  }

  /** Gives a partition to a member, and returns the change of the cost. */
  give(at: Partition, member: number): number {
    const growth = this.#count(at, -1)
    this.owners[at] = member
    return growth + this.#count(at, 1)
  }

  /** Exchanges two owners, and returns the change of the cost. The same call again undoes it. */
  #exchange(one: Partition, other: Partition): number {
    const owner = this.owners[one] as number
    return this.give(one, this.owners[other] as number) + this.give(other, owner)
  }

  /** The price of the clashes of `member` as owner of `at`, with all neighbours but `except`. */
  clashAt(at: Partition, member: number, except: Partition = -1): number {
    const { span } = this.crew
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
    const { count } = this.crew
    const owner = this.owners[near] as number
    return owner < count ? (this.#clash[member * count + owner] as number) : 0
  }

  hasMoved(at: Partition): boolean {
    return this.owners[at] !== this.before[at]
  }

  moved(): Partition[] {
    return [...this.owners.keys()].filter((at) => this.hasMoved(at))
  }

  /** Makes the plan cheaper by exchanges, each of which has one of the `free` partitions or one that clashes. */
  improve(free: readonly Partition[], random: Random): void {
    const isClean = this.#removeClashes(random)
    const { owners, before, crew } = this
    for (let tries = Math.min(evenTriesMax, free.length * evenTries); tries > 0; tries--) {
      const one = free[randomBelow(random, free.length)] as Partition
      let other = free[randomBelow(random, free.length)] as Partition
      if (tries % 2 === 0 && before[one] !== noMember) {
        // Its former owner alone can bring it home.
        other = randomBelow(random, owners.length)
        for (let steps = 4 * crew.count; steps > 0 && owners[other] !== before[one]; steps--) {
          other = other + 1 < owners.length ? other + 1 : 0
        }
      }
      const [a, b] = [owners[one] as number, owners[other] as number]
      if (a === b) continue
      // Most exchanges would clash, and that is seen faster than the cost is counted.
      if (isClean && (this.clashAt(one, b, other) > 0 || this.clashAt(other, a, one) > 0)) continue
      if (this.#exchange(one, other) > 0) this.#exchange(one, other)
    }
  }

  /** True when an exchange adds no move: both have moved, or the first comes home. */
  #staysClose(at: Partition, other: Partition): boolean {
    return this.hasMoved(at) && (this.hasMoved(other) || this.owners[other] === this.before[at])
  }

  /**
   * Exchanges each partition that clashes with the best of some partners: first where that adds no move, then where it makes the
   * plan cheaper, then even for the worse, but not back at once (Glover's tabu search). Answers whether no clash is left; if one
   * is, the plan is the cheapest that was found.
   */
  #removeClashes(random: Random): boolean {
    const { owners, crew } = this
    const { length } = owners
    let cost = 0
    let least = 0
    let leastAt = 0
    /** Exchanges since the cheapest plan. */
    const since: (readonly [Partition, Partition])[] = []
    const clashes = (at: Partition) => this.clashAt(at, owners[at] as number) > 0
    const clashing = shuffled([...owners.keys()].filter(clashes), random)
    const restUntil = new Int32Array(length)
    const patience = 6 * clashing.length
    const stepsMax = Math.min(clashTriesMax, length * clashTries) / partnersMax
    // Where some groups must clash, the search finds the cheapest plan early.
    const stuckMax = patience + length
    for (let step = 1; clashing.length > 0; step++) {
      const at = clashing.pop() as Partition
      if (!clashes(at)) continue
      if (step > stepsMax || step > leastAt + stuckMax) {
        for (const [one, other] of since.reverse()) this.#exchange(one, other)
        return false
      }
      let partner = at
      let change = Number.POSITIVE_INFINITY
      const first = randomBelow(random, length)
      for (let i = 0; i < Math.min(length, partnersMax); i++) {
        const other = (first + i) % length
        if (owners[other] === owners[at] || (restUntil[other] as number) > step) continue
        if (step <= patience && !this.#staysClose(at, other)) continue
        const growth = this.#exchange(at, other)
        this.#exchange(at, other)
        if (growth >= change) continue
        change = growth
        partner = other
      }
      if (change >= 0 && step <= 2 * patience) {
        clashing.unshift(at)
        continue
      }
      cost += this.#exchange(at, partner)
      since.push([at, partner])
      if (cost < least) {
        least = cost
        leastAt = step
        since.length = 0
      }
      for (const end of [at, partner]) {
        restUntil[end] = step + restSteps
        for (let distance = 1 - crew.span; distance < crew.span; distance++) {
          const near = (end + distance + length) % length
          if (clashes(near)) clashing.splice(randomBelow(random, clashing.length + 1), 0, near)
        }
      }
    }
    return true
  }
}
