// Dynamo 4.8.1 and 4.8.2, ring membership and external discovery: explicit changes form a history, random
// pairs reconcile it about every second until all views agree; seeds prevent logical partitions.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { MemberChange } from '../../../dist/core/membership/change.js'
import { ringOf } from '../../../dist/core/membership/fold.js'
import { emptyHistory, type History, membersOf } from '../../../dist/core/membership/history.js'
import { everyMs, GossipCluster } from '../../actors/gossip-cluster.js'
import { base, founded, joining, leaving, plainRebalance } from '../../core/membership/histories.js'
import { runs } from '../../support/runs.js'

const seeds = runs(1_000)
const range = (from: number, to: number) => Array.from({ length: to - from + 1 }, (_, i) => from + i)

/** Checks that every node derives the same ring from its own history. */
function expectOneRing(cluster: GossipCluster, nodes: readonly number[], hint: string): void {
  const rings = nodes.map((node) => ringOf(cluster.history(node), base, plainRebalance))
  for (const ring of rings) expect(ring, hint).toEqual(rings[0])
}

describe('4.8.1: a change that is issued at one node reaches all', () => {
  const size = 30
  const boundRounds = 2 * Math.log2(size) + 4

  /**
   * Returns the sorted numbers of rounds, one per seed, until all 30 nodes and the new one know the change.
   */
  function roundsToAll(fanout: number, loss: number, count: number): readonly number[] {
    const start = founded(range(1, size))
    const rounds: number[] = []
    for (let seed = 1; seed <= count; seed++) {
      const cluster = new GossipCluster({
        seed,
        nodes: range(1, size + 1),
        history: (node) => (node > size ? emptyHistory : start),
        gossip: { fanout },
        loss,
      })
      cluster.pass(3 * everyMs)
      const issuedAt = cluster.now
      cluster.change(2, joining(size + 1))
      expect(
        cluster.run(() => cluster.isOne(), 60 * everyMs),
        `seed ${seed}`,
      ).toBe(true)
      rounds.push((cluster.now - issuedAt) / everyMs)
    }
    return rounds.sort((a, b) => a - b)
  }

  const at = (sorted: readonly number[], part: number) => sorted[Math.floor(sorted.length * part)] as number

  it(`by periodic rounds alone, within ${boundRounds.toFixed(1)} of them at ${size} nodes`, () => {
    const rounds = roundsToAll(0, 0, seeds)
    expect(at(rounds, 0.5)).toBeLessThan(boundRounds)
    expect(at(rounds, 0.99)).toBeLessThan(boundRounds)
    // docs/internals/membership.md says 3.2 and 5.2.
    expect(at(rounds, 0.5)).toBeLessThan(4)
    expect(rounds.at(-1)).toBeLessThan(7)
  })

  it('even if 30% of the messages are lost', () => {
    const rounds = roundsToAll(0, 0.3, seeds / 5)
    expect(at(rounds, 0.5)).toBeLessThan(boundRounds)
  })

  it('sooner when the issuer sends it to a few nodes at once', () => {
    const [told, untold] = [roundsToAll(3, 0, seeds / 5), roundsToAll(0, 0, seeds / 5)]
    expect(at(told, 0.5)).toBeLessThan(at(untold, 0.5) - 0.5)
  })

  it('two nodes that join through two different nodes are members everywhere', () => {
    for (let seed = 1; seed <= runs(100); seed++) {
      const nodes = range(1, 12)
      const start = founded(range(1, 10))
      const history = (node: number) => (node > 10 ? emptyHistory : start)
      const cluster = new GossipCluster({ seed, nodes, history, gossip: { fanout: 0 } })
      const requests = [cluster.change(1, joining(11)), cluster.change(7, joining(12))]
      // The result is the same if both also join through a third node.
      requests.push(cluster.change(4, joining(11), joining(12)))
      expect(
        cluster.run(() => cluster.isOne(), 30 * everyMs),
        `seed ${seed}`,
      ).toBe(true)
      expect(cluster.membersSeenBy(12)).toEqual(nodes)
      expectOneRing(cluster, nodes, `seed ${seed}`)
      for (const request of requests) {
        expect(cluster.answers.get(request)).toEqual({ type: 'membership-changed', epoch: 3 })
      }
    }
  })
})

