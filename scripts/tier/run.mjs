// One seed of the tier's checker. Three hosts read all keys continuously, and two of them also change keys.
// Each round injects one fault, replaces a host, and then only reads for longer than the bound, since a later
// change would hide a missed one.

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { randomBelow, seededRandom, shuffled } from '../../dist/base/random.js'
import { until } from '../servers/program.mjs'
import { RedisCluster } from '../servers/redis-cluster.mjs'
import { faults } from './faults.mjs'
import { History } from './history.mjs'
import { openHost, prefix } from './host.mjs'

const keys = Array.from({ length: 24 }, (_, id) => `key-${id}`)
const tagOf = (key) => `tag-${keys.indexOf(key) % 8}`
const methods = ['delete', 'delete', 'delete', 'set', 'set', 'set', 'invalidate', 'invalidate']
/** Changes stop this long into a fault, so that the rest of a long fault can reveal missed ones. */
const changingMsMax = 2_500

class Run {
  redis = new RedisCluster()
  history = new History()
  hosts = []
  origin = new Map(keys.map((key) => [key, 0]))
  /** The keys with a change in flight. A cache cannot know the order of two concurrent changes. */
  busy = new Set()
  changes = new Set()
  readers = []
  problems = []
  counts = { loads: 0, failedRemovals: 0 }
  logKey = `${prefix}\0invalidations`

  constructor(seed, options) {
    this.options = options
    this.longMs = options.boundMs + changingMsMax + 1_000
    // The faults have their own random numbers, so that they do not depend on the timing of the calls.
    this.random = seededRandom(seed)
    this.callRandom = seededRandom(seed, 1)
  }

  pick(items, random = this.random) {
    return items[randomBelow(random, items.length)]
  }

  pickShard() {
    return this.pick([...this.redis.shards, this.logShard])
  }

  pickDuration() {
    return this.pick([0.6 * this.options.timeout, 3 * this.options.timeout, this.longMs, this.longMs])
  }

  async start(dir) {
    await this.redis.start(this.options.server, dir)
    this.logShard = await this.redis.shardOf(this.logKey)
    this.shards = new Map()
    for (const key of keys) this.shards.set(key, await this.redis.shardOf(prefix + key))
    for (const place of [0, 1, 2]) await this.replaceHost(place)
    // A fault can reveal nothing until the hosts use the tier and have copies.
    for (const { name, cache } of this.hosts) {
      await until(name, () => cache.set('probe', 0))
      await until(name, () => keys.every((key) => cache.peek(key)?.state === 'fresh'))
    }
  }

  async replaceHost(place) {
    const { builds } = this.options
    const former = this.hosts[place]
    const name = `host ${this.readers.length + 1}`
    const host = await openHost(name, builds[place % builds.length], this.redis.servers, this.options)
    this.hosts[place] = host
    this.readers.push(this.readAll(host))
    await former?.close()
  }

  async readAll(host) {
    for (; host.isOpen; await pause(400)) {
      for (const key of keys) {
        this.read(host, key).catch(
          (error) => host.isOpen && this.problems.push(`a read failed: ${error.stack}`),
        )
      }
    }
  }

  async read(host, key) {
    const { cache } = host
    const load = async () => {
      const version = this.origin.get(key)
      this.counts.loads++
      await pause(this.pick([0, 5, 20, 300], this.callRandom))
      return version
    }
    const options = { tags: [tagOf(key)] }
    const calls = [
      () => cache.get(key),
      () => cache.getOrSet(key, load, options),
      () => cache.getOrSet(key, load, options),
      async () => (await cache.getOrSetMany([key], async () => new Map([[key, await load()]]), options))[0],
    ]
    const end = this.history.read(host, key)
    end(await this.pick(calls, this.callRandom)())
  }

  async change() {
    const pick = (items) => this.pick(items, this.callRandom)
    const [host, key] = [pick(this.hosts.slice(0, 2)), pick(keys)]
    const method = this.callRandom() < 0.02 ? 'clear' : pick(methods)
    const tag = tagOf(key)
    const affected = { clear: keys, invalidate: keys.filter((each) => tagOf(each) === tag) }[method] ?? [key]
    if (affected.some((each) => this.busy.has(each))) return
    const versions = new Map(affected.map((each) => [each, this.origin.get(each) + 1]))
    for (const [each, version] of versions) {
      this.origin.set(each, version)
      this.busy.add(each)
    }
    const how = pick(['stale', 'gone'])
    const args = {
      delete: [key],
      set: [key, versions.get(key), { tags: [tag] }],
      invalidate: [tag, how],
      clear: [how],
    }
    try {
      await host.cache[method](...args[method])
      this.history.removed(host, method, versions, affected.length > 1 ? this.logShard : this.shards.get(key))
    } catch (error) {
      if (error.code !== 'tier-failed') throw error
      this.counts.failedRemovals++
      const copy = host.cache.peek(key)
      if (copy?.state === 'fresh' && copy.value < versions.get(key))
        this.problems.push(`${host.name} kept its copy of ${key} after a failed ${method}`)
    } finally {
      for (const each of affected) this.busy.delete(each)
    }
  }

  async changeFor(ms) {
    const over = pause(ms)
    for (
      const end = performance.now() + Math.min(ms, changingMsMax);
      performance.now() < end;
      await pause(120)
    ) {
      const change = this.change().catch((error) => this.problems.push(`a change failed: ${error.stack}`))
      this.changes.add(change)
      change.then(() => this.changes.delete(change))
    }
    await over
  }

  async withoutChanges(work) {
    await Promise.all(this.changes)
    await work()
  }

  async round(fault) {
    await this.changeFor(1_000)
    await faults[fault](this)
    await this.redis.settle()
    await this.changeFor(500)
    await this.withoutChanges(() => this.replaceHost(this.pick([0, 1])))
    for (const end = this.history.time + this.options.boundMs + 1_000; this.history.time < end;)
      await pause(100)
    // The third host is not probed, because a command would tell its client about a failover.
    for (const { name, cache } of this.hosts.slice(0, 2)) {
      await until(name, () => cache.set('probe', 0)).catch(({ cause }) =>
        this.problems.push(`${name} has not recovered: ${cause?.message}`),
      )
    }
    const { violations, oldestMs } = this.history.judge(this.options.boundMs)
    return { fault, oldestMs, problems: [...violations, ...this.problems.splice(0)] }
  }

  async stop() {
    this.history.close()
    await Promise.allSettled(this.hosts.map((host) => host.close()))
    await Promise.all([...this.readers, this.redis.stop()])
  }
}

/** Resolves to the result of each round, and to the numbers of calls. */
export async function checkSeed(seed, options) {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-tier-'))
  const run = new Run(seed, options)
  const chosen = shuffled(options.faults, run.random)
  const rounds = []
  try {
    await run.start(dir)
    while (rounds.length < options.rounds) rounds.push(await run.round(chosen[rounds.length % chosen.length]))
  } finally {
    await run.stop()
    rmSync(dir, { recursive: true, force: true })
  }
  const { reads, removals } = run.history
  const exempt = removals.filter(({ isLost }) => isLost).length
  return { rounds, counts: { reads, ...run.counts, removals: removals.length, exempt } }
}
