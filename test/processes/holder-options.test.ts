// Which options the next holder gets, and how the attached processes publish theirs.

import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { checkClusterOptions, publicOptions } from '../../dist/client/arguments/options.js'
import { markClient, optionsInUse } from '../../dist/processes/client-marks.js'
import { differences, optionsAfterExit, optionsAfterStop } from '../../dist/processes/holder-options.js'

const ring = { partitions: 16, hash: 'halfsip' }
const holderWith = (options) =>
  publicOptions(checkClusterOptions({ ...options, dir: 'data', nodes: 3 }), ring)
const next = (running, processes, exit) =>
  holderWith((exit === 'stop' ? optionsAfterStop : optionsAfterExit)(holderWith(running), processes))
const volatile = { ttl: 60_000, durability: 'memory' }

describe.each(['stop', 'crash or handover'])('after a %s', (exit) => {
  test.each([
    ['a worker without options gets those of the process beside it', volatile, [{}, volatile], volatile],
    ['a value that all processes have changed takes effect', { ttl: 1 }, [{}, { ttl: 2 }], { ttl: 2 }],
    ['a value stays while one process still passes it', { ttl: 1 }, [{ ttl: 2 }, { ttl: 1 }], { ttl: 1 }],
    ['the options stay beside a process that has published none', volatile, [{}, 'unknown'], volatile],
    ['options that exceed the number of nodes are ignored', {}, [{ n: 5 }, {}], {}],
  ])('%s', (_title, running, processes, expected) => {
    expect(next(running, processes, exit)).toEqual(holderWith(expected))
  })
})

test.each([
  ['drops an option that no process passes', volatile, [{}], {}],
  ['applies the first of two contradicting sets', { n: 2 }, [{ n: 1 }, { w: 3 }], { n: 1 }],
  ['applies a ttl and a lower durability that all processes pass', {}, [volatile, volatile], volatile],
  ['gives new options to a process that relies on the defaults', {}, [{}, { ...volatile, r: 3 }], { r: 3 }],
])('only a stop %s', (_title, running, processes, expected) => {
  expect(next(running, processes, 'stop')).toEqual(holderWith(expected))
  expect(next(running, processes, 'crash')).toEqual(holderWith(running))
})

test('a handover keeps the size of the memory and the home, and a stop does not', () => {
  const running = { memory: 2 ** 25, home: 'file:///home.mjs' }
  const other = { memory: 2 ** 26 }
  expect(next(running, [other], 'handover')).toEqual(holderWith(running))
  expect(next(running, [other], 'stop')).toEqual(holderWith(other))
})

test('bucket defaults are reported as different even if the process has not passed them', () => {
  expect(differences({}, holderWith({ ttl: 5, memory: 2 ** 25 }))).toEqual(['ttl is 5, not 0'])
  expect(differences(volatile, holderWith(volatile))).toEqual([])
})

test('a holder with a thread per node differs only for a process that asks for fewer than three', () => {
  expect(differences({ threads: 3 }, holderWith({}))).toEqual([])
  expect(differences({}, holderWith({ threads: 3 }))).toEqual([])
  expect(differences({ threads: 1 }, holderWith({}))).toEqual(['threads is unset, not 1'])
  expect(differences({ threads: 3 }, holderWith({ threads: 1 }))).toEqual(['threads is 1, not 3'])
})

test('published options count only while their mark is locked', () => {
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-test-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  for (const dead of ['client-1-0a', 'client-1-0a.options', 'client-1-0b.options'])
    writeFileSync(join(folder, dead), '{"ttl":1}')
  const mark = markClient(folder)
  expect(optionsInUse(folder)).toEqual(['unknown'])
  mark.publish({ ttl: 2, ofLaterRelease: true })
  expect(optionsInUse(folder)).toEqual([{ ttl: 2 }])
  mark.publish(null)
  expect(optionsInUse(folder)).toEqual([])
  mark.remove()
  expect(readdirSync(folder)).toEqual([])
})