describe('4.8.1: all views eventually agree, despite partitions and concurrent changes', () => {
  const nodes = range(1, 8)

  function anyChange(random: () => number): MemberChange {
    const [node, successor, kind] = [
      1 + randomBelow(random, 8),
      1 + randomBelow(random, 8),
      randomBelow(random, 4),
    ]
    const weight = 1 + randomBelow(random, 3)
    if (kind === 0) return joining(node, weight)
    if (kind === 1) return leaving(node)
    if (kind === 2) return { kind: 'weight', node, weight }
    return { kind: 'replace', node, successor, weight, host: '', zone: '' }
  }

  /** Issues random changes at random nodes during network partitions, and then heals the links. */
  function story(seed: number): { issued: number; wasApart: boolean; cluster: GossipCluster } {
    const random = seededRandom(seed, 2)
    const start = founded(range(1, 6))
    const cluster = new GossipCluster({
      seed,
      nodes,
      history: (node) => (node > 6 ? emptyHistory : start),
      gossip: { fanout: seed % 3 },
      loss: 0.1,
      // Clocks differ by up to ten seconds, the duration of the whole run.
      aheadMs: (node) => ((node * 7919 + seed) % 10_000) - 5_000,
    })
    let wasApart = false
    const requests: number[] = []
    for (let step = 0; step < 12; step++) {
      if (random() < 0.3) {
        const sides = nodes.map(() => randomBelow(random, 3))
        cluster.reaches = (from, to) => sides[from - 1] === sides[to - 1]
      }
      requests.push(cluster.change(1 + randomBelow(random, 8), anyChange(random)))
      cluster.pass(random() * 1_000)
      wasApart ||= !cluster.isOne()
    }
    cluster.reaches = () => true
    expect(
      cluster.run(() => cluster.isOne(), 60 * everyMs),
      `seed ${seed}`,
    ).toBe(true)
    const issued = requests.filter((each) => cluster.answers.get(each)?.type === 'membership-changed')
    return { issued: issued.length, wasApart, cluster }
  }

  it('and yield one ring that includes every acknowledged change', () => {
    let issuedInAll = 0
    let apart = 0
    for (let seed = 1; seed <= seeds; seed++) {
      const { issued, wasApart, cluster } = story(seed)
      expectOneRing(cluster, nodes, `seed ${seed}`)
      expect(cluster.history(1).entries.length, `seed ${seed}`).toBe(issued + 1)
      expect(cluster.membersSeenBy(1).length).toBeGreaterThan(0)
      issuedInAll += issued
      if (wasApart) apart++
    }
    expect(issuedInAll).toBeGreaterThan(3 * seeds)
    expect(apart).toBeGreaterThan(0.9 * seeds)
  })
})

