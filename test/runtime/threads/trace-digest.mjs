// Computes a digest of a dispatcher's whole state, which must be the same on a thread and in the simulator.
// It covers all fields of the dispatcher, its actors, journal, timers and trees, and the objects in memory.
//
// It omits the dispatcher's ports and store, as well as functions and caches.

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'

/**
 * The fields that are omitted. `ports`, `clocks`, `storage` and `store` are injected. `admission` counts what
 * the thread reports, and has no effect here. The others hold scratch space, or views that are valid for only
 * one turn.
 */
const left = new Set([
  'ports',
  'clocks',
  'storage',
  'store',
  'admission',
  'memory',
  'hashes',
  'fetched',
  'found',
  'keyInMemory',
  'lastKey',
  'readBytes',
])
const places = 64 * 1024

export function textOf(bytes) {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString('base64')
}

/** Returns one digest per component, so that a difference can be located. */
export function digestOf({ host: { engine, ...dispatcher }, memory, trees }) {
  const host = { ...dispatcher, ...engine }
  const parts = { buffer: objectsOf(memory), trees: hashOf(trees), unflushed: memory.unflushedBytes }
  const names = Object.keys(host)
    .sort()
    .filter((name) => !left.has(name) && typeof host[name] !== 'function' && host[name] !== undefined)
  // The components refer to each other, and each has its own digest.
  const components = names.map((name) => host[name]).filter((value) => typeof value === 'object')
  for (const name of names) {
    const value = host[name]
    if (name === 'actors')
      for (const actor of Object.keys(value).filter((key) => !left.has(key)))
        parts[`actors.${actor}`] = hashOf(value[actor], components)
    else parts[name] = hashOf(value, components)
  }
  return parts
}

/** Digests the object buffer: its keys, its encoded objects, and which of them are unflushed. */
function objectsOf(memory) {
  const objects = new Map()
  const take = (key, hash, value) => objects.set(key, `${hash} ${value.length} ${crc32(value)}`)
  for (let at = memory.walk(0, places, take); at !== 0;) at = memory.walk(at, places, take)
  const unflushed = []
  memory.eachUnflushed((key) => unflushed.push(key))
  const rows = [...objects].sort(([a], [b]) => (a < b ? -1 : 1))
  return `${objects.size} ${memory.hasAllRows} ${memory.hasUncommittedDeletes} ${short(JSON.stringify([rows, unflushed]))}`
}

export function digestOfRows(rows) {
  return short(JSON.stringify(rows.map((row) => (row instanceof Uint8Array ? textOf(row) : (row ?? null)))))
}

export function digestOfWrites(writes) {
  return digestOfRows(writes.flatMap(({ row, value }) => [row, value]))
}

function short(text) {
  return createHash('sha256').update(text).digest('base64').slice(0, 16)
}

function hashOf(value, known = []) {
  const words = []
  visit(value, words, new Map(known.filter((each) => each !== value).map((each, at) => [each, -1 - at])))
  return short(words.join(''))
}

/** Adds a value and everything reachable from it; a repeated object is added by its number. */
function visit(value, words, seen) {
  if (typeof value === 'function') return
  if (typeof value !== 'object' || value === null) {
    words.push(`${typeof value}:${Object.is(value, -0) ? '-0' : String(value)};`)
    return
  }
  const known = seen.get(value)
  if (known !== undefined) {
    words.push(`#${known};`)
    return
  }
  seen.set(value, seen.size)
  if (ArrayBuffer.isView(value)) {
    if (value.buffer instanceof SharedArrayBuffer) return
    words.push(`${value.byteLength} ${crc32(value)};`)
  } else if (value instanceof Map || value instanceof Set || Array.isArray(value)) {
    words.push(`${value instanceof Map ? 'map' : 'list'} ${value.size ?? value.length};`)
    for (const item of value) visit(item, words, seen)
  } else if (value.constructor?.name === 'Writer') {
    // The bytes beyond a writer's length are uninitialized.
    visit(value.bytes.subarray(0, value.length), words, seen)
  } else if (!(value instanceof SharedArrayBuffer)) {
    words.push('{')
    for (const name of Object.keys(value).sort()) {
      if (left.has(name) || value[name] === undefined || typeof value[name] === 'function') continue
      words.push(`${name}=`)
      visit(value[name], words, seen)
    }
    words.push('}')
  }
}
