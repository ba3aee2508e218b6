// A digest of a host's whole state, the same on a thread and in the simulated world: all fields of the host, its
// actors, journal, timers and trees, and the objects in memory.
//
// Leaves out the ports and the store of the host, functions, and caches.

import { createHash } from 'node:crypto'
import { crc32 } from 'node:zlib'

/**
 * `ports`, `clocks`, `storage`, `store`: given. `admission` counts what the thread says, and is without effect here. The rest holds views
 * that are good for one turn, or scratch.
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

/** One digest for each part, to locate a difference. */
export function digestOf({ host, memory, trees }) {
  const parts = { objects: objectsOf(memory), trees: hashOf(trees), unflushed: memory.unflushedBytes }
  for (const name of Object.keys(host).sort()) {
    const value = host[name]
    if (left.has(name) || typeof value === 'function' || value === undefined) continue
    if (name === 'actors')
      for (const actor of Object.keys(value)) parts[`actors.${actor}`] = hashOf(value[actor])
    else parts[name] = hashOf(value)
  }
  return parts
}

/** What is in the object buffer: keys, versions and values as they are encoded, and which of it is unflushed. */
function objectsOf(memory) {
  const objects = new Map()
  const take = (key, hash, value) => objects.set(key, `${hash} ${value.length} ${crc32(value)}`)
  for (let at = memory.walk(0, places, take); at !== 0; ) at = memory.walk(at, places, take)
  const unflushed = []
  memory.eachUnflushed((key) => unflushed.push(key))
  const rows = [...objects].sort(([a], [b]) => (a < b ? -1 : 1))
  return `${objects.size} ${memory.hasAllRows} ${memory.hasPendingDeletes} ${short(JSON.stringify([rows, unflushed]))}`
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

function hashOf(value) {
  const words = []
  visit(value, words, new Map())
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
    // The bytes after its end were never written.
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
