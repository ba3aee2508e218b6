// A client without shared memory keeps copies of the cluster's tables. After each update message, the copies
// must equal the originals.

import fc from 'fast-check'
import { expect, onTestFinished, test, vi } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import { noBytes } from '../../../dist/runtime/relay/call-codec.js'
import { ClientRelay } from '../../../dist/runtime/relay/client-relay.js'
import { CallServer } from '../../../dist/runtime/relay/relayed-calls.js'
import { TableWatch } from '../../../dist/runtime/relay/table-watch.js'
import { CacheOptionsTable } from '../../../dist/runtime/shared/cache-options.js'
import { Generations } from '../../../dist/runtime/shared/generations.js'
import {
  Invalidations,
  keySlot,
  namespaceSlot,
  tagSlot,
  wholeSlot,
} from '../../../dist/runtime/shared/invalidations.js'
import { StatusTable } from '../../../dist/runtime/shared/status-table.js'
import { Leases } from '../../../dist/runtime/threads/leases.js'
import { createSharedState } from '../../../dist/runtime/threads/shared-state.js'
import { runs } from '../../support/runs.js'

const ring = createRing({ epoch: 1, partitions: 4, copies: 2, nodes: [1, 2], hash: 'halfsip', seed: [1, 2] })
const client = 70
const names = ['a', 'b', 'c', 'd']
const slots = names.flatMap((name) => [wholeSlot(name), tagSlot(name), keySlot(name)])

function startTables(isPortable = false, relayOptions = {}) {
  const shared = createSharedState(ring, 4 * 1024 * 1024)
  const status = new StatusTable(shared.status, shared.counters)
  const leases = new Leases(shared.leases, client, 1, () => true)
  const watch = new TableWatch(shared, status, client, leases)
  const news = watch.take() ?? {}
  const start = structuredClone({
    nodes: [],
    news,
    counters: watch.takeCounters(),
    process: '1f',
    isPortable,
  })
  const relay = new ClientRelay({
    start,
    thread: client,
    partitions: ring.partitions,
    post: () => {},
    arrived: () => {},
    joined: () => {},
    catchUp: () => {},
    ...relayOptions,
  })
  const tables = {
    generations: new Generations(shared.generations),
    invalidations: new Invalidations(shared.invalidations),
    options: new CacheOptionsTable(shared.cacheOptions),
    status,
    leases,
  }
  return { shared, watch, relay, tables }
}

type Tables = ReturnType<typeof startTables>['tables']

const change = fc.record({
  kind: fc.constantFrom('raise', 'gone', 'key', 'clear', 'option', 'life', 'fence', 'news'),
  name: fc.constantFrom(...names),
  number: fc.integer({ min: 1, max: 3 }),
})

function apply({ generations, invalidations, options, status }: Tables, { kind, name, number }: Step): void {
  if (kind === 'raise') invalidations.raise([wholeSlot(name), tagSlot(name)], 'stale', number)
  else if (kind === 'gone') invalidations.raise([tagSlot(name)], 'gone', number)
  else if (kind === 'key') invalidations.raiseKey(keySlot(name), number)
  else if (kind === 'clear') generations.set(name, generations.of(name) + 1)
  else if (kind === 'option') options.set(options.entryOf(name), 'ttl', number)
  else if (kind === 'life') status.startIncarnation(number)
  else if (kind === 'fence') status.fence(number, status.startCount(number))
}

interface Step {
  readonly kind: string
  readonly name: string
  readonly number: number
}

const seenIn = ({ generations, invalidations, options, status }: Omit<Tables, 'leases'>) => ({
  last: invalidations.last,
  hasKeys: invalidations.hasKeys,
  rows: slots.map((slot) => invalidations.row(slot).toString('hex')),
  generations: names.map((name) => generations.of(name)),
  options: names.map((name) => options.get(options.entryOf(name), 'ttl')),
  lives: [1, 2, 3].map((node) => [
    status.startCount(node),
    status.isAlive(node, status.startCount(node)),
    status.fences(),
  ]),
})

