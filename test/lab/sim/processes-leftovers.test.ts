// The checks of what calls leave behind, on a simulated thread that runs a small stand-in for the library.

import { describe, expect, it } from 'vitest'
import { History } from '../../../build/simulation/processes/history.js'
import { idleMs, watchLeftovers } from '../../../build/simulation/processes/leftovers.js'
import { globalsOfLibrary } from '../../../build/simulation/processes/system/environment.js'
import { System } from '../../../build/simulation/processes/system/system.js'
import { createValue } from '../../../build/simulation/processes/workloads/workload.js'

class Backlog {
  constructor(readonly items) {}
}
class HotValues extends Backlog {}
/** Stands for an object of the application, such as a tier. */
class Foreign extends Backlog {}

/** Runs `act` in a client that exits once it has been idle, and returns what the checks have reported. */
async function leftoversOf(act) {
  const system = new System(1, 0, () => {})
  const [variables, reports] = [[], []]
  const defines = (type) => type !== Foreign
  const thread = system.spawn('client', { instantiate: () => variables, switchTo() {}, save() {}, defines })
  const client = { thread, cluster: {} }
  const history = new History(() => {})
  const call = (work, name = 'set', hasTier = false) =>
    history.record(client, { space: 'cache', name, key: 'k', hasTier }, work)
  watchLeftovers(client, history, (check, text) => reports.push(`${check}: ${text}`))
  thread.post(1, () => call(() => {}).then(() => act({ ...client, variables, call })))
  thread.post(2 * idleMs, () => thread.exit())
  try {
    await system.runUntil(() => thread.isDead, 10_000)
  } finally {
    system.close()
  }
  return [...system.crashes, ...reports]
}

describe.runIf(process.platform === 'linux')('after its calls have ended, a thread', () => {
  const values = (count) => Array.from({ length: count }, (_, id) => createValue(id, 8))
  const encoded = (count) => values(count).map((value) => Buffer.from(JSON.stringify(value)))
  const holding = (queue) => leftoversOf(({ cluster }) => Object.assign(cluster, { queue }))
  const never = () => new Promise(() => {})

  it.each([
    ['an array', values(20)],
    ['a map of encoded values', new Map(encoded(20).entries())],
    ['a linked list', encoded(20).reduce((next, bytes) => ({ bytes, next }), undefined)],
  ])('must not hold their values in %s', async (_, items) => {
    expect(await holding(new Backlog(items))).toEqual([
      expect.stringMatching(/^a queue holds .* (19|20) values in the cluster > queue > Backlog.items/),
    ])
  })

  it('must not hold their values in a weak map whose key is alive', async () => {
    const withKey = (keyOf) =>
      leftoversOf(({ cluster, variables }) => variables.push(new WeakMap([[keyOf(cluster), values(20)]])))
    expect(await withKey((cluster) => cluster)).toHaveLength(1)
    expect(await withKey(() => ({}))).toEqual([])
  })

  it("may keep reused buffers, its cache of values, and the application's own objects", async () => {
    for (const kept of [new Backlog(encoded(3)), new HotValues(values(20)), new Foreign(values(20))])
      expect(await holding(kept)).toEqual([])
  })

  it('may hold the values of each open call, but none for a failed one', async () => {
    const withOpenCalls = (count) =>
      leftoversOf(({ cluster, call }) => {
        cluster.queue = new Backlog(values(20).map((input) => ({ input, result: { ...input } })))
        void call(() => Promise.reject(new Error('failed')))
        for (let open = 0; open < count; open++) void call(never)
      })
    expect(await withOpenCalls(20)).toEqual([])
    expect(await withOpenCalls(2)).toHaveLength(2)
  })

  it('may hold the values of its latest loads, whose writes may still be in flight', async () => {
    const after = (name) =>
      leftoversOf(({ cluster, call }) => {
        cluster.queue = new Backlog(values(20))
        for (let count = 0; count < 20; count++) void call(() => {}, name)
      })
    expect(await after('load')).toEqual([])
    expect(await after('set')).toHaveLength(1)
  })

  it('may hold the values of slow gets only if they may have come from a tier', async () => {
    const after = (hasTier) =>
      leftoversOf(({ cluster, thread, call }) => {
        cluster.queue = new Backlog(values(20))
        const slow = () => new Promise((resolve) => thread.post(300, resolve))
        for (let count = 0; count < 20; count++) void call(slow, 'get', hasTier)
      })
    expect(await after(true)).toEqual([])
    expect(await after(false)).toHaveLength(1)
  })

  it('must have no referenced timer when it exits', async () => {
    const timers = globalsOfLibrary().require('node:timers')
    const renew = () => timers.setTimeout(renew, 1_000)
    expect(await leftoversOf(renew)).toEqual([
      expect.stringMatching(/thread alive: .* a timer of 1000 ms for/),
    ])
    expect(await leftoversOf(() => timers.setTimeout(() => {}, 100))).toEqual([])
    expect(await leftoversOf(() => timers.setInterval(() => {}, 100).unref())).toEqual([])
    expect(await leftoversOf(() => timers.clearTimeout(renew()))).toEqual([])
  })

  it('must have no referenced port when it exits', async () => {
    const { MessageChannel } = globalsOfLibrary().require('node:worker_threads')
    const listen = () => new MessageChannel().port1.on('message', () => {})
    expect(await leftoversOf(listen)).toEqual([
      expect.stringMatching(/thread alive: .* a port to client-101$/),
    ])
    expect(await leftoversOf(() => listen().unref())).toEqual([])
    expect(await leftoversOf(() => listen().close())).toEqual([])
  })
})
