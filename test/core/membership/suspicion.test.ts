// The failure detector in isolation, on a simulated clock. A node that does not respond to a request is
// probed, then suspected, then probed with increasing backoff. A response clears the suspicion. A node
// without outstanding requests is not checked.

import { describe, expect, it } from 'vitest'
import { probeMs, probeMsMax, Suspicion, silenceMs } from '../../../dist/core/membership/suspicion.js'

/**
 * Runs the detector to the time `until`. Returns the times at which it sent a probe, and at which it began to
 * suspect a node.
 */
function run(suspicion: Suspicion, from: number, until: number) {
  const probes: number[] = []
  const changes: number[] = []
  for (let due = suspicion.nextDue(); due !== undefined && due <= until; due = suspicion.nextDue()) {
    expect(due).toBeGreaterThanOrEqual(from)
    if (suspicion.probeSilent(due, () => probes.push(due as number))) changes.push(due)
  }
  return { probes, changes }
}

describe('a node with an outstanding request', () => {
  it('that does not respond is probed, then suspected, then probed with increasing backoff', () => {
    const suspicion = new Suspicion()
    suspicion.noteRequest(2, 1_000)
    suspicion.noteRequest(2, 1_100)
    const { probes, changes } = run(suspicion, 1_000, 20_000)
    expect(probes[0]).toBe(1_000 + silenceMs)
    expect(changes).toEqual([1_500])
    const pauses = probes.slice(1).map((at, i) => at - (probes[i] as number))
    expect(Math.max(...pauses)).toBe(probeMsMax)
    expect([...pauses].sort((a, b) => a - b)).toEqual(pauses)
    expect(suspicion.isSuspected(2)).toBe(true)
    expect(suspicion.clear(2)).toBe(true)
    expect(suspicion.isSuspected(2)).toBe(false)
    expect(suspicion.nextDue()).toBeUndefined()
  })

  it('that responds in time, or responds to the probe, is not suspected', () => {
    const suspicion = new Suspicion()
    for (let at = 0; at < 10_000; at += 100) {
      suspicion.noteRequest(2, at)
      expect(run(suspicion, at, at + 99).probes).toEqual([])
      expect(suspicion.clear(2)).toBe(false)
    }
    suspicion.noteRequest(2, 10_000)
    expect(run(suspicion, 10_000, 10_499)).toEqual({ probes: [10_100], changes: [] })
    expect(suspicion.clear(2)).toBe(false)
    expect(run(suspicion, 10_499, 60_000)).toEqual({ probes: [], changes: [] })
  })

  it('is probed first, not suspected, after the sender itself was paused', () => {
    const suspicion = new Suspicion()
    suspicion.noteRequest(2, 0)
    const probed: number[] = []
    expect(suspicion.probeSilent(60_000, (node) => probed.push(node))).toBe(false)
    expect(probed).toEqual([2])
    expect(suspicion.nextDue()).toBe(60_000 + probeMs)
  })
})

it('a node without outstanding requests is never suspected, however long it sends nothing', () => {
  const suspicion = new Suspicion()
  suspicion.clear(3)
  expect(suspicion.nextDue()).toBeUndefined()
  expect(suspicion.probeSilent(1e9, () => expect.unreachable())).toBe(false)
})
