// One host of outages.long.test.ts, in its own process. It runs the test's calls on a cache whose entries
// never expire, and are served even when they are stale. Only a delivered invalidation can thus remove one.

import { Cluster } from '../../../dist/ringspun.js'

const { keep, ...options } = JSON.parse(process.argv[2])
const cluster = await Cluster.open({ partitions: 4, threads: 0, timeout: 60_000, log: () => {}, ...options })
const forever = Number.POSITIVE_INFINITY
const cache = cluster.cache('pages', { home: 'all', keep, ttl: forever, stale: forever, retryAfter: 0 })
const tagged = (key) => ({ tags: [`tag ${key % 16}`] })
const fail = () => Promise.reject(new Error('the check must not load a value'))
const news = await cluster.subscribe('news')

const calls = {
  load: (versions) =>
    Promise.all(versions.map((version, key) => cache.getOrSet(`${key}`, () => version, tagged(key)))),
  read: (versions) => Promise.all(versions.map((_, key) => cache.getOrSet(`${key}`, fail).catch(() => null))),
  set: ([key, version]) => cache.set(`${key}`, version, tagged(key)),
  delete: (key) => cache.delete(`${key}`),
  invalidate: (key) => cache.invalidate(tagged(key).tags, 'gone'),
  clear: () => cache.clear(),
  /** Overwrites every segment of the log. */
  flood: () => Promise.all(Array.from({ length: 70 }, (_, at) => cache.delete(`${at}`.padEnd(2_000)))),
  publish: (text) => cluster.publish('news', text, { home: 'all' }),
  receive: async () => String((await news.next()).value.message),
  close: () => cluster.close(),
}

process.on('message', async ([call, argument]) => process.send([await calls[call](argument)]))
process.once('disconnect', () => process.exit())
process.send([])
