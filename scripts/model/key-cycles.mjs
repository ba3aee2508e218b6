// The steps of the model test that take one key through several writes. They leave tombstones and expired
// values behind, which must affect no later result. Each step ends with at most one live value.

import { limits } from '../../dist/base/limits.js'
import { hour } from './choices.mjs'
import { attempted, check, fullValue, isCertain, isPresent } from './model.mjs'
import { expiryEvents, putBriefly } from './writes.mjs'

/** Makes a step from a function that starts with an absent key. Its writes have no reason to be refused. */
function onHotKey(cycle) {
  return async (run, model, bucket) => {
    const key = run.choose.hotKey()
    if (!isCertain(model, key)) return
    const rows = []
    const newRow = () => rows[rows.push(run.newRow(model, 10)) - 1]
    const write = (row, call, events) => run.write(model, [[key, row]], call, events)
    const put = (options, row = newRow()) => write(row, () => bucket.put(key, fullValue(row), options))
    try {
      if (isPresent(model, key)) await write(undefined, () => bucket.delete(key))
      await cycle({ run, model, bucket, key, newRow, write, put })
    } catch (error) {
      const isWrong = ['condition-failed', 'too-many-siblings', 'value-too-large'].includes(error.code)
      check(!isWrong, `a write of ${key} fails with ${error.code} after ${rows.length} values`)
      // An interrupted step may leave siblings.
      for (const row of rows) attempted(model, key, row, run.propertiesOf(model))
      throw error
    }
  }
}

function claimBriefly({ bucket, key, newRow, write }) {
  return write(undefined, () => putBriefly(bucket, key, newRow(), { condition: 'absent' }), expiryEvents)
}

async function claimAndRelease({ bucket, key, write, put }) {
  const { context } = await put({ condition: 'absent' })
  const { existed } = await write(undefined, () => bucket.delete(key, { context, condition: 'unchanged' }))
  check(existed, `the release of ${key} reports that it had no value`)
}

async function putAndDelete({ bucket, key, write, put }) {
  const { context } = await put()
  await write(undefined, () => bucket.delete(key, { context }))
}

async function checkVersions({ bucket, key }, ...rows) {
  const ids = (values) => String([...new Set(values.map(({ id }) => id))].sort())
  const { values } = await bucket.get(key)
  check(ids(values) === ids(rows), `${key} has the versions [${ids(values)}] instead of [${ids(rows)}]`)
}

/** A put without a context must keep the live value, also when it discards dead siblings. */
async function putBeside(hot, live, row) {
  await hot.put({}, row)
  await checkVersions(hot, live, row)
}

const repeat = (count, cycle) => async (hot) => {
  for (let left = count; left > 0; left--) await cycle(hot)
}
const pastLimit = limits.siblingsMax + 10
const withSiblings = (cycle) =>
  onHotKey((hot) => hot.bucket.properties.conflicts === 'siblings' && cycle(hot))

/** Replaces all siblings with one value, which a change to last-write-wins then keeps. */
function resolve({ bucket, key, put }) {
  return bucket.get(key).then(({ context }) => put({ context, condition: 'unchanged' }))
}

export const keyCycles = {
  claimBriefly: onHotKey(repeat(3, claimBriefly)),
  claimAndRelease: onHotKey(repeat(3, claimAndRelease)),

  /** Uses a key more often than it may have siblings. */
  reuseKey: onHotKey((hot) =>
    repeat(pastLimit, hot.run.choose.oneOf(claimBriefly, claimBriefly, putAndDelete))(hot),
  ),

  emptyMap: onHotKey(async ({ bucket, key, newRow, write }) => {
    if (bucket.properties.home === 'all') return
    const row = newRow()
    await write(row, () => bucket.map(key).put(fullValue(row)))
    await write(undefined, () => bucket.map(key).delete(Object.keys(fullValue(row))))
  }),

  deleteSibling: withSiblings(async (hot) => {
    const { run, model, bucket, key, newRow, write, put } = hot
    const [first, second] = [newRow(), newRow()]
    const { context } = await put({}, first)
    await putBeside(hot, first, second)
    await write(second, () => bucket.delete(key, { context }))
    await checkVersions(hot, second)
    await run.checkEvents(model)
    await putBeside(hot, second, first)
    await resolve(hot)
  }),

  expireSibling: withSiblings(async (hot) => {
    const { run, model, bucket, key, newRow, write, put } = hot
    const [lasting, brief] = [newRow(), newRow()]
    await put({}, lasting)
    // The watcher has time to read both siblings.
    await write(lasting, () => putBriefly(bucket, key, brief, { ttl: 100 }))
    await checkVersions(hot, lasting)
    await run.checkEvents(model)
    await putBeside(hot, lasting, brief)
    await resolve(hot)
  }),

  keepExpiryOfSiblings: withSiblings(async ({ run, bucket, key, newRow, put }) => {
    for (const ttl of run.choose.oneOf([hour, Infinity], [Infinity, hour])) await put({ ttl })
    const { context, expiresAt } = await bucket.get(key)
    await put({ context, keepExpiry: true }, { ...newRow(), expires: true })
    const kept = (await bucket.get(key)).expiresAt
    check(kept > 0 && kept === expiresAt, `${key} has the expiry ${kept} instead of ${expiresAt}`)
  }),
}
