// The rows for caches.

import { deepEqual, equal, ok } from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'

const store = ({ cache, key }) => cache().set(key, 'old', { tags: [key] })
const stored = ({ cache, key }) => entryOf(cache(), key)
const optionsOf = ({ waits: { signal } }) => ({ signal })
const doubleOf = ({ cache, key }) => cache().cached((number) => 2 * number, { name: key })

class Amount {
  constructor(number) {
    this.number = number
  }
  valueOf() {
    return this.number
  }
}

/**
 * A cache reports a miss if its node does not respond within two seconds, and then skips that node until it
 * responds again. Only such a read is repeated, for up to a minute.
 */
async function entryOf(cache, key, deadline = performance.now() + 60_000) {
  const [startedAt, { skippedRequests }] = [performance.now(), cache.stats()]
  const value = await cache.get(key)
  if (value !== undefined || startedAt > deadline) return value
  const wasSkipped = cache.stats().skippedRequests > skippedRequests
  if (!wasSkipped && performance.now() - startedAt < 2_000) return undefined
  await sleep(100)
  return entryOf(cache, key, deadline)
}

async function checkHit(cell) {
  const value = await stored(cell)
  if (value !== undefined || !cell.opening.emptiesCaches) equal(value, 'old')
}

const hit = { isRead: true, accepts: [], prepare: store }
const change = {
  delaysClose: true,
  mayEvict: true,
  accepts: [],
  prepare: store,
  state: stored,
  before: 'old',
}
const miss = {
  isRead: true,
  suspends: true,
  accepts: ['signal'],
  // This waits if the lease of the first load was left behind.
  reuse: async ({ cache, key }) => equal(await cache().getOrSet(key, () => 'new'), 'new'),
}

/** Returns a row that clears the cache or namespace that `scopeOf` returns. */
const clearing = (scopeOf) => ({
  ...change,
  prepare: (cell) => scopeOf(cell).set('a', 'old'),
  call: (cell) => scopeOf(cell).clear(),
  state: (cell) => entryOf(scopeOf(cell), 'a'),
})

/** @type {import('./row.js').Rows} */
export const cacheRows = {
  'cache.get': {
    ...hit,
    covers: ['Cluster.cache', 'Cache.get'],
    call: checkHit,
  },
  'cache.getMany': {
    ...hit,
    covers: ['Cache.getMany'],
    async call(cell) {
      const [value, missing] = await cell.cache().getMany([cell.key, `${cell.key}-missing`])
      equal(missing, undefined)
      return value === undefined ? checkHit(cell) : equal(value, 'old')
    },
  },
  'cache.has': {
    ...hit,
    covers: ['Cache.has'],
    async call(cell) {
      const keys = [cell.key, `${cell.key}-missing`]
      const [isFound, isMissingFound] = await Promise.all(keys.map((key) => cell.cache().has(key)))
      equal(isMissingFound, false)
      if (!isFound) await checkHit(cell)
    },
  },
  'cache.peek': {
    ...hit,
    covers: ['Cache.peek'],
    call(cell) {
      const found = cell.cache().peek(cell.key)
      return found === undefined ? checkHit(cell) : equal(found.value, 'old')
    },
  },
  'cache.stats': { ...hit, covers: ['Cache.stats'], call: ({ cache }) => ok(cache().stats().loads >= 0) },
  'cache.getOrSet': {
    ...miss,
    covers: ['Cache.getOrSet', 'UntypedCache.getOrSet', 'Load.keep'],
    async call(cell) {
      const load = ({ keep }) => {
        keep({ tags: [cell.key] })
        return cell.halfway().then(() => 'new')
      }
      equal(await cell.cache().getOrSet(cell.key, load, optionsOf(cell)), 'new')
    },
  },
  'cache.getOrSet that reloads, in memory': {
    ...miss,
    async call(cell) {
      const cache = cell.cluster.cache('volatile', { timeout: 120_000 })
      const load = () => cell.halfway().then(() => 'new')
      equal(await cache.getOrSet(cell.key, load, { ...optionsOf(cell), mode: 'load' }), 'new')
    },
    reuse: async ({ cluster, key }) =>
      equal(await cluster.cache('volatile').getOrSet(key, () => 'new'), 'new'),
  },
  'cache.getOrSetMany': {
    ...miss,
    covers: ['Cache.getOrSetMany', 'UntypedCache.getOrSetMany'],
    async call(cell) {
      const load = (keys) => cell.halfway().then(() => keys.map(() => 'new'))
      const keys = [cell.key, `${cell.key}-b`]
      deepEqual(await cell.cache().getOrSetMany(keys, load, optionsOf(cell)), ['new', 'new'])
    },
  },
  'cached function': {
    covers: ['Cache.cached'],
    isRead: true,
    accepts: [],
    call: async (cell) => equal(await doubleOf(cell)(21), 42),
  },
  'cached function of a class instance': {
    isRead: true,
    accepts: [],
    call: async (cell) => equal(await doubleOf(cell)(new Amount(21)), 42),
  },
  'delete of a cached function': {
    ...change,
    covers: ['CachedFunction.delete'],
    prepare: (cell) => doubleOf(cell)(21),
    call: (cell) => doubleOf(cell).delete(21),
    state: ({ cache, key }) =>
      cache()
        .cached(() => null, { name: key })(21)
        .then((value) => value ?? undefined),
    before: 42,
  },
  'cache.set': {
    ...change,
    covers: ['Cache.set'],
    call: ({ cache, key }) => cache().set(key, 'new'),
    after: 'new',
  },
  'cache.delete': { ...change, covers: ['Cache.delete'], call: ({ cache, key }) => cache().delete(key) },
  'cache.invalidate': {
    ...change,
    covers: ['Cache.invalidate'],
    call: ({ cache, key }) => cache().invalidate(key, 'gone'),
  },
  'cache.clear': { covers: ['Cache.clear'], ...clearing(({ cache, key }) => cache(key)) },
  'clear of a namespace': {
    covers: ['Cache.namespace', 'UntypedCache.namespace'],
    ...clearing(({ cache, key }) => cache().namespace(key)),
  },
}
