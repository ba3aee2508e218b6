// The gets of a draft. They cannot wait for the bucket to be stored, because reading leaves its mode open.
//
// Invariant: no get reaches the nodes in a draft's mode, because an exact get could discard the siblings of a
// bucket that another program has created meanwhile.

import { asOrdinaryGet, withMessage } from '../../actors/current-quorums.js'
import type { Get } from '../../core/protocol/read.js'
import type { CatalogAccess } from '../cluster/core.js'
import type { DraftReads } from '../requests/open-request.js'
import { conformed } from './conform.js'
import { writtenBucket } from './write-gate.js'

export function draftReads(catalog: Pick<CatalogAccess, 'propertiesOf' | 'isDraft'>): DraftReads {
  return {
    withoutMode(request) {
      if (!catalog.isDraft(writtenBucket(request.message.key))) return undefined
      return withMessage<Get>(request, { ...asOrdinaryGet(request).message, conflicts: 'siblings' })
    },
    withMode: (request) => conformed(request, catalog.propertiesOf(writtenBucket(request.message.key))),
  }
}
