// Renders the report as one self-contained HTML file, with no scripts or external resources. It follows the
// reader's light or dark color scheme.
//
// Invariant: every string from the report goes through `escaped`.

import { escaped, htmlPage, htmlTable, picture } from '../../monitor/charts/html.js'
import { comparisonRows } from './format.js'
import type { Compared, Finding } from './lesson.js'
import type { LessonReport, PaperReport } from './run-lessons.js'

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
    const unconfirmed = finding?.isUndecided ? 'undecided' : 'not reproduced'
    const found = error === undefined ? (finding?.holds ? 'as in the paper' : unconfirmed) : 'failed'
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
  const rows = comparisonRows(compared).map(
    ([label, paper, ours]) =>
      `<tr><td>${escaped(label)}</td><td class="number">${escaped(paper)}</td><td class="number">${escaped(ours)}</td></tr>`,
  )
  return `<table><thead><tr><th></th><th class="number">paper</th><th class="number">here</th></tr></thead><tbody>${rows.join('')}</tbody></table>`
}
