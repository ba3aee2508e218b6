// Faults that a node injects into itself on request, for tests and `cluster.faults`.

import { RingspunError } from '../../base/errors.js'
import { blockThread } from '../../base/system/block-thread.js'
import { setImmediate } from './clock.js'
import type { NodeControl } from './control.js'

type Faults = Pick<NodeControl, 'stall' | 'crash' | 'exhaust'>

/** Each fault starts after the call has returned. An idle cluster would overlook a short stall. */
export const faults = (endIdle: () => void): Faults => ({
  stall: async (ms) => {
    endIdle()
    setImmediate(() => blockThread(ms))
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
