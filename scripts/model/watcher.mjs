// Checks the events of one bucket. It keeps a local copy with the manual's loop, which reads a key after each
// of its events.
//
// Events may be late, repeated or overtaken, so only the last event of a key must match the last write. After
// `missed` or `clear`, an application reloads everything, and the earlier writes need no event.

import { candidates, check, isCertain } from './model.mjs'
import { eventually } from './waiting.mjs'

export class Watcher {
  /** For each written key, the types that its last event may have. */
  expected = new Map()
  /** The type of each key's last event, and the result of the get that followed it. */
  copy = new Map()
  /** While no replica can be copying data, this holds the only keys that may have events. */
  touched = undefined
  stray = undefined
  reloads = 0

  constructor(model, bucket) {
    Object.assign(this, { model, bucket })
  }

  async start(areReplicasEqual) {
    if (areReplicasEqual) this.touched = new Set()
    this.events = this.bucket.watch({ keyType: 'text' })
    const { value } = await this.events.next()
    check(value.reason === 'begun', `the watch starts with ${JSON.stringify(value)}`)
    this.following = this.follow()
  }

  async follow() {
    for await (const { type, key } of this.events) {
      if (key === undefined) {
        this.expected.clear()
        this.copy.clear()
        this.reloads++
        continue
      }
      if (this.touched?.has(key) === false) this.stray ??= `${type} of ${key}`
      const entry = { type }
      this.copy.set(key, entry)
      this.bucket.get(key).then(
        ({ values }) => Object.assign(entry, { ids: values.map(({ id }) => id) }),
        (error) => Object.assign(entry, { error }),
      )
    }
  }

  async stop() {
    await this.events.return()
    await this.following
  }

  allowEvents(keys) {
    for (const key of keys) this.touched?.add(key)
  }

  /** Called before anything that can make the nodes copy data, which may cause events for any key. */
  allowAllEvents() {
    this.touched = undefined
  }

  /** Called before a write. Returns the function to call when the write has been acknowledged. */
  beginWrite(rows, types) {
    const { model, reloads } = this
    this.allowEvents(rows.map(([key]) => key))
    const absent = new Set(rows.flatMap(([key]) => (candidates(model, key).some(Boolean) ? [] : key)))
    return () => {
      if (this.reloads !== reloads) return
      for (const [key, row] of rows) {
        if (row !== undefined) this.expected.set(key, types ?? ['put'])
        else if (!absent.has(key)) this.expected.set(key, types ?? ['delete'])
        // A key that stays absent needs no event, but a value that expires at once must not end with `put`.
        else if (types !== undefined) this.expected.set(key, [...types, 'none'])
      }
    }
  }

  checkKey(key, types, tolerate) {
    const { type, ids, error } = this.copy.get(key) ?? { type: 'none', ids: [] }
    check(types.includes(type), `the last event of ${key} is ${type} instead of ${types.join(' or ')}`)
    if (error !== undefined) {
      this.expected.delete(key)
      return tolerate(error)
    }
    const id = candidates(this.model, key)[0]?.id ?? ''
    const isEqual = ids !== undefined && String([...new Set(ids)]) === String(id)
    check(isEqual, `the watcher's copy of ${key} has the versions [${ids}] instead of [${id}]`)
  }

  /** Waits for the events of all writes so far. `tolerate` receives the errors of the watcher's gets. */
  async check(tolerate) {
    await eventually(() => {
      for (const [key, types] of this.expected)
        if (isCertain(this.model, key)) this.checkKey(key, types, tolerate)
    })
    check(this.stray === undefined, `the watch reports a ${this.stray}, which nobody wrote`)
  }
}
