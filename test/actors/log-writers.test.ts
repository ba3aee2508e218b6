// The choice of the node that makes direct puts durable. The same node is used for a while, so that one fsync
// serves many puts, but never a node whose log is stuck.

import { describe, expect, it } from 'vitest'
import {
  chooseLogWriters,
  logWriterResponded,
  startLogRotation,
} from '../../dist/actors/gateway/log-writers.js'
import { preferenceList } from '../../dist/core/ring/preference.js'
import { createRing } from '../../dist/core/ring/ring.js'

const ringOf = (nodes: readonly number[]) =>
  createRing({ epoch: 1, partitions: 64, copies: 3, nodes, hash: 'halfsip', seed: [1, 2] })
const ring = ringOf([1, 2, 3])

/** Returns the log writers that are chosen for a sequence of puts at the given times. */
function chosen(writers = startLogRotation(), times: readonly number[] = [0], dw = 1, of = ring): number[][] {
  return times.map((now, i) => {
    const list = preferenceList(of, (i * 7) % of.partitions)
    const bits = chooseLogWriters(writers, of, list, 3, dw, now)
    return list.filter((_, place) => ((bits >>> place) & 1) === 1)
  })
}

describe('when choosing the log writers of direct puts', () => {
  it('the puts of any keys go to one log for five seconds, even if they are far apart', () => {
    const writers = startLogRotation()
    const nodes = Array.from({ length: 300 }, (_, at) => {
      const list = preferenceList(ring, at % ring.partitions)
      const node = list[Math.log2(chooseLogWriters(writers, ring, list, 3, 1, at * 50))]
      logWriterResponded(writers, node, at * 50)
      return node
    })
    for (const part of [0, 1, 2]) {
      expect(new Set(nodes.slice(part * 100, (part + 1) * 100)).size, `part ${part}`).toBe(1)
    }
    expect(new Set(nodes)).toEqual(new Set([1, 2, 3]))
  })

  it('a log that does not respond for more than 10 ms is replaced, and one that responds is kept', () => {
    const silent = startLogRotation()
    const [[first], [same], [other]] = chosen(silent, [100, 105, 112]) as [number[], number[], number[]]
    expect(same).toBe(first)
    expect(other).not.toBe(first)

    const heard = startLogRotation()
    const [[before]] = chosen(heard, [100]) as [number[]]
    logWriterResponded(heard, before as number, 101)
    expect(chosen(heard, [115])).toEqual([[before]])
    // Responses from other nodes prove nothing about this one.
    for (const node of [1, 2, 3]) if (node !== before) logWriterResponded(heard, node, 116)
    expect(chosen(heard, [126])).not.toEqual([[before]])
  })

  it('a slow log is replaced even if the puts do not overlap', () => {
    const writers = startLogRotation()
    const [[slow]] = chosen(writers, [0])
    logWriterResponded(writers, slow, 400)
    expect(chosen(writers, [500])).not.toEqual([[slow]])
  })

  it('exactly dw distinct replicas are chosen', () => {
    const five = ringOf([1, 2, 3, 4, 5])
    for (const [dw, of] of [
      [0, ring],
      [2, ring],
      [3, ring],
      [1, five],
      [2, five],
    ] as const) {
      for (const nodes of chosen(
        startLogRotation(),
        Array.from({ length: 200 }, (_, i) => i * 3),
        dw,
        of,
      )) {
        expect(new Set(nodes).size).toBe(dw)
      }
    }
  })

  it('a writer is still found after the ring has shrunk', () => {
    const writers = startLogRotation()
    const five = ringOf([1, 2, 3, 4, 5])
    while (writers.node !== 5) chosen(writers, [writers.endsAt + 11], 1, five)
    const [nodes] = chosen(writers, [writers.askedAt + 1]) as [number[]]
    expect([1, 2, 3]).toContain(nodes[0])
    expect(nodes).toHaveLength(1)
  })
})
