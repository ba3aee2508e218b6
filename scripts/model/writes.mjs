// The writes of the model test. `Run.write` records the outcome of each one in the model.

import { setTimeout as sleep } from 'node:timers/promises'
import { hour } from './choices.mjs'
import { attempted, candidates, check, checkValue, fullValue, isCertain, isPresent } from './model.mjs'

/** A value that has expired by the time that a replica stores it may be reported as deleted. */
export const expiryEvents = ['expire', 'delete']
const hasSiblings = ({ properties }) => properties.conflicts === 'siblings'
const deletions = (keys) => keys.map((key) => [key, undefined])
export const fullValues = (rows) => rows.map(([key, row]) => [key, fullValue(row)])

async function contextOf(bucket, key) {
  return hasSiblings(bucket) ? { context: (await bucket.get(key)).context } : {}
}

/** Puts a value, and waits until it has expired. */
export function putBriefly(bucket, key, row, { ttl = 2, ...options }) {
  return bucket.put(key, fullValue(row), { ...options, ttl }).finally(() => sleep(ttl + 3))
}

/** A batch has no contexts, so in a bucket with siblings it writes only absent keys. */
export function batchOf(run, model, count) {
  return run
    .newRows(model, count)
    .filter(([key]) => !hasSiblings(run.bucketOf(model)) || !isPresent(model, key))
}

/** Deletes the keys that a call selects by itself. Uncertain keys among them stay uncertain. */
function removeAll(run, model, keys, call) {
  for (const key of keys)
    if (!isCertain(model, key)) attempted(model, key, undefined, run.propertiesOf(model))
  return run.write(model, deletions(keys.filter((key) => isCertain(model, key))), call)
}

/** Clears keys one by one. */
export function clearKeys(run, model, bucket, options = {}) {
  const keys = [...model.rows.keys()].filter(
    (key) => key.startsWith(options.prefix ?? '') && candidates(model, key).some(Boolean),
  )
  run.watchers.get(model)?.allowEvents(keys)
  return removeAll(run, model, keys, () => bucket.clear(options))
}

/** In a bucket without `ttl`, an update or a transaction keeps the key's expiry. */
function inheritExpiry(run, model, key, row) {
  if (row === undefined || run.plan.faults.includes('keptExpiry')) return
  row.expires ||= candidates(model, key)[0]?.expires === true
}

export const writes = {
  async put(run, model, bucket) {
    for (const [key, row] of run.newRows(model, 1)) {
      const options = { ...(await contextOf(bucket, key)), ...run.choose.oneOf({}, { ttl: hour }) }
      row.expires ||= 'ttl' in options
      await run.write(model, [[key, row]], () => bucket.put(key, fullValue(row), options))
    }
  },

  async putMany(run, model, bucket) {
    const rows = batchOf(run, model, run.choose.oneOf(10, 10, 30, 200))
    await run.write(model, rows, () => bucket.putMany(fullValues(rows)))
  },

  async putIfAbsent(run, model, bucket) {
    for (const [key, row] of run.newRows(model, 1)) {
      const wasPresent = isPresent(model, key)
      try {
        await run.write(model, [[key, row]], () => bucket.put(key, fullValue(row), { condition: 'absent' }))
        check(!wasPresent, `the put replaced ${key}`)
      } catch (error) {
        if (!wasPresent || error.code !== 'condition-failed') throw error
      }
    }
  },

  async update(run, model, bucket) {
    for (const [key, row] of run.newRows(model, 1)) {
      const change = (value) => {
        checkValue(model, key, value)
        return fullValue(row)
      }
      inheritExpiry(run, model, key, row)
      await run.write(model, [[key, row]], () => bucket.update(key, change))
    }
  },

  async delete(run, model, bucket) {
    for (const key of run.certainKeys(model, 1)) {
      const wasPresent = isPresent(model, key)
      const { existed } = await run.write(model, deletions([key]), () => bucket.delete(key))
      check(existed === wasPresent, `the delete of ${key} reports existed: ${existed}`)
    }
  },

  async deleteMany(run, model, bucket) {
    const keys = run.certainKeys(model, run.choose.oneOf(10, 100))
    await run.write(model, deletions(keys), () => bucket.deleteMany(keys))
  },

  async clearPrefix(run, model, bucket) {
    const [prefix] = run.choose.keys(1)
    await clearKeys(run, model, bucket, { prefix })
  },

  async expire(run, model, bucket) {
    for (const [key, row] of run.newRows(model, 1)) {
      const options = { ...(await contextOf(bucket, key)), ttl: 5 }
      await run.write(model, deletions([key]), () => putBriefly(bucket, key, row, options), expiryEvents)
    }
  },

  async changeExpiry(run, model, bucket) {
    for (const key of run.certainKeys(model, 3).filter((each) => isPresent(model, each))) {
      const [row] = candidates(model, key)
      const [expiresAt, after] = run.choose.oneOf(
        [0, { ...row, expires: false }],
        [Date.now() + 2 * hour, { ...row, expires: true }],
        [Date.now() - 1_000, undefined],
      )
      // A write that changes nothing has no event.
      if (expiresAt === 0 && !row.expires) continue
      await run.write(model, [[key, after]], () => bucket.expire(key, expiresAt))
    }
  },

  async transaction(run, model, bucket) {
    const rows = run.newRows(model, 3).map(([key, row]) => [key, run.choose.oneOf(row, row, undefined)])
    if (!model.options.exact || model.options.home || rows.length === 0) return
    const change = (values, { remove }) =>
      rows.map(([key, row], at) => {
        checkValue(model, key, values[at])
        return row === undefined ? remove() : fullValue(row)
      })
    const keys = rows.map(([key]) => [bucket, key])
    for (const [key, row] of rows) inheritExpiry(run, model, key, row)
    // Such a name stays exact, even after a drop.
    run.state.transactional = [...new Set([...(run.state.transactional ?? []), model.name])]
    await run.write(model, rows, () => run.cluster.update(keys, change))
  },

  async increment(run) {
    const model = run.state.counters
    for (const key of run.certainKeys(model, 2)) {
      const expected = (candidates(model, key)[0] ?? 0) + 1
      const sum = await run.write(model, [[key, expected]], () => run.bucketOf(model).counter(key).add(1))
      check(sum === expected, `the counter ${key} is ${sum} instead of ${expected}`)
    }
  },

  async cacheSet(run) {
    const { cache, state } = run
    for (const [key, row] of run.newRows(state.cache, 3)) {
      await run.write(state.cache, [[key, row]], () =>
        cache.set(key, fullValue(row), { tags: [`g${row.group}`] }),
      )
      const value = await cache.get(key)
      if (value === undefined) return run.tolerate(new Error(`the cache missed ${key} right after a set`))
      checkValue(state.cache, key, value)
    }
  },

  async cacheDelete(run) {
    for (const key of run.certainKeys(run.state.cache, 1))
      await run.write(run.state.cache, deletions([key]), () => run.cache.delete(key))
  },

  async cacheInvalidate(run) {
    const model = run.state.cache
    const group = run.choose.below(4)
    const keys = [...model.rows].flatMap(([key, [row]]) => (row?.group === group ? key : []))
    await removeAll(run, model, keys, () => run.cache.invalidate(`g${group}`, 'gone'))
  },
}
