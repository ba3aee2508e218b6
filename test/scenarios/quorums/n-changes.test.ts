// Changing n, r and w hides no value and brings back no deleted or replaced one.

import { expect, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { textsIn } from '../../../dist/core/protocol/key-list.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { keyOf, type SimWrite, simBucket, textsOf } from '../../../dist/lab/sim/client.js'
import { copyAt, glance, preference, sendAway } from '../../lab/sim/helpers.js'
import { Retuning } from '../../lab/sim/retuning.js'
import { expectTrueTrees } from '../../lab/sim/trees.js'
import { seeds } from '../../support/runs.js'

const keys = Array.from({ length: 24 }, (_, index) => `k${index}`)
const prefix = bucketPrefix(simBucket)
const one = { n: 1, r: 1, w: 1 }
const three = { n: 3, r: 2, w: 2 }
const latest = { conflicts: 'last-write-wins' } as const

function get(run: Retuning, key: string) {
  const { n, r, conflicts } = run.properties
  return run.response(run.world.client.get(key, { n, r, conflicts }))
}

function put(run: Retuning, key: string, value: string, options: SimWrite = {}) {
  const { n, w, dw, conflicts, durability: level } = run.properties
  return run.response(run.world.client.put(key, value, { n, w, dw, conflicts, level, ...options }))
}

const finish = (run: Retuning) => run.until('the copy ended', () => run.partitionsToCopy === 0)
const holders = ({ world }: Retuning, key: string) =>
  preference(world, key).filter((node) => copyAt(world, node, key))

/** A client whose calls never overlap, so that each read has only one right result. It may also fail. */
class Checker {
  readonly model = new Map<string, string[]>(keys.map((key) => [key, []]))
  checked = 0

  constructor(private readonly run: Retuning) {}

  async read(key: string) {
    const shared = glance(this.run.world, key, this.run.properties)
    if (shared !== undefined) expect(shared, `shared read of ${key}`).toEqual(this.model.get(key))
    const response = await get(this.run, key)
    if (response.type !== 'get-answered') return undefined
    expect(textsOf(response.object), `get of ${key}`).toEqual(this.model.get(key))
    this.checked++
    return response
  }

  async write(key: string, change: 'value' | 'delete'): Promise<void> {
    const { run } = this
    const value = change === 'value' ? String(run.world.now()) : ''
    const read = run.properties.conflicts === 'siblings' ? await this.read(key) : { object: undefined }
    if (read === undefined) return
    const response = await put(run, key, value, {
      change,
      ...(read.object && { context: contextOf(read.object) }),
    })
    if (response.type === 'put-answered') this.model.set(key, change === 'value' ? [value] : [])
    else expect(response).toMatchObject({ code: 'unavailable' })
  }

  async claim(key: string): Promise<void> {
    if (this.model.get(key)?.length === 0) return
    expect((await put(this.run, key, 'claimed', { condition: 'absent' })).type, key).toBe('put-failed')
  }

  async list(): Promise<void> {
    const { run } = this
    const { client, ring } = run.world
    const { n, r, conflicts } = run.properties
    const live = keys.filter((key) => this.model.get(key)?.length).sort()
    const query = { prefix, n, r, conflicts }
    const partitions = Array.from({ length: ring.partitions }, (_, partition) => partition)
    const count = await run.response(client.send({ type: 'tally', partitions, ...query }))
    if (count.type === 'tally-answered' && count.unknown.length === 0) expect(count.keys).toBe(live.length)
    const bounds = { fields: [], from: '', to: '\xff', limit: 100, isReverse: false }
    const range = await run.response(client.send({ type: 'range', ...bounds, ...query }))
    if (range.type === 'range-answered') expect(textsIn(range.entries)).toEqual(expect.arrayContaining(live))
    const listed: string[] = []
    for (const partition of partitions) {
      const page = await run.response(
        client.scan({ partition, after: '', limit: 100, begunAt: run.world.now(), ...query }),
      )
      if (page.type !== 'scan-answered') return
      listed.push(
        ...page.rows.filter(({ object }) => textsOf(object).length > 0).map(({ key }) => keyOf(key)),
      )
    }
    expect(listed.sort()).toEqual(live)
  }
}

test.each(seeds(1, 40))(
  'every read is right while quorums change and nodes crash (seed %i)',
  async (seed) => {
    const random = seededRandom(seed, 1)
    const below = (count: number) => randomBelow(random, count)
    const nodes = 3 + below(3)
    const quorums = (n = 1 + below(nodes), w = 1 + below(n)) => ({ n, r: n - w + 1, w, dw: w })
    const conflicts = below(2) === 0 ? 'siblings' : 'last-write-wins'
    const run = new Retuning(
      { seed, nodes, n: nodes, partitions: 8, reapAfterMs: 5_000 },
      { conflicts, ...quorums() },
    )
    const checker = new Checker(run)
    for (let step = 0; step < 300; step++) {
      const [key, draw] = [keys[below(keys.length)] as string, below(100)]
      if (draw < 40) await checker.write(key, draw < 28 ? 'value' : 'delete')
      else if (draw < 75) await checker.read(key)
      else if (draw < 83) await checker.claim(key)
      else if (draw < 87) await checker.list()
      else if (draw < 92) {
        run.copyDelayMs = below(40)
        run.set(quorums())
      } else if (draw < 96) await run.timeline.pass(below(4) === 0 ? 12_000 : below(1_000))
      else {
        if (draw < 98) run.crash()
        else run.world.kill(1 + below(nodes))
        // Outside a transition, a sloppy quorum may miss writes while a node is down.
        if (run.partitionsToCopy > 0) await checker.read(key)
        await run.until('all nodes recovered', () => run.world.whole)
      }
    }
    await finish(run)
    await run.timeline.pass(90_000)
    for (const [key, values] of checker.model) {
      expect(await checker.read(key)).toBeDefined()
      const replicas = preference(run.world, key).slice(0, run.properties.n)
      expect(holders(run, key), key).toEqual(values.length === 0 ? [] : replicas)
    }
    expect(checker.checked).toBeGreaterThan(100)
    expectTrueTrees(run.world)
  },
)

test.each([3, 5])(
  'if the only old replica is down, reads and conditions fail, and puts continue (%i nodes)',
  async (nodes) => {
    const run = new Retuning({ seed: 1, nodes }, { ...latest, ...one })
    await put(run, 'key', 'old')
    const first = preference(run.world, 'key')[0] as number
    sendAway(run.world, [first])
    run.set(three)
    expect(glance(run.world, 'key', run.properties)).toBeUndefined()
    expect(await get(run, 'key')).toMatchObject({ code: 'unavailable' })
    expect(await put(run, 'key', 'mine', { condition: 'absent' })).toMatchObject({ code: 'unavailable' })
    expect((await put(run, 'key', '', { change: 'delete' })).type).toBe('put-answered')
    expect((await put(run, 'key', 'new')).type).toBe('put-answered')
    expect(run.partitionsToCopy).toBeGreaterThan(0)
    run.world.spawn(first)
    await finish(run)
    expect(glance(run.world, 'key', { ...run.properties, r: 3 })).toEqual(['new'])
  },
)

test.each([one, { n: 3, r: 1, w: 3 }])(
  'a write that the first replica missed stays readable after a change to %o',
  async (to) => {
    const run = new Retuning({ seed: 2, nodes: 3 }, { ...latest, ...three })
    const checker = new Checker(run)
    sendAway(run.world, [1])
    for (const key of keys) await checker.write(key, 'value')
    run.set(to)
    if (to.n === 1) expect((await put(run, 'other', 'value')).type).toBe('put-answered')
    for (const key of keys) await checker.read(key)
    run.world.spawn(1)
    await finish(run)
    for (const key of keys) await checker.read(key)
    expect(checker.checked).toBe(2 * keys.length)
  },
)

test('quorums that do not overlap apply at once, so that they help during an outage', async () => {
  const run = new Retuning({ seed: 3, nodes: 3 }, { ...latest, ...three })
  sendAway(run.world, [1, 2])
  run.set({ r: 1, w: 1 })
  expect((await get(run, 'key')).type).toBe('get-answered')
})

test('a client that still uses the old n after the copy writes to all new replicas', async () => {
  const run = new Retuning({ seed: 4, nodes: 4 }, { ...latest, ...one })
  run.set(three)
  await finish(run)
  await put(run, 'key', 'late', one)
  expect(holders(run, 'key')).toHaveLength(3)
})

test('a lower n frees the surplus copies of a memory-only bucket, which could outlive their tombstones', async () => {
  const run = new Retuning({ seed: 5, nodes: 3 }, { ...latest, ...three, durability: 'memory' })
  for (const key of keys) await put(run, key, 'value')
  run.set(one)
  await run.timeline.pass(30_000)
  for (const key of keys) expect(holders(run, key)).toEqual(preference(run.world, key).slice(0, 1))
})
