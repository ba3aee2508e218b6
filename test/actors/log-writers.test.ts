// The choice of the node that makes direct puts durable. All gateways use the same node for a while, so that
// one fsync serves many puts, but never a node whose log is stuck.

import { describe, expect, it } from 'vitest'
import {
  chooseLogWriters,
  logWriterResponded,
  shiftMs,
  startLogRotation,
} from '../../dist/actors/gateway/log-writers.js'
import { preferenceList } from '../../dist/core/ring/preference.js'
import { createRing } from '../../dist/core/ring/ring.js'

const times = <T>(length: number, each: (at: number) => T) => Array.from({ length }, (_, at) => each(at))
const ringOf = (size: number) => {
  const nodes = times(size, (at) => at + 1)
  return createRing({ epoch: 1, partitions: 64, copies: 3, nodes, hash: 'halfsip', seed: [1, 2] })
}

const shiftsWith = (recovering: number[] = []) => ({
  shiftOrigin: Number.POSITIVE_INFINITY,
  isRecovering: (node: number) => recovering.includes(node),
})

class Gateway {
  ring = ringOf(3)
  private readonly rotation = startLogRotation()
  private puts = 0

  constructor(readonly logShifts = shiftsWith()) {}

  /** Returns the log writers of a put. Each put is for another partition. */
  ask(now: number, dw = 1): number[] {
    const { ring, rotation, logShifts } = this
    const list = preferenceList(ring, (this.puts++ * 7) % ring.partitions)
    const bits = chooseLogWriters(rotation, ring, list, { n: 3, dw, level: 'disk' }, { now, logShifts })
    return list.filter((_, slot) => ((bits >>> slot) & 1) === 1)
  }

  respond(node: number, now: number): void {
    logWriterResponded(this.rotation, node, 'disk', { now, logShifts: this.logShifts })
  }

  /** Returns the log writer of a put that is acknowledged after `ms`. */
  put(now: number, ms = 0): number {
    const [node] = this.ask(now)
    this.respond(node, now + ms)
    return node
  }
}

describe('when choosing the log writers of direct puts', () => {
  it('the puts of any keys go to one log for five seconds, even if they are far apart', () => {
    const gateway = new Gateway()
    const nodes = times(300, (at) => gateway.put(at * 50))
    expect(nodes).toEqual([1, 2, 3].flatMap((node) => times(100, () => node)))
  })

  it('a log that does not respond for more than 10 ms is replaced, and one that responds is kept', () => {
    const silent = new Gateway()
    expect([100, 105, 112].map((now) => silent.ask(now))).toEqual([[1], [1], [2]])

    const gateway = new Gateway()
    expect(gateway.put(100, 1)).toBe(1)
    expect(gateway.ask(115)).toEqual([1])
    // Responses from other nodes prove nothing about this one.
    for (const node of [2, 3]) gateway.respond(node, 116)
    expect(gateway.ask(126)).toEqual([2])
  })

  it('a slow log is replaced even if the puts do not overlap', () => {
    const gateway = new Gateway()
    expect([gateway.put(0, 400), gateway.put(500)]).toEqual([1, 2])
  })

  it('all gateways move to the same log after a stall, however many of them have noticed it', () => {
    const logShifts = shiftsWith()
    const gateways = times(4, () => new Gateway(logShifts))
    for (const gateway of gateways.slice(1)) gateway.ask(0)
    for (const gateway of gateways.slice(2)) expect(gateway.put(20)).toBe(2)
    for (const gateway of gateways.slice(1)) gateway.respond(1, 400)
    expect(gateways.map((gateway) => gateway.put(500))).toEqual([2, 2, 2, 2])
  })

  it('a stall is judged against the recent sync time, which one stall does not distort', () => {
    const gateway = new Gateway()
    times(40, (at) => gateway.put(at * 20, 20))
    expect([1_000, 1_050, 1_070].map((now) => gateway.ask(now))).toEqual([[1], [1], [2]])
    gateway.respond(2, 1_090)
    gateway.respond(1, 4_000)
    expect([4_000, 4_080].map((now) => gateway.ask(now))).toEqual([[2], [3]])
  })

  it('no shift is skipped while all logs are stalled, and a lost response is forgotten', () => {
    const gateway = new Gateway()
    expect(times(5, (at) => gateway.ask(at * 20))).toEqual([[1], [2], [3], [3], [3]])
    expect(times(3, (at) => gateway.put((at + 2) * shiftMs + 100))).toEqual([2, 3, 1])
  })

  it('a node that is not a replica of the key does not count as stalled', () => {
    const gateway = Object.assign(new Gateway(), { ring: ringOf(5) })
    expect(new Set(times(64, (at) => gateway.put(at * 50)))).toEqual(new Set([1, 2, 3]))
  })

  it.each([
    [0, 3],
    [2, 3],
    [3, 3],
    [1, 5],
    [2, 5],
  ])('exactly %i distinct replicas are chosen from %i nodes', (dw, size) => {
    const gateway = Object.assign(new Gateway(), { ring: ringOf(size) })
    for (let at = 0; at < 200; at++) expect(new Set(gateway.ask(at * 3, dw)).size).toBe(dw)
  })

  it('a writer is still found after the ring has shrunk', () => {
    const gateway = Object.assign(new Gateway(), { ring: ringOf(5) })
    gateway.put(0)
    expect(times(5, () => gateway.ask(4 * shiftMs))).toContainEqual([5])
    gateway.ring = ringOf(3)
    expect(gateway.ask(4 * shiftMs + 1)).toEqual([2])
  })
})

describe('a node that is recovering from a restart', () => {
  it('leaves its shifts to the next node on all gateways, until it has recovered', () => {
    const recovering = [2]
    const logShifts = shiftsWith(recovering)
    const gateways = times(2, () => new Gateway(logShifts))
    const writersOf = (shift: number) => gateways.map((gateway) => gateway.put(shift * shiftMs))
    expect([0, 1, 2].flatMap(writersOf)).toEqual([1, 1, 3, 3, 3, 3])
    recovering.pop()
    expect([3, 4].flatMap(writersOf)).toEqual([1, 1, 2, 2])
  })

  it('logs a put at once if dw needs it', () => {
    expect(new Gateway(shiftsWith([2])).ask(0, 2).sort()).toEqual([1, 3])
    expect(new Gateway(shiftsWith([2])).ask(0, 3)).toContain(2)
    expect(new Gateway(shiftsWith([1, 2])).ask(0, 2)).toHaveLength(2)
    expect(new Gateway(shiftsWith([1, 2, 3])).ask(0)).toEqual([1])
  })

  it('replaces logs that hang, but not logs that stall briefly', () => {
    const gateway = new Gateway(shiftsWith([2]))
    expect([0, 20, 40, 110].flatMap((now) => gateway.ask(now))).not.toContain(2)
    expect(gateway.ask(130)).toEqual([2])
  })
})
