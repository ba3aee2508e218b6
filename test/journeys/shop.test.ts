// Runs the example shop from the installed package. A warning about a per-host feature fails the journey.

import { expect, test } from 'vitest'
import { hasNats } from '../adapters/nats-servers.js'
import { Project, privateCopy } from './project.js'

const expected = `Session: ann adds 10 items, and has 10.
After the logout, three requests find: [ null, null, null ]
Rate limit of 10: 10 of 45 searches are allowed.
Counter: 30 visitors get 30 different numbers.
Unique names: 30 visitors compete for 10 names, and 10 get one.
Cache: the lamp costs 100.
Lock and invalidation: after 9 increases at once, it costs 109.
Message: every subscriber has received "sale".
`

const busyMachine = /^ringspun warn: node \d+ is slow/
const runShop = (hosts: number) =>
  new Project({}, privateCopy).run(`node node_modules/ringspun/examples/shop/run.mjs ${hosts}`, {
    stderr: busyMachine,
  })

test('the shop gives the right responses on one host', async () => {
  expect(await runShop(1)).toBe(expected)
})

test.skipIf(!hasNats)('the shop gives the same responses on three hosts', async () => {
  expect(await runShop(3)).toBe(expected)
})
