// Runs the lessons in order and collects their findings. A lesson that fails does not stop the others.

import { busyMachineNote, cpuTime } from './busy-machine.js'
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
    const busyNote = () =>
      lesson.method === 'measured on this machine' ? busyMachineNote(begunAt, timeNow()) : ''
    try {
      const finding = await Promise.race([run(laboratory), ended])
      if (finding === undefined || signal.aborted) continue
      const verdict = finding.holds ? finding.verdict : `${finding.verdict}${busyNote()}`
      reports.push({ ...about, finding: { ...finding, verdict } })
    } catch (error) {
      if (!signal.aborted) reports.push({ ...about, error: `${(error as Error).message}${busyNote()}` })
    }
  }
  return reports
}
