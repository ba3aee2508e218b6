// The reads of the model test. Like every step, each gets the `Run`, a bucket's model and the bucket itself.

import { candidates, check, checkCount, checkKeys, checkValue, checkValues, isCertain } from './model.mjs'

async function collect(listing) {
  const entries = []
  for await (const entry of listing) entries.push(entry)
  return entries
}

function checkEntries(model, entries, matches) {
  checkKeys(model, entries, matches)
  for (const entry of entries) checkValues(model, entry.key, entry)
}

function checkOrder(entries, compare) {
  for (let at = 1; at < entries.length; at++)
    check(compare(entries[at - 1], entries[at]) < 0, `${entries[at].key} is out of order`)
}

export function checkResult(model, key, result) {
  checkValues(model, key, result)
  const [row] = candidates(model, key)
  if (row !== undefined && isCertain(model, key))
    check(result.expiresAt > 0 === row.expires, `${key} has the expiry ${result.expiresAt}`)
}

const byKey = (a, b) => (a.key < b.key ? -1 : 1)
const paged = ({ choose }) => ({ keyType: 'text', limit: choose.oneOf(30, 128, 512) })

export const reads = {
  async get({ choose }, model, bucket) {
    for (const key of choose.keys(5)) checkResult(model, key, await bucket.get(key))
  },

  async getMany({ choose }, model, bucket) {
    const keys = choose.keys(60)
    for (const [at, result] of (await bucket.getMany(keys)).entries()) checkResult(model, keys[at], result)
  },

  async count(_run, model, bucket) {
    checkCount(model, await bucket.count())
  },

  async countPrefix({ choose }, model, bucket) {
    const [prefix] = choose.keys(1)
    checkCount(model, await bucket.count({ prefix }), (key) => key.startsWith(prefix))
  },

  async entries(_run, model, bucket) {
    checkEntries(model, await collect(bucket.entries({ keyType: 'text' })))
  },

  async range(run, model, bucket) {
    const [from] = run.choose.keys(1)
    const entries = await collect(bucket.range({ from, ...paged(run) }))
    checkEntries(model, entries, (key) => key >= from)
    checkOrder(entries, byKey)
  },

  async reversedKeys(run, model, bucket) {
    const entries = await collect(bucket.range({ values: false, reverse: true, ...paged(run) }))
    checkKeys(model, entries)
    checkOrder(entries.reverse(), byKey)
  },

  async index(run, model, bucket) {
    const field = model.options.indexes?.by?.[1]
    if (field === undefined) return
    const group = run.choose.below(4)
    const bounds = { index: 'by', equals: [group] }
    const matches = (_key, row) => row.group === group
    checkCount(model, await bucket.count(bounds), matches)
    const entries = await collect(bucket.range({ ...bounds, ...paged(run) }))
    checkEntries(model, entries, matches)
    checkOrder(entries, (a, b) => a.value[field] - b.value[field] || byKey(a, b))
  },

  events: (run, model) => run.checkEvents(model),

  async properties(_run, { options }, { properties }) {
    for (const [name, value] of Object.entries(options))
      if (name !== 'indexes') check(properties[name] === value, `${name} is ${properties[name]}`)
  },

  /** A cache may miss, but must never return a replaced or invalidated value. */
  async cacheGet({ cache, state }) {
    for (const key of state.cache.rows.keys()) {
      const value = await cache.get(key)
      if (value !== undefined) checkValue(state.cache, key, value)
    }
  },
}
