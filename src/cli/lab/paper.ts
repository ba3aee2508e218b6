// `ringspun paper`: repeats the experiments of the Dynamo paper, prints the paper's results beside the local
// ones, and writes an HTML page with plots.

import { accessSync, constants, mkdirSync, mkdtempSync, statfsSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, resolve } from 'node:path'
import { version } from '../../base/version.js'
import { comparisonRows } from '../../lab/paper/format.js'
import { withJsonNames } from '../../lab/paper/json-names.js'
import type { Lesson } from '../../lab/paper/lesson.js'
import { lessons } from '../../lab/paper/lessons.js'
import { describeRun, renderPage } from '../../lab/paper/page.js'
import { pictures } from '../../lab/paper/pictures.js'
import { type PaperReport, runLessons } from '../../lab/paper/run-lessons.js'
import { duration } from '../../monitor/format-number.js'
import {
  type Arguments,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../terminal/arguments.js'
import {
  canShowProgress,
  clearProgress,
  print,
  printError,
  printJson,
  showProgress,
} from '../terminal/output.js'
import { onStopSignal } from '../terminal/signals.js'
import { table } from '../terminal/table.js'
import { checkWritable, describeMachine } from './report-file.js'
import { exitInterrupted, removeScratch } from './scratch-directory.js'

const options: readonly Option[] = [
  { name: 'quick', help: 'shorter measurements: about 4 minutes in total instead of 30' },
  { name: 'only', value: 'LIST', help: `run only some of ${lessons.map(({ id }) => id).join(', ')}` },
  { name: 'out', value: 'FILE', help: 'the HTML page with the plots', default: 'ringspun-paper.html' },
  {
    name: 'figures',
    value: 'DIR',
    help: 'also write each plot as an SVG file, and the printed results as run.txt',
  },
  { name: 'dir', value: 'DIR', help: 'directory on the disk to measure (default: the temporary directory)' },
  { name: 'seed', value: 'S', help: 'random seed for keys, arrivals and rings', default: '1' },
  { name: 'json', help: 'print JSON' },
]

const help = `Usage: ringspun paper [--quick] [--only LIST] [OPTIONS]

Repeats the production experiments of the Dynamo paper on temporary clusters, prints the paper's results beside the
local ones, and writes a page with plots. Ctrl+C stops the run and keeps the finished experiments.

Options:
${optionLines(options)}`

function chosenLessons(given: Arguments): readonly Lesson[] {
  if (given['only'] === undefined) return lessons
  const ids = lessons.map(({ id }) => id)
  const names = String(given['only'])
    .split(',')
    .map((name) => name.trim())
  for (const name of names) {
    if (!ids.includes(name))
      throw new UsageError(
        `--only: there is no experiment ${JSON.stringify(name)}; the experiments are ${ids.join(', ')}`,
      )
  }
  return lessons.filter(({ id }) => names.includes(id))
}

/** The file system type of tmpfs on Linux. */
const memoryFileSystem = 0x01021994

/** Returns --dir, or else the temporary directory. If that is in memory, returns the working directory. */
function diskDirectory(given: Arguments): string {
  if (given['dir'] !== undefined) return resolve(String(given['dir']))
  return statfsSync(tmpdir()).type === memoryFileSystem ? process.cwd() : tmpdir()
}

function describeMachineAndDisk(dir: string): string {
  const disk = statfsSync(dir).type === memoryFileSystem ? ', files in memory: no disk was measured' : ''
  return describeMachine() + disk
}

/** Checks up front that the output can be written, so that a long measurement does not fail at its end. */
function checkOutput(out: string, figures: string | undefined, parent: string): void {
  try {
    for (const folder of [dirname(out), parent, ...(figures === undefined ? [] : [figures])]) {
      mkdirSync(folder, { recursive: true })
      accessSync(folder, constants.W_OK)
    }
  } catch (error) {
    throw new UsageError(`cannot write the output: ${(error as Error).message}`)
  }
  checkWritable(out)
}

async function run(args: readonly string[]): Promise<number> {
  const given = readArguments(args, options)
  const chosen = chosenLessons(given)
  const isQuick = given['quick'] === true
  const seed = integerOption(given, 'seed', 0, 2 ** 32 - 1) ?? 1
  const out = resolve(String(given['out'] ?? 'ringspun-paper.html'))
  const figures = given['figures'] === undefined ? undefined : resolve(String(given['figures']))
  const parent = diskDirectory(given)
  checkOutput(out, figures, parent)
  const dir = mkdtempSync(join(parent, 'ringspun-paper-'))
  const ending = new AbortController()
  const progress = new Progress(chosen, isQuick)
  const end = () => {
    ending.abort()
    progress.end()
    printError(['stopping; press Ctrl+C again to exit immediately'])
  }
  onStopSignal(end, () => exitInterrupted(dir))
  const date = new Date().toISOString()
  let directories = 0
  try {
    const laboratory = {
      isQuick,
      seed,
      signal: ending.signal,
      directory: () => join(dir, String(directories++)),
    }
    const done = await runLessons(chosen, laboratory, (lesson) => progress.begin(lesson))
    progress.end()
    const missing = chosen.filter(({ id }) => !done.some((each) => each.id === id)).map(({ id }) => id)
    const report = {
      version,
      date,
      machine: describeMachineAndDisk(dir),
      isQuick,
      seed,
      missing,
      lessons: done,
    }
    const isJson = given['json'] === true
    // The report is printed before any file is written, in case the disk has filled up.
    if (isJson) printJson(withJsonNames(report))
    else print(render(report))
    writeFileSync(out, renderPage(report))
    if (figures !== undefined) writePictures(report, figures)
    if (!isJson) print([`plots: ${out}`])
    return ending.signal.aborted ? 130 : 0
  } finally {
    progress.end()
    // An interrupted experiment may have left threads running, and they may still write.
    if (ending.signal.aborted) setTimeout(() => exitInterrupted(dir), 100)
    else removeScratch(dir)
  }
}

function writePictures(report: PaperReport, dir: string): void {
  for (const { name, svg } of pictures(report)) writeFileSync(join(dir, `${name}.svg`), svg)
  writeFileSync(join(dir, 'run.txt'), `${render(report).join('\n').trimEnd()}\n`)
}

function render(report: PaperReport): string[] {
  const lines = [describeRun(report), '']
  for (const { section, title, finding, error } of report.lessons) {
    lines.push(`${title} (section ${section})`)
    if (finding === undefined) lines.push(`  failed: ${error}`, '')
    else {
      const cells = comparisonRows(finding.compared)
      lines.push(
        ...table(['', 'paper', 'here'], cells).map((line) => `  ${line}`),
        `  ${finding.verdict}`,
        '',
      )
    }
  }
  if (report.missing.length > 0) lines.push(`stopped early; not run: ${report.missing.join(', ')}`)
  return lines
}

/**
 * Shows the current experiment and the remaining time. On a terminal, one line is redrawn in place.
 * Otherwise, one line is printed per experiment.
 */
class Progress {
  private readonly isTerminal = canShowProgress()
  private readonly secondsOf: (lesson: Lesson) => number
  private left: readonly Lesson[]
  private current: Lesson | undefined
  private startedAt = 0
  private timer: NodeJS.Timeout | undefined

  constructor(chosen: readonly Lesson[], isQuick: boolean) {
    this.left = chosen
    this.secondsOf = ({ seconds }) => (isQuick ? seconds.quick : seconds.whole)
  }

  begin(lesson: Lesson): void {
    this.current = lesson
    this.left = this.left.slice(this.left.indexOf(lesson) + 1)
    this.startedAt = performance.now()
    if (this.isTerminal) this.timer ??= setInterval(() => this.show(), 500)
    this.show()
  }

  private show(): void {
    const { current, left, secondsOf } = this
    if (current === undefined) return
    const elapsed = (performance.now() - this.startedAt) / 1000
    const rest =
      Math.max(1, secondsOf(current) - elapsed) + left.reduce((sum, each) => sum + secondsOf(each), 0)
    const text = `${current.id}: ${current.title}; about ${duration(rest * 1000)} left`
    if (this.isTerminal) showProgress(text)
    else printError([text])
  }

  end(): void {
    clearInterval(this.timer)
    if (this.current !== undefined) clearProgress()
    this.current = undefined
  }
}

export const paper = { run, help }
