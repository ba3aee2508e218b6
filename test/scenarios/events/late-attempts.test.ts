// A paused coordinator runs an attempt at a write after the write has been retried elsewhere and replaced.
// The last event of each key must still match its state.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import { keyLedBy, mustGet, put, settle, startWorld } from '../../lab/sim/helpers.js'
import { watchEvents } from '../../lab/sim/watching.js'
import { seeds } from '../../support/runs.js'

const pauseMs = 6_000

function start(seed: number, nodes: number) {
  const world = startWorld({ seed, nodes })
  const keys = Array.from({ length: 4 }, (_, at) => keyLedBy(world, 1, `key${at}`))
  const write = (key: string, change: 'value' | 'delete', context) =>
    world.client.put(key, change === 'value' ? 'v' : '', { change, context, timeoutMs: 20_000 })
  /** Writes all keys at once, each with the context of its previous write, or with none. */
  const contexts = new Map(keys.map((key) => [key, put(world, key, 'first', { w: 3 }).context]))
  const writeAll = (changeOf: () => 'value' | 'delete', hasContext = () => true) => {
    const writes = keys.map((key) => write(key, changeOf(), hasContext() ? contexts.get(key) : undefined))
    world.runUntil(() => world.client.unanswered === 0)
    for (const [at, key] of keys.entries()) contexts.set(key, writes[at].response.context)
  }
  return { world, keys, writeAll }
}

test.each([
  ['delete', 'value', ['delete', 'put']],
  ['value', 'delete', ['put', 'delete']],
] as const)(
  'a late attempt to write a %s has no event after a %s has replaced it',
  (first, second, kinds) => {
    const { world, keys, writeAll } = start(1, 4)
    const events = watchEvents(world)
    world.pause(1, pauseMs)
    writeAll(() => first)
    world.pass(200)
    writeAll(() => second)
    settle(world, 2 * pauseMs)
    for (const key of keys) {
      const changes = events.get(key).filter((kind, at, all) => kind !== all[at - 1])
      expect(changes, key).toEqual(kinds)
    }
  },
)

test.each(seeds(1, 60))('the last event matches the state, whenever the watch starts (seed %i)', (seed) => {
  const { world, writeAll } = start(seed, 3 + (seed % 3))
  const random = seededRandom(seed, 7)
  const count = 2 + Math.floor(random() * 14)
  const watchedFrom = Math.floor(random() * count)
  let events = new Map()
  for (let round = 0; round < count; round++) {
    if (round === watchedFrom) events = watchEvents(world)
    if (round === 0) world.pause(1, pauseMs)
    writeAll(
      () => (random() < 0.5 ? 'value' : 'delete'),
      () => random() < 0.8,
    )
    world.pass(random() * 150)
  }
  settle(world, 3 * pauseMs)
  for (const [key, kinds] of events) {
    const hasValue = textsOf(mustGet(world, key, { r: 3 }).object).length > 0
    expect(kinds.at(-1), `${key}: ${kinds}`).toBe(hasValue ? 'put' : 'delete')
  }
})
