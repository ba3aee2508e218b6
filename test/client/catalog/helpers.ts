// A catalog whose file is a map in memory, and requests that carry only the fields that the client inspects.

import { closeSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { RingspunError } from '../../../dist/base/errors.js'
import type { ClusterOptions } from '../../../dist/client/api/api.js'
import { checkClusterOptions } from '../../../dist/client/arguments/options.js'
import { Buckets, type CatalogOwner } from '../../../dist/client/catalog/buckets.js'
import type { Given } from '../../../dist/client/catalog/given-properties.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { DiskQueue, type DiskSteps } from '../../../dist/storage/disk-steps.js'
import { folderOfFile } from '../../support/end-of-file.js'

export function settingsOf(options: ClusterOptions = {}) {
  return checkClusterOptions({ dir: './data', conflicts: 'siblings', nodes: 5, log: () => {}, ...options })
}

/** Each write waits for an fsync, so it ends in a later turn of the event loop unless the caller blocks. */
export class FakeDisk {
  readonly queue = new DiskQueue()
  given: ReadonlyMap<string, Given> = new Map()
  isFull = false
  private readonly path = join(folderOfFile('ringspun-catalog-'), 'file')

  load() {
    const maps = { generations: new Map(), creations: new Map(), jointReads: new Map() }
    return { coverage: 'names', given: this.given, ...maps, dropped: [] }
  }

  *sync(): DiskSteps {
    const file = openSync(this.path, 'w')
    try {
      yield { file, path: this.path }
    } finally {
      closeSync(file)
    }
    if (this.isFull) throw new RingspunError('storage-unavailable', 'the disk is full')
  }

  *save({ given }: Pick<FakeDisk, 'given'>): DiskSteps {
    yield* this.sync()
    this.given = given
  }

  /** Opens the catalog, as a new process would. */
  open(options: ClusterOptions = {}, owner?: Partial<CatalogOwner>): Buckets {
    return new Buckets(settingsOf(options), this as never, owner && { ...idleOwner, ...owner })
  }
}

const idleOwner: CatalogOwner = {
  demand: () => ({ nodes: 3, n: 3, transactional: [] }),
  *prepare() {},
  jointReplicas: () => 0,
  joinHome: (_name, store) => store,
  confirm: () => undefined,
  changed: () => {},
  promotedChanged: () => {},
  dropped: () => {},
}

export function requestOf(type: 'put' | 'get', bucket: string, fields: object = {}): Envelope {
  const message = { type, key: `${bucket}\0k`, change: 'value', exact: false, ...fields }
  return { to: {}, from: {}, request: 1, deadline: 0, message } as never
}

/** Returns the error code of each `put-failed`. */
export function codesOf(responses: readonly Envelope[]): unknown[] {
  return responses.map(({ message }) => (message as { code?: string }).code)
}

export function nextTurn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
