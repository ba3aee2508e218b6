// A simulated cluster whose disks can be slow or stall, and a counter of its hedges.

import { startWorld } from './helpers.js'

/** `disk.syncMs` is the time of every fsync, and `disk.stalledUntil` holds the end of each node's stall. */
export function startWithDisks(seed: number, operationMs = 0) {
  const disk = { syncMs: 2, stalledUntil: [] as number[] }
  const world = startWorld({
    seed,
    nodes: 3,
    operationMs,
    network: { delayMsMin: 0.1, delayMsMax: 0.5 },
    wrapStore: (node, store) => ({
      commit(writes, level, done) {
        const delay = Math.max(
          level === 'disk' ? disk.syncMs : 0,
          (disk.stalledUntil[node] ?? 0) - world.now(),
        )
        store.commit(writes, level, (error) => world.schedule(delay, () => done(error)))
      },
      read: store.read.bind(store),
      walk: store.walk.bind(store),
      deleteRange: store.deleteRange.bind(store),
      close: store.close.bind(store),
    }),
  })
  return { world, disk }
}

/** Counts the retried attempts, and the copies that a node is sent a second time. */
export function countHedges(world) {
  const hedges = { count: 0 }
  const seen = new Set()
  world.watch = ({ message, from, to, request }) => {
    if (message.type === 'put' && message.attempt?.number % 8 > 0) hedges.count++
    if (message.type !== 'replicate' || request === 0) return
    const name = `${from.node} ${from.kind} ${to.partition} ${to.node} ${request}`
    if (seen.has(name)) hedges.count++
    seen.add(name)
  }
  return hedges
}
