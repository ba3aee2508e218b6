// A request that is waiting for the home's decision.
//
// Invariant: a call ends exactly once, at its deadline at the latest. It is reported as refused only if no
// put that contains its write can have taken effect.

import type { ErrorCode } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { type ExactRequest, type ExactResponse, failedResponse } from '../../../client/home/exact/route.js'
import type { ReplicatorClock } from '../../../replication/timing.js'

export class Call {
  isOver = false
  /** The number of puts with this call's write whose fate is unknown. */
  openPuts = 0
  /** The response, once it is certain. The call may still wait for this host's copy to be updated. */
  decided: ExactResponse | undefined
  private readonly cancelTimer: () => void

  /** `obstacle` describes what the call is waiting for. */
  constructor(
    readonly request: ExactRequest,
    readonly deadline: Millis,
    private readonly resolve: (response: ExactResponse) => void,
    clock: ReplicatorClock,
    private readonly obstacle: () => string,
  ) {
    this.cancelTimer = clock.after(Math.ceil(deadline - clock.now()), () => this.expire())
  }

  end(response: ExactResponse): void {
    this.isOver = true
    this.cancelTimer()
    this.resolve(response)
  }

  expire(): void {
    this.fail('unavailable', this.obstacle(), 'deadline')
  }

  fail(refused: ErrorCode, because: string, indeterminate: ErrorCode = 'coordinator-lost'): void {
    this.end(
      this.decided ?? failedResponse(this.request, this.openPuts > 0 ? indeterminate : refused, because),
    )
  }
}
