// Reads the objects and hints of a corrupt store in a node's thread. It yields to the event loop between
// pages, because the thread may be shared.

import { RingspunError } from '../../base/errors.js'
import type { Ring } from '../../core/ring/ring.js'
import type { Meta } from '../../storage/meta.js'
import { allHintBounds, allObjectBounds } from '../../storage/row-keys.js'
import { everyRow, includesAll, type RowRanges } from '../../storage/row-ranges.js'
import { openStoreReader, type StoreReader } from '../../storage/salvage/store-reader.js'
import type { Row } from '../../storage/store.js'
import type { RowSource } from '../repair/copy-rows.js'
import { type Survey, Surveyor } from '../repair/survey.js'
import { setImmediate } from './clock.js'

const pageRows = 1024
const pageBytes = 2 * 1024 * 1024

export class DamagedRows {
  readonly gaps: RowRanges
  readonly meta: Meta | undefined
  private readonly rows: Iterator<Row>

  /** Reading fails once `hasEnded` returns true. */
  static async open(folder: string, ring: Ring, hasEnded: () => boolean): Promise<DamagedRows> {
    const checkRunning = () => {
      if (hasEnded()) throw new RingspunError('closed', 'the node was stopped while it repaired its store')
    }
    return new DamagedRows(await openStoreReader(folder, { ring, onProgress: checkRunning }), checkRunning)
  }

  private constructor(
    private readonly reader: StoreReader,
    private readonly checkRunning: () => void,
  ) {
    this.gaps = reader.gaps
    this.meta = reader.meta
    this.rows = objectsAndHints(reader)
  }

  private async nextPage(): Promise<Row[]> {
    await new Promise((resolve) => setImmediate(resolve))
    this.checkRunning()
    const page: Row[] = []
    for (let bytes = 0; page.length < pageRows && bytes < pageBytes; ) {
      const next = this.rows.next()
      if (next.done) break
      page.push(next.value)
      bytes += next.value.value.length
    }
    return page
  }

  async survey(ring: Ring): Promise<Survey> {
    const surveyor = new Surveyor(ring, this.gaps, this.meta)
    for (let page = await this.nextPage(); page.length > 0; page = await this.nextPage()) surveyor.add(page)
    return surveyor.result()
  }

  /** `gaps` are those that were recorded for this store. */
  asSource(gaps: RowRanges): RowSource {
    // The files alone may look intact. Within a gap, the reader also searches the obsolete logs.
    if (includesAll(gaps, everyRow)) this.reader.expectBatch(Number.POSITIVE_INFINITY)
    return {
      gaps,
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
