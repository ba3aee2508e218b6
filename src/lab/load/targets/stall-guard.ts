// The entry point of the process that stalls a holder. It is separate from the generator and its process
// group, because a generator that is killed or suspended could not resume the holder.
//
// Invariant: this process resumes the holder when the time is up, and when the generator has exited.

import { expose } from 'comlink'
import { attempt } from '../../../base/system/attempt.js'
import type { Millis } from '../../../base/units.js'
import { clearTimeout, setTimeout } from '../../../runtime/threads/clock.js'
import { followParent, processEndpoint } from '../process-endpoint.js'

let stalled: number | undefined
let timer: NodeJS.Timeout | undefined

function resume(): void {
  clearTimeout(timer)
  // The holder may have been killed meanwhile.
  attempt(() => stalled && process.kill(stalled, 'SIGCONT'))
  stalled = undefined
}

const guard = {
  resume,
  /** Stops a process for `ms` from now. This replaces any earlier stall. */
  stall(pid: number, ms: Millis): void {
    if (pid !== stalled) resume()
    clearTimeout(timer)
    stalled = pid
    timer = setTimeout(resume, ms)
    process.kill(pid, 'SIGSTOP')
  },
}

export type StallGuard = typeof guard

followParent()
process.once('exit', resume)
expose(guard, processEndpoint(process, 'control'))
