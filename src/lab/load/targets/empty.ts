// A target that responds to every request immediately and stores nothing. It measures the load generator's
// own overhead.

import { RingspunError } from '../../../base/errors.js'
import type { Connection, Found, Target } from './connection.js'

export function connectToEmpty(): Connection {
  const found: Found = { values: [Buffer.alloc(100, 'x')] }
  return {
    keepsSiblings: false,
    stores: false,
    evicts: false,
    settleMs: 0,
    get: () => found,
    put: () => undefined,
    delete: () => undefined,
    scan: () => undefined,
    cleanUp: async () => {},
    close: async () => {},
  }
}

export const emptyTarget: Target = {
  name: 'empty:',
  address: { type: 'empty' },
  cluster: undefined,
  isTemporary: true,
  prefix: '',
  connect: async () => connectToEmpty(),
  evictions: async () => 0,
  checkEvents: async (events) => {
    if (events.length === 0) return
    throw new RingspunError('option-invalid', 'events need a cluster: empty: has no nodes', {
      option: 'events',
    })
  },
  act: async () => {},
  close: async () => {},
}
