// The home of a pod. A holder process loads this module too, so the settings come from the environment.

import { pathToFileURL } from 'node:url'
import { connect } from '@nats-io/transport-node'

const { build, name, host, servers } = JSON.parse(process.env.POD)
const { jetstream } = await import(pathToFileURL(`${build}/dist/adapters/jetstream.js`).href)

export const home = jetstream({
  name,
  host,
  forgetAfterMs: 1_000,
  connect: () => connect({ servers, reconnectTimeWait: 200, maxReconnectAttempts: -1 }),
})
