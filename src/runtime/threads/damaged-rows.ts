// Reads the objects and hints of a corrupt store for a survey or a repair. It yields to the event loop
// between pages, because the thread may be shared.

import type { Slot } from '../../storage/high-water.js'
import { allHintBounds, allObjectBounds } from '../../storage/row-keys.js'
import { everyRow, includesAll, type RowRanges } from '../../storage/row-ranges.js'
import { openJudgedStore, openRecoverable } from '../../storage/salvage/judged-store.js'
import { openStoreReader, type ReaderOptions, type StoreReader } from '../../storage/salvage/store-reader.js'
import type { Row } from '../../storage/store.js'
import type { RowSource } from '../repair/copy-rows.js'
import type { Origin } from '../repair/coverage.js'
import { type Survey, Surveyor } from '../repair/survey.js'
import { setImmediate } from './clock.js'

const pageRows = 1024
const pageBytes = 2 * 1024 * 1024

export class DamagedRows {
  private readonly rows: Iterator<Row>

  /** `mark` is the last update of the node's high-water file. `onProgress` may also cancel any later page. */
  static async open(folder: string, mark: Slot | undefined, options: ReaderOptions): Promise<DamagedRows> {
    return new DamagedRows(await openJudgedStore(folder, mark, options), options)
  }

  /** Opens a store for which `gaps` have been recorded. */
  static async openSource(
    folder: string,
    gaps: RowRanges,
    mark: Slot | undefined,
    options: ReaderOptions,
  ): Promise<DamagedRows> {
    // The files alone may look intact. Within a gap, the reader also searches the obsolete logs.
    if (includesAll(gaps, everyRow))
      return new DamagedRows(
        await openStoreReader(folder, { ...options, outdated: 'it was set aside' }),
        options,
      )
    // The high-water file may belong to the new store by now, so it is consulted only about a broken log.
    return new DamagedRows(await openRecoverable(folder, mark, options), options)
  }

  private constructor(
    readonly reader: StoreReader,
    private readonly options: ReaderOptions,
  ) {
    this.rows = objectsAndHints(reader)
  }

  private async nextPage(): Promise<Row[]> {
    await new Promise((resolve) => setImmediate(resolve))
    this.options.onProgress?.(0)
    const page: Row[] = []
    for (let bytes = 0; page.length < pageRows && bytes < pageBytes;) {
      const next = this.rows.next()
      if (next.done) break
      page.push(next.value)
      bytes += next.value.value.length
    }
    return page
  }

  async survey(): Promise<Survey> {
    const { gaps, meta, isEvident } = this.reader
    const surveyor = new Surveyor(this.options.ring, gaps, meta, isEvident)
    for (let page = await this.nextPage(); page.length > 0; page = await this.nextPage()) surveyor.add(page)
    return surveyor.result()
  }

  asSource(origin: Origin): RowSource {
    return {
      ...origin,
      nextPage: (done) =>
        void this.nextPage().then(
          (rows) => done(undefined, rows),
          (error: Error) => done(error, []),
        ),
    }
  }

  close(): void {
    this.reader.close()
  }
}

function* objectsAndHints(reader: StoreReader): Generator<Row> {
  yield* reader.rows(allHintBounds)
  yield* reader.rows(allObjectBounds)
}
