// The oracle of the model test: what each key of a bucket or cache may hold. It is plain data, because it
// moves from one run's process to the next.
//
// No two calls overlap, so a key normally has one right value. It becomes uncertain after an indeterminate
// write, or if a restart may have lost a write. Its replicas may then disagree for a while, so every read may
// return any of its candidates. Invariant: no step writes to an uncertain key, because an indeterminate write
// may take effect after later ones.

export function newBucket(name, options = {}) {
  return {
    name,
    /** The properties that the bucket was given. */
    options,
    /** The candidates of each key. Undefined stands for an absent value. */
    rows: new Map(),
    /** The versions of each key that may have reached a disk. */
    stored: new Map(),
    /** The keys whose last write is not certain to be on disk. */
    unsynced: new Set(),
    /** Whether the bucket has become durable in this run. */
    wasPromoted: false,
  }
}

export const candidates = (model, key) => model.rows.get(key) ?? [undefined]
export const isCertain = (model, key) => candidates(model, key).length === 1
export const isPresent = (model, key) => candidates(model, key)[0] !== undefined

function addTo(map, key, known, rows) {
  map.set(key, [...new Set([...known, ...rows])])
}

const mayBeStored = (model, key, rows) => addTo(model.stored, key, model.stored.get(key) ?? [], rows)

/** Records a write that may or may not take effect. */
export function attempted(model, key, row, { durability }) {
  addTo(model.rows, key, candidates(model, key), [row])
  // If the write is volatile, it removes the stored version and is lost in turn.
  if (durability === 'memory') model.unsynced.add(key)
}

export function acknowledged(model, key, row, { durability, dw }) {
  model.rows.set(key, [row])
  // The nodes learn a moment later than the client that a promoted bucket is back in memory.
  // A sibling of a stored version, even of a tombstone, is stored too.
  if (durability !== 'memory' || model.wasPromoted || model.stored.has(key)) mayBeStored(model, key, [row])
  if (durability === 'memory' || dw === 0) model.unsynced.add(key)
  else model.unsynced.delete(key)
}

export function promoted(model) {
  model.wasPromoted = true
  for (const key of model.unsynced) mayBeStored(model, key, candidates(model, key))
}

export function flushed(model, { durability }) {
  if (durability !== 'memory') model.unsynced.clear()
}

export function cleared(model) {
  for (const part of [model.rows, model.stored, model.unsynced]) part.clear()
}

/** Records the loss of all memory. A lost write can uncover any earlier version that a replica still has. */
export function restarted(model) {
  for (const key of model.unsynced) {
    const attempts = isCertain(model, key) ? [] : candidates(model, key)
    addTo(model.rows, key, [undefined, ...attempts], model.stored.get(key) ?? [])
  }
  model.unsynced.clear()
  model.wasPromoted = false
}

/** Returns the value that is stored for a row. */
export const fullValue = (row) => ({ ...row, text: String(row.id).padEnd(row.size, 'x') })

export function check(isRight, text) {
  if (!isRight) throw new Error(`wrong answer: ${text}`)
}

export function checkValue(model, key, value) {
  const ids = candidates(model, key).map((row) => row?.id)
  check(ids.includes(value?.id), `${key} has version ${value?.id} instead of ${ids.map(String).join(' or ')}`)
  check(value === undefined || value.text === fullValue(value).text, `the value of ${key} is corrupt`)
}

/** Checks the result of a get, or an entry of a listing. */
export function checkValues(model, key, { values }) {
  for (const value of values.length > 0 ? values : [undefined]) checkValue(model, key, value)
}

/** Returns the keys that must match, and the keys that may. */
function matching(model, matches) {
  const keys = (quantifier) =>
    [...model.rows].flatMap(([key, rows]) => (rows[quantifier]((row) => row && matches(key, row)) ? key : []))
  return { required: keys('every'), allowed: keys('some') }
}

export function checkCount(model, count, matches = () => true) {
  const { required, allowed } = matching(model, matches)
  const isRight = required.length <= count && count <= allowed.length
  check(isRight, `the count is ${count} instead of ${required.length} to ${allowed.length}`)
}

export function checkKeys(model, entries, matches = () => true) {
  const keys = entries.map(({ key }) => key)
  const { required, allowed } = matching(model, matches)
  for (const key of required) check(keys.includes(key), `the listing is missing ${key}`)
  for (const [at, key] of keys.entries()) {
    check(allowed.includes(key), `the listing has the unexpected key ${key}`)
    check(keys.indexOf(key) === at || !isCertain(model, key), `the listing repeats ${key}`)
  }
}
