// Faults that a node injects into itself on request, for tests and `cluster.faults`.

import { RingspunError } from '../../base/errors.js'
import { blockThread } from '../../base/system/block-thread.js'
import { runtime } from '../../base/system/node-process.js'
import { queueMicrotask, setImmediate } from './clock.js'
import type { NodeControl } from './control.js'

type Faults = Pick<NodeControl, 'stall' | 'crash' | 'exhaust'>

/**
 * Runs a function after the microtasks that send the response to a control call, but before the node's next
 * turn, which could serve the caller's next request. This relies on the order of Node's own task queues.
 */
function afterResponse(run: () => void): void {
  if (runtime === 'node') queueMicrotask(() => process.nextTick(run))
  else setImmediate(run)
}

/** Each fault starts after the call has returned. An idle cluster would overlook a short stall. */
export const faults = (endIdle: () => void): Faults => ({
  stall: async (ms) => {
    endIdle()
    afterResponse(() => blockThread(ms))
  },
  exhaust: async () => {
    setImmediate(() => {
      const hoard: number[][] = []
      for (;;) hoard.push(new Array<number>(1_000_000).fill(hoard.length))
    })
  },
  crash: async () => {
    setImmediate(() => {
      throw new Error('crashed on purpose')
    })
  },
})

/** In the owning thread, these faults would stop the application too. */
export const refusedFaults: Faults = { stall: refuse, exhaust: refuse, crash: refuse }

async function refuse(): Promise<never> {
  const reason = 'this fault needs a worker thread, but the cluster was opened with threads: 0'
  throw new RingspunError('option-invalid', reason, { option: 'threads' })
}
