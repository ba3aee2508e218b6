// Runs the lessons in order and collects their findings. A lesson that fails does not stop the others.

import { busyMachineNote, cpuTime } from '../load/busy-machine.js'
import { readTicks, StealMeter, stealSentence } from '../load/stolen-time.js'
import type { Finding, Laboratory, Lesson } from './lesson.js'

export type LessonReport = Omit<Lesson, 'run' | 'seconds'> &
  (
    | { readonly finding: Finding; readonly error?: undefined }
    | { readonly error: string; readonly finding?: undefined }
  )

export interface PaperReport {
  readonly version: string
  /** The start time, in ISO 8601 format. */
  readonly date: string
  /** A description of the CPU, cores, memory, disk and Node.js version. */
  readonly machine: string
  readonly isQuick: boolean
  readonly seed: number
  /** The lessons that were not run because the run was stopped. */
  readonly missing: readonly string[]
  readonly lessons: readonly LessonReport[]
}

/** How long an aborted lesson gets to close its clusters. */
const closingMsMax = 5_000

/** Aborting the laboratory's signal stops the run, and the lesson in progress is omitted from the result. */
export async function runLessons(
  chosen: readonly Lesson[],
  laboratory: Laboratory,
  onStart: (lesson: Lesson) => void,
  timeNow = cpuTime,
  ticksNow = readTicks,
): Promise<LessonReport[]> {
  const { signal } = laboratory
  const reports: LessonReport[] = []
  const ended = new Promise<undefined>((resolve) => {
    const end = () => void setTimeout(resolve, closingMsMax, undefined).unref()
    if (signal.aborted) end()
    else signal.addEventListener('abort', end, { once: true })
  })
  for (const lesson of chosen) {
    if (signal.aborted) break
    onStart(lesson)
    const { run, seconds: _seconds, ...about } = lesson
    const begunAt = timeNow()
    const steal = new StealMeter(ticksNow).start()
    // Steal time can also make a lesson hold, so it is always mentioned.
    const notes = (holds: boolean) => {
      if (lesson.method !== 'measured on this machine') return ''
      const stolen = stealSentence(steal.stop().share)
      return `${holds ? '' : busyMachineNote(begunAt, timeNow())}${stolen === undefined ? '' : ` ${stolen}`}`
    }
    try {
      const finding = await Promise.race([run(laboratory), ended])
      if (finding === undefined || signal.aborted) continue
      const verdict = `${finding.verdict}${notes(finding.holds)}`
      reports.push({ ...about, finding: { ...finding, verdict } })
    } catch (error) {
      if (!signal.aborted) reports.push({ ...about, error: `${(error as Error).message}${notes(false)}` })
    }
  }
  return reports
}
