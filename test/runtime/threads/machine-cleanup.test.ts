// A node that hangs ends the cleanup at shutdown, so that the other nodes can flush. A busy node does not.

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { createGenerations } from '../../../dist/runtime/shared/generations.js'
import { now } from '../../../dist/runtime/threads/clock.js'
import { MachineCleanup } from '../../../dist/runtime/threads/machine-cleanup.js'

type Step = (step: string, until: number) => Promise<boolean>

/** Runs the cleanup on a healthy node and the given one. Returns the steps of the healthy node. */
async function cleanUpBeside(other: Step, lastBeat = now, deadline = now() + 60_000) {
  const steps: string[] = []
  const healthy: Step = async (step) => steps.push(step) > 0
  const incarnations = [healthy, other].map(
    (cleanUp, at) =>
      [at + 1, { control: { call: (what: (node: object) => unknown) => what({ cleanUp }) } }] as const,
  )
  const cleanup = new MachineCleanup(
    { generations: createGenerations() } as never,
    { ring: () => ({ nodes: [1, 2] }), nodeDirectory: String } as never,
    { state: () => 'up', counter: () => 0, startCount: () => 1, lastBeat } as never,
    new Map(incarnations) as never,
  )
  await cleanup.run(true, deadline)
  return { steps, isCancelled: cleanup.state.isCancelled }
}

test('a node without heartbeats cancels the cleanup before its step times out', {
  timeout: 60_000,
}, async () => {
  const stalledAt = now()
  const result = await cleanUpBeside(
    () => new Promise(() => {}),
    () => stalledAt,
  )
  expect(result).toEqual({ steps: ['sweep'], isCancelled: true })
})

test('the cleanup is skipped if requests and uploads have used up its time', async () => {
  expect(await cleanUpBeside(async () => true, now, now())).toEqual({ steps: [], isCancelled: true })
})

test('the steps share one deadline, which leaves time for the compactions', async () => {
  const deadline = now() + 3_000_000
  const given: number[] = []
  await cleanUpBeside(async (_, until) => given.push(until) > 0, now, deadline)
  expect(new Set(given.slice(0, 3)).size).toBe(1)
  expect(Math.max(...given)).toBeLessThan(deadline - 500_000)
})

test('a step that times out cancels the cleanup', async () => {
  const result = await cleanUpBeside(() => Promise.reject(new Error('deadline')))
  expect(result).toEqual({ steps: ['sweep'], isCancelled: true })
})

test('a node whose heartbeats are merely late finishes the cleanup', { timeout: 60_000 }, async () => {
  const pausedAt = now()
  const result = await cleanUpBeside(
    (step) => sleep(step === 'sweep' ? 600 : 0, true),
    () => pausedAt,
  )
  expect(result).toEqual({ steps: ['sweep', 'settle', 'seal', 'reap'], isCancelled: false })
})
