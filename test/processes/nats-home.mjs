// The settings for a home on the test's NATS server, which outlives the holder.

import assert from 'node:assert'
import { connect } from '@nats-io/transport-node'
import { jetstream } from '../../dist/adapters/jetstream.js'

const servers = process.env.TEST_NATS_SERVER
assert(servers, 'TEST_NATS_SERVER must be the address of a server')
export const home = jetstream({ name: 'shared', host: 'shared', connect: () => connect({ servers }) })
