// Tests how a socket client renews its leases and polls those of other loads.

import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { checkLeases } from '../../../dist/runtime/relay/lease-checks.js'
import { RelayedLeases } from '../../../dist/runtime/relay/relayed-leases.js'
import { createLeases, Leases } from '../../../dist/runtime/threads/leases.js'

const longMs = 600_000

/** Connects a client to a table of leases. `respond` lets the holder answer the oldest request. */
function connect() {
  const table = new Leases(createLeases(), 1, 1, () => true)
  const asked = []
  const ask = (request) => new Promise((resolve) => asked.push({ request, resolve }))
  const client = new RelayedLeases(ask, () => {})
  const respond = async () => {
    await setImmediate()
    const { request, resolve } = asked.shift()
    resolve(checkLeases(table, request))
    await setImmediate()
  }
  const take = (low: number, stallMs: number) => table.take({ low, high: 0 }, longMs, stallMs)
  return { table, client, asked, respond, take }
}

test('one request renews leases, revokes stalled ones, and reports those that are storing', async () => {
  const { table, client, asked, respond, take } = connect()
  const leases = [1, 2, 3, 4].map((low) => take(low, -1))
  const [renewed, , storing, stopped] = leases
  table.beginStoring(storing, longMs, longMs)
  table.beginStoring(stopped, longMs, -1)
  const stalled = []
  client.renew(renewed, longMs)
  for (const lease of leases) client.revokeIfStalled(lease, () => stalled.push(lease))
  await respond()
  expect([asked, stalled]).toEqual([[], [stopped]])
  expect(leases.map((lease) => table.isValid(lease))).toEqual([true, false, true, true])
  expect([client.isStoring(renewed), client.isStoring(storing)]).toEqual([false, true])
})

test('renewals do not pile up while the holder hangs, and the last one is sent when it responds', async () => {
  const { client, asked, respond, take } = connect()
  const [loading, storing] = [take(1, longMs), take(2, longMs)]
  for (let stallMs = 1; stallMs <= 20; stallMs++) {
    for (const lease of [loading, storing]) client.renew(lease, stallMs)
    await setImmediate()
  }
  expect(asked).toHaveLength(4)
  // A renewal from before this request would undo its shorter stall time.
  void client.beginStoring(storing, longMs, 1)
  await respond()
  expect([...asked.at(-1).request.stallsMs]).toEqual([20])
})
