// The life cycle of a thread's requests (requests.ts) has two independent states. Neither goes back:
//
//     admission:  open     --refuseNew-->  draining  --close-->   closed
//     route:      attached --hold------->  held      --moveTo-->  moved

import type { RingspunError } from '../../base/errors.js'
import type { RequestId } from '../../base/units.js'
import type { OpenRequest } from './open-request.js'
import type { RequestPath } from './request-path.js'

/** While draining, new calls are refused, but earlier calls may still send requests. */
export type Admission =
  | { readonly state: 'open'; readonly refusal: undefined }
  | { readonly state: 'draining' | 'closed'; readonly refusal: RingspunError }

export type RequestRoute =
  | { readonly state: 'attached'; readonly path: RequestPath }
  /** The requests in `ids` wait for new nodes, in call order. They were never sent or are safe to resend. */
  | { readonly state: 'held'; readonly ids: Set<RequestId> }
  | { readonly state: 'moved'; readonly forward: (open: OpenRequest) => void }
