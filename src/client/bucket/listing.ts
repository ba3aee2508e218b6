// The description of a listing, which the scan and the sorted key list can both serve.

import type { PageForm } from '../../core/protocol/pages.js'
import type { Bucket, RequestOptions } from '../api/api.js'
import type { ClusterCore } from '../cluster/core.js'

export interface Scanned {
  readonly name: string
  readonly prefix: string
  readonly properties: Bucket<unknown>['properties']
}

/** What all requests of a scan or a walk have in common. */
export interface Listing {
  readonly bucket: Scanned
  readonly core: ClusterCore
  readonly prefix: string
  readonly limit: number
  readonly form: PageForm
  readonly waits: RequestOptions
}