test('the copies of the tables follow every change', () => {
  const { watch, relay, tables } = startTables()
  const { shared, invalidations, cacheOptions } = relay
  const copies = {
    invalidations,
    options: cacheOptions,
    generations: new Generations(shared.generations),
    status: new StatusTable(shared.status, shared.counters),
  }
  fc.assert(
    fc.property(fc.array(change, { maxLength: 30 }), (story) => {
      for (const step of [...story, { kind: 'news', name: 'a', number: 1 }]) {
        apply(tables, step)
        if (step.kind !== 'news') continue
        const news = structuredClone(watch.take())
        relay.receive({ type: 'relay-news', news, frames: undefined })
        expect(seenIn(copies)).toEqual(seenIn(tables))
        expect(watch.take()).toBeUndefined()
      }
    }),
    { numRuns: runs(500) },
  )
  relay.close()
})

test("the copy of a bucket's generation never decreases, even if an earlier one arrives again", () => {
  const { relay } = startTables()
  onTestFinished(() => relay.close())
  const seen = [1, 2, 1, 2, 3].map((generation) => {
    relay.receive({ type: 'relay-news', news: { generations: [['a', generation]] }, frames: undefined })
    return relay.generations.of('a')
  })
  expect(seen).toEqual([1, 2, 2, 2, 3])
})

test('a sync reaches the holder after earlier changes and invalidations, even during a burst', async () => {
  const [posted, seen] = [[], []]
  const post = (message) => posted.push({ ...message, bytes: message.bytes && Buffer.from(message.bytes) })
  const { relay } = startTables(false, { routing: 'client', post })
  onTestFinished(() => relay.close())
  const holder = new CallServer({
    run: ({ type }) => seen.push(type) && { type: 'no' },
    post: (bytes) => relay.receive({ type: 'relay-calls', bytes: Buffer.from(bytes) }),
  })
  const deadline = { endsAt: 0, timeoutMs: 1, isElastic: false }
  const count = 10 * limits.turnMessagesMax
  for (let at = 0; at < count; at++)
    void relay.calls.send({
      type: 'change',
      cache: 'a',
      text: `${at}`,
      entry: noBytes,
      deadline,
      scopeSlots: [],
    })
  relay.invalidations.raise([tagSlot('a')], 'gone', 1)
  const synced = relay.sync()
  for (const { type, bytes, call, ask } of posted) {
    if (type === 'relay-calls') holder.receive(bytes)
    else seen.push(ask?.type ?? type)
    if (type === 'relay-ask') relay.receive({ type: 'relay-told', call, answer: undefined })
  }
  await synced
  expect(seen.slice(count)).toEqual(['relay-invalidate', 'sync'])
})

test('a relayed client learns that its lease is no longer valid', () => {
  const { watch, relay, tables } = startTables()
  const key = { low: 1, high: 2 }
  const lease = tables.leases.take(key, 60_000)
  if (lease === undefined) throw new Error('the table of leases is empty')
  watch.watchLease(lease)
  relay.leases.taken(lease)
  expect(watch.take()).toBeUndefined()
  expect(relay.leases.isValid(lease)).toBe(true)
  void tables.leases.forbidStoring(key)
  relay.receive({ type: 'relay-news', news: watch.take(), frames: undefined })
  expect(relay.leases.isValid(lease)).toBe(false)
  relay.close()
})

test('the leases for which a client waits are checked once for the requests that arrive together', async () => {
  const { watch, relay, tables } = startTables()
  const lease = tables.leases.take({ low: 1, high: 2 }, 60_000)
  watch.watchLease({ ...lease, isOwn: false })
  const isValid = vi.spyOn(tables.leases, 'isValid')
  for (let request = 0; request < 10; request++) watch.take()
  expect(isValid).toHaveBeenCalledTimes(1)
  tables.leases.release(lease)
  await Promise.resolve()
  expect(watch.take()?.endedLeases).toHaveLength(1)
  relay.close()
})

test.each([true, false])(
  'a client folds a namespace only for the previous release: %s',
  (foldsNamespaces) => {
    const { watch, relay, tables } = startTables(true, { foldsNamespaces })
    tables.invalidations.raise([namespaceSlot('a')], 'gone', 1)
    relay.receive({ type: 'relay-news', news: watch.take(), frames: undefined })
    expect(relay.invalidations.isGone(namespaceSlot('a'), 0)).toBe(true)
    expect(relay.invalidations.isGone(wholeSlot('a'), 0)).toBe(false)
    expect(relay.invalidations.hasKeys).toBe(false)
    const cleared = foldsNamespaces ? wholeSlot('a') : namespaceSlot('a')
    expect(relay.invalidations.slotToClear(namespaceSlot('a'))).toBe(cleared)
    relay.close()
  },
)
