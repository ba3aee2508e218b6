// Prints how many bytes the decoder and the memo retain after each of several workloads. It needs
// --expose-gc. The arguments are the limit of the memo and the number of reads.

import assert from 'node:assert/strict'
import { encodeValue } from '../../../dist/client/values/codec.js'
import { HotValues } from '../../../dist/client/values/hot-values.js'
import { DecodeMemo } from '../../../dist/client/values/memo.js'

const [bytesMax, reads] = process.argv.slice(2).map(Number)
const memo = new DecodeMemo(new HotValues(bytesMax))
const listOf = (length, item) => Array.from({ length }, (_, i) => item(i))

function used() {
  for (let i = 0; i < 3; i++) globalThis.gc()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

let key = 0
function read(value, times) {
  const { bytes, encoding } = encodeValue(value, 'auto', 1e7)
  key++
  return listOf(times, () => memo.decode(bytes, 0, bytes.length, encoding, key, 0)).at(-1)
}

const rows = () => listOf(50, (id) => ({ id, title: `A title of some length, ${key}`, score: id + 0.5 }))
const workloads = {
  dictionaries: () => Object.fromEntries(listOf(40, (i) => [`name ${i} of ${key}`, i])),
  rows,
  emptyObjects: () => listOf(600, () => ({})),
  wideText: () => `€${'x'.repeat(20_000)}`,
}
const start = used()
const growth = {}
for (const [name, create] of Object.entries(workloads)) {
  for (let done = 0; done < reads; done += 20) read(create(), 20)
  const value = create()
  assert.deepEqual(read(value, 100), value)
  growth[name] = used() - start
}
const large = listOf(10, rows)
read(large, 1)
const before = used()
const titles = listOf(500, () => read(large, 1)[5][5].title)
process.stdout.write(JSON.stringify({ growth, bytesPerString: (used() - before) / titles.length }))
