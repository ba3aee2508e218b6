// Tests how a run of experiments reports failures, particularly on a machine that was busy with other work.

import { expect, test } from 'vitest'
import type { CpuTime } from '../../../dist/lab/load/busy-machine.js'
import type { Finding, Lesson } from '../../../dist/lab/paper/lesson.js'
import { runLessons } from '../../../dist/lab/paper/run-lessons.js'

const found: Finding = { compared: [], plots: [], settings: {}, holds: true, verdict: 'It holds.' }
const late: Finding = { ...found, holds: false, verdict: 'Too few requests were answered.' }

function lesson(
  id: string,
  run: Lesson['run'],
  method: Lesson['method'] = 'measured on this machine',
): Lesson {
  return { id, section: '6', title: id, question: '?', method, seconds: { quick: 1, whole: 1 }, run }
}

const lessons = [
  lesson('holds', async () => found),
  lesson('late', async () => late),
  lesson('fails', () => Promise.reject(new Error('no answer.'))),
  lesson('computed', async () => late, 'computed'),
]

/**
 * Returns the verdicts when this process and others use `own` and `others` ms of CPU time per second, on two
 * CPUs.
 */
async function saidWith(own: number, others: number, stolenShare = 0): Promise<string[]> {
  let second = 0
  const timeNow = (): CpuTime => {
    const busy = (own + others) * second
    return { busy, idle: 2_000 * second - busy, own: own * second++ }
  }
  const laboratory = { isQuick: true, seed: 1, signal: new AbortController().signal, directory: () => '' }
  let total = 0
  const ticksNow = () => {
    total += 1_000
    return { stolen: stolenShare * total, total }
  }
  const reports = await runLessons(lessons, laboratory, () => {}, timeNow, ticksNow)
  return reports.map(({ finding, error }) => finding?.verdict ?? (error as string))
}

test('a measured experiment that fails on a busy machine reports that the machine was busy', async () => {
  const busy =
    ' The machine was busy: other programs used 40 % of its CPU time. Run the experiment again when it is idle.'
  expect(await saidWith(900, 800)).toEqual([
    'It holds.',
    `${late.verdict}${busy}`,
    `no answer.${busy}`,
    late.verdict,
  ])
})

test('the CPU time of the experiment itself does not count as a busy machine', async () => {
  expect(await saidWith(1_900, 100)).toEqual(['It holds.', late.verdict, 'no answer.', late.verdict])
})

test('a measured experiment mentions steal time, even if it holds', async () => {
  const said = await saidWith(1_000, 0, 0.25)
  expect(said.map((text) => text.includes(' The hypervisor withheld 25 %'))).toEqual([
    true,
    true,
    true,
    false,
  ])
})
