// Renders the report as one self-contained HTML file, with no scripts or external resources. It follows the
// reader's light or dark color scheme.
//
// Invariant: every string from the report goes through `escaped`.

import { drawPicture } from '../../monitor/charts/charts.js'
import { escaped, htmlPage, htmlTable, picture } from '../../monitor/charts/html.js'
import {
  amount,
  busyMachineNote,
  type Compared,
  cpuTime,
  type Finding,
  type Laboratory,
  type Lesson,
  paperAmount,
} from './lesson.js'

export function renderPage(report: PaperReport): string {
  const { lessons, missing } = report
  const content = `<p>What Amazon learned from Dynamo in production (DeCandia et al., SOSP 2007, section 6), compared with the results of ringspun.</p>
<p class="quiet">${escaped(describeRun(report))}</p>
${summary(lessons)}
${missing.length === 0 ? '' : `<p>The run was stopped early. Not run: ${escaped(missing.join(', '))}.</p>`}
${lessons.map(section).join('\n')}`
  return htmlPage('The Dynamo paper, measured with ringspun', content)
}

export function describeRun({ version, date, machine, isQuick, seed }: PaperReport): string {
  return `${isQuick ? 'Quick run' : 'Full run'} of ringspun ${version} on ${date.slice(0, 10)}, seed ${seed}. ${machine}.`
}

function summary(lessons: readonly LessonReport[]): string {
  const rows = lessons.map(({ id, title, section: number, finding, error }) => {
    const found = error === undefined ? (finding?.holds ? 'as in the paper' : 'not reproduced') : 'failed'
    return `<tr><td>${escaped(number)}</td><td><a href="#${escaped(id)}">${escaped(title)}</a></td><td>${found}</td></tr>`
  })
  return `<table><thead><tr><th>Section</th><th>Experiment</th><th>Result</th></tr></thead><tbody>${rows.join('')}</tbody></table>`
}

function section({ id, title, section: number, question, method, finding, error }: LessonReport): string {
  return `<section id="${escaped(id)}">
<h2>${escaped(title)}</h2>
<p class="quiet">Section ${escaped(number)} of the paper · ${escaped(method)} · ${escaped(id)}</p>
<p>${escaped(question)}</p>
${finding === undefined ? `<p class="verdict not">This experiment failed: ${escaped(error ?? '')}</p>` : body(finding)}
</section>`
}

function body({ compared, plots, table, settings, holds, verdict }: Finding): string {
  return `<p class="verdict${holds ? '' : ' not'}">${escaped(verdict)}</p>
${plots.map(picture).join('\n')}
${comparison(compared)}
${table === undefined ? '' : htmlTable(table.titles, table.rows)}
<p class="quiet">${escaped(
    Object.entries(settings)
      .map(([name, value]) => `${name}: ${typeof value === 'number' ? value.toLocaleString('en') : value}`)
      .join(' · '),
  )}</p>`
}

function comparison(compared: readonly Compared[]): string {
  const rows = compared.map(
    (one) =>
      `<tr><td>${escaped(one.name)}</td><td class="number">${escaped(paperAmount(one))}</td><td class="number">${escaped(amount(one.ours, one.unit))}</td></tr>`,
  )
  return `<table><thead><tr><th></th><th class="number">paper</th><th class="number">here</th></tr></thead><tbody>${rows.join('')}</tbody></table>`
}

// The following code runs the lessons in order and collects their findings. A lesson that fails does not stop
// the others.

type LessonReport = Omit<Lesson, 'run' | 'seconds'> &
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

// The plots are also exported as pictures for documents. Each is a small SVG file that follows the reader's
// color scheme.

const size = { width: 640, height: 320 }

interface Picture {
  /** The lesson's id, with a number appended from the second plot on: `fig-5`, `fig-5-2`. */
  readonly name: string
  readonly svg: string
}

export function pictures({ lessons }: PaperReport): readonly Picture[] {
  return lessons.flatMap(({ id, finding }) =>
    (finding?.plots ?? []).map((plot, at) => ({
      name: at === 0 ? id : `${id}-${at + 1}`,
      svg: drawPicture(plot, size),
    })),
  )
}
