// A target that responds to every request immediately and stores nothing. It measures the load generator's
// own overhead.

import { optionError } from '../option-error.js'
import type { Connection, Found, Target } from './connection.js'

export function connectToEmpty(): Connection {
  const found: Found = { values: [Buffer.alloc(100, 'x')] }
  return {
    guarantees: {
      consistency: 'eventual',
      keepsSiblings: false,
      clockToleranceMs: 0,
      evicts: false,
      settleMs: 0,
    },
    stores: false,
    get: (_key, receiver) => receiver.resolve(found),
    put: (_key, _value, _ttl, _context, receiver) => receiver.resolve(undefined),
    delete: (_key, receiver) => receiver.resolve(undefined),
    update: async (_key, change) => change(found.values),
    command: (_command, receiver) => receiver.resolve(undefined),
    scan: () => undefined,
    cleanUp: async () => 0,
    close: async () => {},
  }
}

export const emptyTarget: Target = {
  name: 'empty:',
  address: { type: 'empty' },
  cluster: undefined,
  description: 'no store, which measures the generator alone',
  isTemporary: true,
  prefix: '',
  connect: async () => connectToEmpty(),
  observe: async () => ({ evictions: 0, wasDegraded: false }),
  checkEvents: async (events) => {
    if (events.length === 0) return
    throw optionError('events', 'events need a cluster: empty: has no nodes')
  },
  act: async () => {},
  nodes: async () => [],
  isChanging: async () => false,
  close: async () => {},
}
