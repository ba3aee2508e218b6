// Tests the reasons to distrust a measurement: too few requests, and CPU time that others took.

import { expect, test } from 'vitest'
import { OtherProgramsMeter } from '../../../dist/lab/load/busy-machine.js'
import { newHistogram, recordMillis } from '../../../dist/lab/load/measured.js'
import { checkLoadOptions } from '../../../dist/lab/load/options.js'
import { judgeServiceLevel, parseServiceLevel } from '../../../dist/lab/load/service-level.js'
import { parseTicks, StealMeter } from '../../../dist/lab/load/stolen-time.js'
import { Totals } from '../../../dist/lab/load/totals.js'
import { judgeRun } from '../../../dist/lab/load/verdict.js'

function judge(level: string, fast: number, slow: number) {
  const histogram = newHistogram()
  for (let i = 0; i < fast + slow; i++) recordMillis(histogram, i < fast ? 1 : 100)
  return judgeServiceLevel(parseServiceLevel(level), histogram, 0, 1_000, 1)
}

function warningsOf(more: object): readonly string[] {
  const { arrivals } = checkLoadOptions({ target: 'empty:', arrivals: 100 }).client
  const empty = { ...new Totals(1, () => {}).report([]), servers: [], events: [], outages: {}, arrivals }
  return judgeRun({ ...empty, ...more }, undefined).warnings
}

test.each([
  ['p99.9=10ms', 4_998, 2, true],
  ['p99.9=10ms', 4_994, 6, true],
  ['p99.9=10ms', 99_900, 100, true],
  ['p99.9=10ms', 1_270, 8, undefined],
  ['p99.9=10ms', 5_000, 0, undefined],
  ['p80=10ms', 100, 0, undefined],
  ['max=10ms', 100, 1, undefined],
])('%s with %i fast and %i slow requests is within the sampling error: %s', (level, fast, slow, expected) => {
  const result = judge(level, fast, slow)
  expect(result.isWithinError).toBe(expected)
  expect(warningsOf({ sla: [result] })).toEqual(expected ? [expect.stringContaining('is undecided')] : [])
})

test('steal time is read from /proc/stat, without counting guest time twice', () => {
  expect(parseTicks('cpu  10 20 30 40 50 60 70 80 5 5\ncpu0 1 2 3\n')).toEqual({ stolen: 80, total: 360 })
  expect(parseTicks('')).toEqual({ stolen: 0, total: 0 })
})

test('steal time counts only during the measured periods', () => {
  const readings = [0, 10, 500, 530].map((stolen, at) => ({ stolen, total: [0, 200, 1_000, 1_200][at] }))
  const meter = new StealMeter(() => readings.shift())
  expect(meter.start().stop().start().stop().share).toBe(0.1)
})

test('a run warns only about a noticeable share of steal time', () => {
  expect(warningsOf({ stolenShare: 0.01 })).toEqual([])
  expect(warningsOf({ stolenShare: 0.25 })).toEqual([expect.stringContaining('hypervisor withheld 25 %')])
})

test.each([
  ['other programs', 2_000, 0, ['using 50 % of its CPU time']],
  ['the target', 2_000, 900, []],
  ['a target whose CPU time is unknown', 2_000, Number.NaN, []],
  ['other programs in a very short run', 200, 0, []],
])('if half of the CPU time goes to %s, the warnings match', (_, totalMs, targetMs, expected) => {
  const readings = [
    { idle: 0, busy: 0, own: 0 },
    { idle: 0.1 * totalMs, busy: 0.9 * totalMs, own: 0.4 * totalMs },
  ]
  const meter = new OtherProgramsMeter(() => readings.shift())
  meter.start()
  meter.stop()
  const warnings = warningsOf({ otherProgramsShare: meter.shareBeside(targetMs) })
  expect(warnings).toEqual(expected.map((text) => expect.stringContaining(text)))
})