describe('4.8.1: nodes can be removed and added back', () => {
  const nodes = range(1, 8)
  const isIn = (history: History) => membersOf(history).some(({ node }) => node === 8)

  it('and a node that rejoined is not removed again by late gossip about its removal', () => {
    for (let seed = 1; seed <= runs(200); seed++) {
      const start = founded(nodes)
      const cluster = new GossipCluster({ seed, nodes, history: () => start, gossip: { fanout: 1 } })
      cluster.change(2, leaving(8))
      cluster.run(() => !cluster.membersSeenBy(3).includes(8), 30 * everyMs)
      cluster.change(3, joining(8, 2))
      expect(
        cluster.run(() => cluster.isOne(), 30 * everyMs),
        `seed ${seed}`,
      ).toBe(true)
      for (const node of nodes) {
        const seen = cluster.news.filter((each) => each.node === node).map(({ history }) => isIn(history))
        // It is removed and added, or only added when both entries arrive together, and never removed again.
        expect([[false, true], [true]], `seed ${seed}, node ${node}`).toContainEqual(seen)
      }

      // Every message is delivered again, in another order, to all nodes.
      const newsBefore = cluster.news.length
      for (const old of [...cluster.arrived].reverse()) {
        for (const node of nodes) cluster.deliver({ ...old, to: { ...old.to, node } })
      }
      cluster.pass(2 * everyMs)
      expect(cluster.news.length).toBe(newsBefore)
    }
  })

  it('and a node that was cut off learns of its own removal afterwards', () => {
    const start = founded(nodes)
    const cluster = new GossipCluster({ seed: 4, nodes, history: () => start })
    cluster.reaches = (from, to) => from !== 8 && to !== 8
    cluster.change(2, leaving(8))
    cluster.pass(10 * everyMs)
    expect(cluster.membersSeenBy(3)).toEqual(range(1, 7))
    expect(cluster.membersSeenBy(8)).toEqual(nodes)
    cluster.reaches = () => true
    // The other nodes do not contact it any more; it contacts them.
    expect(cluster.run(() => cluster.isOne(), 10 * everyMs)).toBe(true)
    expect(cluster.membersSeenBy(8)).toEqual(range(1, 7))
  })

  it('and a node that lost its data gets its own changes back from others', () => {
    const start = founded(nodes)
    const cluster = new GossipCluster({ seed: 5, nodes, history: () => start, gossip: { seeds: [1, 2] } })
    cluster.change(2, leaving(8))
    cluster.run(() => cluster.isOne(), 30 * everyMs)
    cluster.begin(2, emptyHistory)
    expect(cluster.run(() => cluster.isOne(), 30 * everyMs)).toBe(true)
    expect(cluster.membersSeenBy(2)).toEqual(range(1, 7))
    cluster.change(2, joining(8))
    expect(cluster.history(2).entries.at(-1)).toMatchObject({ issuer: 2, serial: 2 })
  })
})

describe('4.8.1: an outage is not a departure', () => {
  it('a node that no other can reach is not removed, however long that lasts', () => {
    const nodes = range(1, 6)
    const start = founded(nodes)
    const cluster = new GossipCluster({ seed: 9, nodes, history: () => start })
    cluster.reaches = (from, to) => from !== 4 && to !== 4
    cluster.pass(3_600 * everyMs)
    for (const node of nodes) expect(cluster.membersSeenBy(node)).toEqual(nodes)
    expect(cluster.news).toEqual([])
  })
})

describe('4.8.2: two islands', () => {
  const islands = [range(1, 5), range(6, 10)] as const
  const history = (node: number) => founded(islands[node <= 5 ? 0 : 1])

  it('become one cluster when they have a seed in common', () => {
    for (let seed = 1; seed <= runs(100); seed++) {
      const cluster = new GossipCluster({ seed, nodes: range(1, 10), history, gossip: { seeds: [3] } })
      expect(
        cluster.run(() => cluster.isOne(), 30 * everyMs),
        `seed ${seed}`,
      ).toBe(true)
      expect(cluster.membersSeenBy(10)).toEqual(range(1, 10))
      expectOneRing(cluster, range(1, 10), `seed ${seed}`)
    }
  })

  it('stay apart without one, or when no node contacts its seeds', () => {
    for (const gossip of [{ seeds: [] }, { seeds: [3], seedShare: 0 }]) {
      const cluster = new GossipCluster({ seed: 1, nodes: range(1, 10), history, gossip })
      cluster.pass(600 * everyMs)
      for (const island of islands) {
        expect(cluster.isOne(island)).toBe(true)
        for (const node of island) expect(cluster.membersSeenBy(node)).toEqual(island)
      }
    }
  })
})
