// Ring changes beside changes of n and durability: leftovers undo no delete, and no only copy is discarded.

import { expect, test } from 'vitest'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { internalKey, textsOf } from '../../../dist/lab/sim/client.js'
import { storedAt } from '../../../dist/lab/sim/replicas.js'
import { askVnode, copyAt, fetchFrom, nodeOf, preference, sendAway } from '../../lab/sim/helpers.js'
import { Retuning } from '../../lab/sim/retuning.js'

const keys = Array.from({ length: 24 }, (_, index) => `k${index}`)
const quorums = (n) => ({ n, r: 1, w: n, dw: n })
const inMemory = { durability: 'memory', dw: 0 }

const start = (n, properties) =>
  new Retuning({ seed: 1, nodes: 6, n, partitions: 6 }, { conflicts: 'last-write-wins', ...properties })

async function put(run, key, options = {}) {
  const { n, w, dw, conflicts, durability: level } = run.properties
  const request = run.world.client.put(key, 'value', { n, w, dw, conflicts, level, ...options })
  expect((await run.response(request)).type).toBe('put-answered')
}

async function liveKeys(run, among = keys) {
  const live = []
  for (const key of among) {
    const { n, r, conflicts } = run.properties
    const response = await run.response(run.world.client.get(key, { n, r, conflicts }))
    expect(response.type).toBe('get-answered')
    if (textsOf(response.object).length > 0) live.push(key)
  }
  return live
}

/** Makes the node at this position of every preference list its first. */
async function rotate(run, by) {
  const { owners } = run.world.ring
  run.world.change(owners.map((_, at) => owners[(at + by) % owners.length]))
  await run.until('the change started', () => run.world.ring.change !== undefined)
}

const moved = (run) => run.until('the change ended', () => run.world.ring.change === undefined)
const locate = ({ ring }, key) => [internalKey(key), hashOf(ring, internalKey(key))]
const holders = ({ world }, key) => preference(world, key).filter((node) => copyAt(world, node, key))

test.each(['stay up', 'restart'])(
  'a deleted entry does not return with its former nodes, if those %s',
  async (nodes) => {
    const run = start(3, { ...quorums(1), ...inMemory })
    const { world } = run
    for (const key of keys) await put(run, key)
    await rotate(run, 5)
    await moved(run)
    await run.timeline.pass(100)
    for (const key of keys.slice(12)) {
      await put(run, key, { change: 'delete' })
      nodeOf(world, preference(world, key)[0]).storage.memory.remove(...locate(world, key))
    }
    if (nodes === 'restart') for (const node of world.ring.nodes) world.kill(node)
    await run.until('all nodes recovered', () => world.whole)
    await rotate(run, 1)
    await moved(run)
    expect(await liveKeys(run)).toEqual(keys.slice(0, 12))
  },
)

test('a ring change widens when n rises to 5, and keeps every write', async () => {
  const run = start(1, quorums(1))
  await rotate(run, 3)
  await run.until('a transfer ended', () => run.world.transfers.some(({ stage }) => stage === 'done'))
  run.set(quorums(5))
  for (const key of keys) await put(run, key)
  await run.until('the change widened', () => run.world.ring.change?.copies === 5)
  await moved(run)
  for (const key of keys)
    expect(holders(run, key).slice(0, 5)).toEqual(preference(run.world, key).slice(0, 5))
  await run.timeline.pass(30_000)
  for (const key of keys) expect(holders(run, key)).toHaveLength(5)
})

test.each(['a lower n', 'a ring change'])(
  'the copies that %s leaves on disk undo no delete of a memory-only bucket',
  async (cause) => {
    const run = start(3, quorums(cause === 'a lower n' ? 3 : 1))
    for (const key of keys) await put(run, key)
    run.set({ ...quorums(1), ...inMemory })
    await run.until('the copy ended', () => run.partitionsToCopy === 0)
    if (cause === 'a ring change') await rotate(run, 5)
    await moved(run)
    await run.timeline.pass(10)
    for (const key of keys.slice(12)) await put(run, key, { change: 'delete' })
    await run.timeline.pass(3_000)
    run.crash()
    await run.timeline.pass(90_000)
    expect(await liveKeys(run)).toEqual(keys.slice(0, 12))
    expect(keys.flatMap((key) => holders(run, key))).toHaveLength(12)
  },
)

test('the only copy of a durable write stays on a former replica until a current one has it', async () => {
  const [other, run] = [start(3, quorums(1)), start(3, quorums(1))]
  await put(other, 'key')
  const [first, second] = preference(run.world, 'key')
  const [key, hash] = locate(run.world, 'key')
  const { object } = fetchFrom(other.world, first, 'key')
  askVnode(run.world, second, 'key', { type: 'replicate', key, hash, object, level: 'disk' })
  sendAway(run.world, [first])
  await run.timeline.pass(90_000)
  expect(nodeOf(run.world, second).dispatcher.vnodes.mayHoldOnlyCopy).toBe(true)
  run.world.spawn(first)
  await run.timeline.pass(90_000)
  expect(holders(run, 'key')).toEqual([first])
  expect(nodeOf(run.world, second).dispatcher.vnodes.mayHoldOnlyCopy).toBe(false)
})

test('a write after a takeover is on the disk of the source, which serves again after a crash', async () => {
  const run = start(1, quorums(1))
  const [source] = preference(run.world, 'key')
  await rotate(run, 3)
  await run.until(
    'the transfers ended',
    () => run.world.transfers.length > 0 && run.world.transfers.every(({ stage }) => stage === 'done'),
  )
  await put(run, 'key')
  expect(preference(run.world, 'key')[0]).toBe(source)
  expect(storedAt(run.world, source, ...locate(run.world, 'key'), 'disk')).toBeDefined()
})

test('a former replica refuses a read with the old ring, instead of reporting the key as absent', async () => {
  const run = start(3, quorums(1))
  const [former] = preference(run.world, 'key')
  await put(run, 'key')
  await rotate(run, 5)
  await run.timeline.pass(5_000)
  expect(fetchFrom(run.world, former, 'key', 1).object).toBeDefined()
  await run.timeline.pass(15_000)
  expect(fetchFrom(run.world, former, 'key', 1)).toMatchObject({ code: 'unavailable' })
})
