// Some tests patch functions by name in a copy of the build. This file checks that each name exists, and that
// all callers of a patched function reach the replacement. The patches are only applied here. They are run by
// the planted-bug tests, the chaos round `stages` and the trace replay.

import { spawnSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { copyBuild, plant } from '../../scripts/copy-build.mjs'

const folder = mkdtempSync(join(tmpdir(), 'ringspun-planting-'))
let dist: string
beforeAll(() => {
  dist = copyBuild(folder)
})
afterAll(() => rmSync(folder, { recursive: true, force: true }))

const urlOf = (path: string) => new URL(path, import.meta.url).href

describe('planted functions', () => {
  it('finds the function of each bug', async () => {
    await plant(dist, urlOf('../lab/sim/planted/bugs.mjs'))
  })

  it('finds the functions of all stages', async () => {
    await plant(dist, urlOf('../../scripts/chaos/stage-plants.mjs'))
  })

  it('finds the functions that the trace recorder patches', async () => {
    await plant(dist, urlOf('../runtime/threads/trace-recorder.mjs'), folder)
  })
})

describe('planting', () => {
  /** Writes a module with these patches, and returns its URL. */
  function planting(name: string, plants: string): string {
    const path = join(folder, `${name}.mjs`)
    writeFileSync(path, `export const plants = (by) => (${plants})`)
    return pathToFileURL(path).href
  }

  it('replaces functions, methods and classes, for callers inside and outside their module', async () => {
    const own = copyBuild(mkdtempSync(join(folder, 'own-')))
    const plants = `{
      'core/versions/timestamp.js': { timestampMillis: (timestampMillis) => (stamp) => timestampMillis(stamp) + by },
      'core/versions/merge.js': { withDot: () => ([first]) => first },
      'core/quorum/tally.js': { WriteTally: (WriteTally) => class extends WriteTally { by = by } },
      'runtime/timers.js': { 'Timers.nextDue': (nextDue) => function () { return [nextDue.call(this), by] } },
    }`
    await plant(own, planting('changes', plants), 5_000)
    const look = `
      import { timestampMillis, timestampSeconds } from './core/versions/timestamp.js'
      import { merge } from './core/versions/merge.js'
      import { WriteTally } from './core/quorum/tally.js'
      import { Timers } from './runtime/timers.js'
      const of = (actor) => ({ clock: [], siblings: [{ dot: { actor, counter: 1 } }] })
      const merged = merge(of(1), of(2), 'siblings').siblings.map(({ dot }) => dot.actor)
      const { n, by } = new WriteTally(3, 2, 1)
      console.log(JSON.stringify([timestampMillis(0), timestampSeconds(0), merged, n, by, new Timers().nextDue()]))`
    const run = spawnSync(process.execPath, ['--input-type=module', '-e', look], {
      cwd: own,
      encoding: 'utf8',
    })
    expect(run.stderr).toBe('')
    expect(JSON.parse(run.stdout)).toEqual([5_000, 5, [1], 3, 5_000, [null, 5_000]])
  })

  it.each([
    ['core/versions/merge.js', 'mergeAll'],
    ['core/versions/merge.js', 'seen'],
    ['runtime/commit/journal.js', 'Journal.pumpAll'],
    ['runtime/commit/journal.js', 'Diary.pump'],
  ])('says that %s has no function %s', async (file, name) => {
    const plants = `{ '${file}': { '${name}': (it) => it } }`
    await expect(plant(dist, planting(name, plants))).rejects.toThrow(`${file} has no function ${name}`)
  })
})
