// Counts what an import did, and prints it.
//
// Invariant: every record that was not imported appears on standard error or in the JSON report, either on
// its own or as part of a range.

import { describe } from '../../client/arguments/keys.js'
import type { ImportReport } from '../../import-export/import-lines.js'
import type { ImportSource } from '../../import-export/source.js'
import { duration } from '../../monitor/format-number.js'
import { print, printError, printJson } from '../terminal/output.js'
import { plural } from '../terminal/table.js'

/** A valid record. */
export interface CheckedLine {
  readonly place: string
  readonly text: Buffer
  readonly key: Buffer
  readonly isExpired: boolean
  /** An earlier record of this import has the same key. */
  readonly isDuplicate: boolean
}

interface Mode {
  readonly isDryRun: boolean
  readonly isJson: boolean
}

/** After this many faults, consecutive lines with the same reason are reported as one range. */
const singleFaultsMax = 20
/** Further faults go to standard error, even with --json. */
const faultsInJsonMax = 10_000
const duplicateExamplesMax = 5

export class ImportSummary {
  /** Sentences about the target. */
  readonly notes: string[] = []
  private readonly startedAt = performance.now()
  /** `written` counts distinct keys, and `replaced` the keys that existed before the import. */
  private readonly counts = { written: 0, replaced: 0, expired: 0, reduced: 0, duplicates: 0, faults: 0 }
  private readonly named: string[] = []
  private readonly duplicateExamples: string[] = []
  private range: { readonly first: string; last: string; readonly reason: string } | undefined
  private isRefused = false

  constructor(
    private readonly bucket: string,
    private readonly source: ImportSource,
    private readonly mode: Mode,
  ) {}

  get isComplete(): boolean {
    return this.counts.faults === 0 && this.source.leftOut.length === 0
  }

  /** Counts a record that was written, would be written, or has expired. */
  count({ place, key, isExpired, isDuplicate }: CheckedLine): void {
    const { counts } = this
    if (isExpired) counts.expired++
    else if (!isDuplicate) counts.written++
    else if (this.source.reportsDuplicates && ++counts.duplicates <= duplicateExamplesMax)
      this.duplicateExamples.push(`${describe(key.toString())} on ${place}`)
  }

  addBatch(lines: readonly CheckedLine[], { replaced, expired, reduced, faults }: ImportReport): void {
    const { counts } = this
    const reasons = new Map(faults.map(({ at, reason }) => [at, reason]))
    let duplicates = 0
    for (const [at, line] of lines.entries()) {
      const reason = reasons.get(at)
      if (reason === undefined) this.count(line)
      else this.addFault(line.place, reason)
      if (reason === undefined && line.isDuplicate) duplicates++
      this.flushFaults()
    }
    // These lines expired on their way to the server.
    counts.written = Math.max(0, counts.written - expired)
    counts.expired += expired
    counts.replaced += Math.max(0, replaced - duplicates)
    counts.reduced += reduced
  }

  addFault(place: string, reason: string): void {
    const mayJoin = ++this.counts.faults > singleFaultsMax && place.startsWith('line ')
    if (mayJoin && this.range?.reason === reason) this.range.last = place
    else {
      this.flushFaults()
      this.range = { first: place, last: place, reason }
      if (!mayJoin) this.flushFaults()
    }
  }

  /** Reports the current range of faults. Any valid record ends a range. */
  flushFaults(): void {
    if (this.range === undefined) return
    const { first, last, reason } = this.range
    this.range = undefined
    const text = `${first === last ? first : `${first} to ${last}`}: ${reason}`
    if (this.mode.isJson && this.named.length < faultsInJsonMax) this.named.push(text)
    else printError([`not imported: ${text}`])
  }

  /** Marks the input as refused if it has any fault. Returns true if it has none. */
  refuseIfFaulty(): boolean {
    this.isRefused = this.counts.faults > 0
    if (this.isRefused) this.counts.written = 0
    return !this.isRefused
  }

  describeWritten(): string {
    return plural(this.counts.written, 'key')
  }

  print(): void {
    const { counts, named, source, mode } = this
    const { leftOut } = source
    const ms = Math.round(performance.now() - this.startedAt)
    const notes = [...this.outcomes(), ...source.notes, ...this.notes]
    if (mode.isJson) return printJson({ ...counts, named, leftOut, notes, dryRun: mode.isDryRun, ms })
    const action = mode.isDryRun ? 'would be imported' : 'imported'
    print([`${this.describeWritten()} ${action} into bucket ${this.bucket}, ${duration(ms)}`, ...notes])
    for (const each of leftOut) printError([`not imported: ${each}`])
  }

  private outcomes(): string[] {
    const { replaced, expired, reduced, duplicates, faults } = this.counts
    const examples = this.duplicateExamples.join(', ') + (duplicates > duplicateExamplesMax ? ', ...' : '')
    const sentences: readonly (readonly [isRelevant: boolean, text: string])[] = [
      [this.isRefused, `The file was refused because of ${plural(faults, 'invalid record')}`],
      [!this.isRefused && faults > 0, `Skipped ${plural(faults, 'invalid record')}`],
      [replaced > 0, `Replaced the previous value of ${plural(replaced, 'key')}`],
      [duplicates > 0, `Found ${plural(duplicates, 'duplicate key')}; the last record wins: ${examples}`],
      [expired > 0, `Skipped ${plural(expired, 'expired record')}`],
      [
        reduced > 0,
        `Kept only the newest sibling of ${plural(reduced, 'key')}: the bucket is last-write-wins`,
      ],
    ]
    return sentences.flatMap(([isRelevant, text]) => (isRelevant ? text : []))
  }
}
