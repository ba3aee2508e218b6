// Group commit with several gateways. They share one log on a disk of any speed, and leave a log that stalls.
// The gateways are the client's own and those of three nodes, which also serve socket clients.

import { expect, test } from 'vitest'
import { startWorld } from '../../lab/sim/helpers.js'

const putEveryMs = 5
const stallMs = 3_000

function startCluster(nodes: number, syncMs: number) {
  const stalledUntil: number[] = []
  const syncs: number[] = []
  const world = startWorld({
    seed: 1,
    nodes,
    wrapStore: (node, store) => ({
      commit(writes, level, done) {
        if (level === 'disk') syncs.push(node)
        const delay = Math.max(level === 'disk' ? syncMs : 0, (stalledUntil[node] ?? 0) - world.now())
        store.commit(writes, level, (error) => world.schedule(delay, () => done(error)))
      },
      read: store.read.bind(store),
      walk: store.walk.bind(store),
      deleteRange: store.deleteRange.bind(store),
      close: store.close.bind(store),
    }),
  })
  /** Sends puts at a steady rate through the gateways in turn, without waiting for the responses. */
  const putFor = (ms: number, dw = 1) =>
    Array.from({ length: ms / putEveryMs }, (_, at) => {
      world.pass(putEveryMs)
      const request = world.client.put(`key-${at}`, 'v', { conflicts: 'last-write-wins', dw, via: at % 4 })
      return { sentAt: world.now(), request }
    })
  /** Returns the nodes that fsync more than in the background during the next half second. */
  const busyLogs = (dw = 1) => {
    syncs.length = 0
    putFor(500, dw)
    return [...new Set(syncs)].filter((node) => syncs.filter((each) => each === node).length > 2)
  }
  return { world, stalledUntil, putFor, busyLogs }
}

test.each([0, 2, 20, 60])('four gateways share one log if an fsync takes %i ms', (syncMs) => {
  const { putFor, busyLogs } = startCluster(3, syncMs)
  putFor(3_000)
  expect(busyLogs()).toHaveLength(1)
})

test.each([
  { nodes: 3, dw: 1, syncMs: 0, waitingMax: 0 },
  { nodes: 3, dw: 2, syncMs: 0, waitingMax: 0 },
  { nodes: 8, dw: 1, syncMs: 0, waitingMax: 0 },
  { nodes: 3, dw: 1, syncMs: 20, waitingMax: 20 },
])(
  'at most $waitingMax of 600 puts wait for a stalled log ($nodes nodes, dw $dw, $syncMs ms per fsync)',
  ({ nodes, dw, syncMs, waitingMax }) => {
    const { world, stalledUntil, putFor, busyLogs } = startCluster(nodes, syncMs)
    putFor(2_500, dw)
    const [node] = busyLogs(dw)
    stalledUntil[node] = world.now() + stallMs
    const puts = putFor(stallMs, dw)
    world.pass(500)
    expect(new Set(puts.map(({ request }) => request.response?.type))).toEqual(new Set(['put-answered']))
    const slowerThan = (ms: number) => puts.filter(({ sentAt, request }) => request.respondedAt - sentAt > ms)
    expect(slowerThan(15 + 2 * syncMs).length).toBeGreaterThan(0)
    expect(slowerThan(100).length).toBeLessThanOrEqual(waitingMax)
  },
)
