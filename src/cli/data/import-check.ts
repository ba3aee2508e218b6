// Checks the records of an import against the bucket's rules, and against each other.
//
// Invariant: unless the last record is meant to win, no record that it yields replaces a different one of the
// same input, or a different value under its row number.

import { RingspunError } from '../../base/errors.js'
import { describe } from '../../client/arguments/keys.js'
import { type BucketRules, entryOf, liveVersions } from '../../import-export/entries.js'
import { concernsLine } from '../../import-export/import-lines.js'
import { refuse } from '../../import-export/json-values.js'
import { SeenKeys } from '../../import-export/seen-keys.js'
import { SeenRecords } from '../../import-export/seen-records.js'
import type { ImportSource } from '../../import-export/source.js'
import type { DataConnection } from '../connect/data-connection.js'
import { framesOf, linesOf } from './export.js'
import type { CheckedLine, ImportSummary } from './import-summary.js'

export class RecordCheck {
  /** The bucket's records whose keys are row numbers. */
  private readonly storedRows = new SeenRecords()

  constructor(
    readonly source: ImportSource,
    readonly summary: ImportSummary,
    private readonly isLastWins: boolean,
  ) {}

  /** Row numbers name no record, so nobody has asked to replace the values that they happen to hit. */
  async protectStoredRows(connection: DataConnection, bucket: string): Promise<void> {
    if (this.isLastWins) return
    try {
      for await (const chunk of linesOf(framesOf(connection.frames(bucket)), bucket, { keys: 0 }))
        for (const line of chunk.toString().split('\n')) {
          const number = /^\{"key":"([1-9]\d*)"/.exec(line)?.[1]
          if (number !== undefined) this.storedRows.add(Buffer.from(number), Buffer.from(line))
        }
    } catch (error) {
      if (!(error instanceof RingspunError) || !error.message.includes('there is no bucket')) throw error
    }
  }

  /** Yields the records that can be written, and reports the others to the summary. */
  async *lines(rules: BucketRules): AsyncGenerator<CheckedLine> {
    const { source, summary } = this
    const seen = source.reportsDuplicates && !this.isLastWins ? new SeenRecords() : new SeenKeys()
    for await (const line of source.lines(rules)) {
      const { place } = line
      if ('fault' in line) {
        summary.addFault(place, line.fault)
        continue
      }
      try {
        const entry = entryOf(line.entry, rules)
        const isExpired = liveVersions(entry, Date.now()).length === 0
        const isNew =
          isExpired ||
          (seen instanceof SeenKeys ? seen.add(entry.key) : this.add(entry.key, line.entry, seen))
        // It came first in the input, so it must not replace the later record.
        if (!isNew && line.wasHeldBack) continue
        summary.flushFaults()
        yield { place, text: line.entry, key: entry.key, isExpired, isDuplicate: !isNew }
      } catch (error) {
        if (!concernsLine(error)) throw error
        summary.addFault(place, error.message)
      }
    }
  }

  /** Returns false if the record repeats an earlier one. Throws if it would replace a different one. */
  private add(key: Buffer, line: Buffer, seen: SeenRecords): boolean {
    if (this.storedRows.conflictsWith(key, line))
      refuse(
        'the bucket has a different value under this row number: use --key or another bucket, or pass --last-wins to replace it',
      )
    if (seen.conflictsWith(key, line))
      refuse(
        `an earlier, different record has the key ${describe(key.toString())}: name more fields in --key, or pass --last-wins to keep only the last record`,
      )
    return seen.add(key, line)
  }
}
