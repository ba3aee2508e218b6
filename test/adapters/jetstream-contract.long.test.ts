// JetStream satisfies the contract of a home, with one server and with three.

import { describe } from 'vitest'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { describeHome } from '../replication/contract.js'
import { hasNats, startNats } from './nats-servers.js'

describe.skipIf(!hasNats)('JetStream', () => {
  for (const count of [1, 3])
    describeHome(`a cluster of ${count}`, async () => {
      const nats = await startNats(count)
      return {
        connect: (host) => jetstream({ name: 'contract', host, connect: () => nats.connect() }).home,
        end: () => {},
      }
    })
})
