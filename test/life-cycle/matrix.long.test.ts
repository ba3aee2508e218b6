// The life-cycle matrix: every public call (rows/) against every event (columns.ts) in every mode
// (deployment.ts). Each test runs all rows at once. CONTRIBUTING.md explains how to extend and narrow it.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { seededRandom, shuffled } from '../../dist/base/random.js'
import { isInSlice, rotation } from '../support/rotation.js'
import { runs } from '../support/runs.js'
import { columns } from './columns.js'
import { Deployment, type Mode, modes } from './deployment.js'
import { rows } from './rows/all.mjs'
import { queueRows } from './rows/queues.mjs'
import { mountDisk } from './small-disk.js'
import { Trial } from './trial.js'

const seed = Number(process.env['RINGSPUN_SEED'] ?? rotation ?? 1)
const rowPattern = new RegExp(process.env['RINGSPUN_ROWS'] ?? '')
const shape = { nodes: 3, partitions: 8, memory: 32 * 1024 * 1024 }

/**
 * The queue rows cost as much as all others together. Unless all runs are wanted, they meet each event in
 * only some of its modes. The modes take turns, so the rows still meet every event and every mode.
 */
function rowsFor(eventIndex: number, mode: Mode, possible: readonly Mode[] = modes.slice(0, 4)): string[] {
  // Four consecutive events share a turn, so that each slice of CI gets one of them.
  const turn = seed + Math.floor(eventIndex / 4) + Math.max(0, possible.indexOf(mode))
  const hasQueues = turn % possible.length < runs(possible.length)
  return Object.keys(rows).filter((name) => rowPattern.test(name) && (hasQueues || !(name in queueRows)))
}

// A trial spends about half of its time waiting.
vi.setConfig({ maxConcurrency: 3, testTimeout: 400_000 })

for (const [modeIndex, mode] of modes.entries()) {
  const possible = Object.entries(columns).filter(([, column]) => column.modes?.includes(mode) ?? true)
  const count = mode === 'shared threads' ? runs(possible.length) : undefined
  for (const [event, column] of shuffled(possible, seededRandom(seed, modeIndex)).slice(0, count)) {
    const eventIndex = Object.keys(columns).indexOf(event)
    // A slice of CI runs each event in only one of the four main modes.
    if (!isInSlice(eventIndex + modeIndex, 4)) continue
    test.concurrent(`every call survives ${event} (${mode})`, async ({ onTestFinished, skip }) => {
      const {
        waves,
        defaults,
        isEmpty = false,
        emptiesCaches = false,
        killsCaller,
        needsSmallDisk,
        tolerates = () => [],
      } = column
      const folder = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
      onTestFinished(() => rmSync(folder, { recursive: true, force: true, maxRetries: 20 }))
      if (needsSmallDisk) onTestFinished(mountDisk(folder) ?? skip('this process cannot mount a disk'))
      // Stalls need a worker thread for each node, because those of one thread would add up.
      const threads = event.includes('stall') ? 3 : (seed + eventIndex) % 2
      const options = {
        ...shape,
        ...(mode === 'shared threads' && { threads }),
        ...defaults,
        dir: join(folder, 'data'),
      }
      const deployment = new Deployment(mode, {
        options,
        isEmpty,
        emptiesCaches,
        lockTtl: killsCaller ? 3_000 : 600_000,
      })
      onTestFinished(() => deployment.destroy())

      const random = seededRandom(seed, eventIndex * 4 + modeIndex)
      const trial = new Trial(deployment, rowsFor(eventIndex, mode, column.modes), waves, tolerates, random)
      await column.run(trial, deployment).catch((error: Error) => {
        throw trial.faults.length === 0 ? error : new Error([error.message, ...trial.faults].join('\n'))
      })
      expect(trial.faults.length, trial.faults.join('\n')).toBe(0)
      for (const outage of trial.outages)
        process.stderr.write(`${event} (${mode}), with slow nodes: ${outage}\n`)
    })
  }
}
