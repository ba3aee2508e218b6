// Loads the build whose formats are sampled: this checkout, or the one that RINGSPUN_BUILD names. The clocks
// and the random numbers of the process are fixed first, so that every run produces the same bytes.

import crypto from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import { join, resolve } from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

export const root = resolve(process.env.RINGSPUN_BUILD ?? fileURLToPath(new URL('../..', import.meta.url)))
export const time = 1_800_000_000_000

Date.now = () => time
process.hrtime = Object.assign(() => [1_234, 567_000], process.hrtime)
crypto.randomBytes = (count) => Buffer.alloc(count, 0x5a)
crypto.randomUUID = () => '01234567-89ab-4def-8123-456789abcdef'
syncBuiltinESMExports()

export const load = (path) => import(pathToFileURL(join(root, 'dist', `${path}.js`)).href)

/** Takes bytes, or a string with one character per byte, such as an internal key. */
export const hex = (data) => Buffer.from(data, 'latin1').toString('hex')

const { Writer } = await load('base/bytes')

/** Calls a function that appends to a `Writer`, and returns what it wrote. */
export function written(write, ...values) {
  const writer = new Writer()
  write(writer, ...values)
  return hex(writer.copy())
}

/** A step changes a few words of a table of megabytes, so equal pages are skipped with one comparison. */
const pageBytes = 16 * 1024

/** Lists the runs of 32-bit words in which two buffers differ, as OFFSET:BYTES, and any partial last word. */
export function differences(before, after) {
  const runs = []
  const differs = (at) =>
    at + 4 <= after.length ? before.readInt32LE(at) !== after.readInt32LE(at) : at < after.length
  const startsEqualPage = (at) =>
    at % pageBytes === 0 &&
    at + pageBytes <= after.length &&
    before.compare(after, at, at + pageBytes, at, at + pageBytes) === 0
  for (let at = 0; at < after.length; at += 4) {
    while (startsEqualPage(at)) at += pageBytes
    const start = at
    while (differs(at)) at += 4
    if (at > start) runs.push(`${start}:${hex(after.subarray(start, at))}`)
  }
  return runs.join(' ')
}
