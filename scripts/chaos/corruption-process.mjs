// The process of the round `random-corruption`. Without a seed, it fills a directory and exits without
// closing it, so that every log has contents. With a seed, it reads, lists and writes while it kills nodes.
// A request may fail during the kills, but it must never return a wrong result.

import assert from 'node:assert/strict'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { Cluster } from '../../dist/ringspun.js'
import { retrying, whole } from './load.mjs'
import { say, sleep } from './tools.mjs'

const { seed, ...given } = JSON.parse(process.argv[2])
const lines = []
const options = {
  conflicts: 'siblings',
  ...given,
  nodes: 3,
  partitions: 4,
  memory: 4 << 20,
  log: (_level, text) => lines.push(text),
}
const properties = { conflicts: 'last-write-wins', indexes: { byGroup: ['group'] } }
const groups = 10
/** A node loads its rows at a start, but not the corrupt ones, so the requests for those reach the store. */
const rows = Array.from({ length: 200 }, (_, at) => [
  `key-${String(at).padStart(3, '0')}`,
  { group: at % groups, text: `${at} `.repeat(at % 9 === 0 ? 1_500 : 50) },
])

async function fill() {
  const durable = { w: 3, dw: 3, timeout: 60_000 }
  for (const part of [rows.slice(0, 170), rows.slice(170)]) {
    const cluster = await Cluster.open(options)
    const bucket = cluster.bucket('rows', properties)
    for (const [key, value] of part) await retrying(() => bucket.put(key, value, durable))
    if (part[0] === rows[0]) await cluster.close()
  }
  // A normal exit would close SQLite's connections, which removes their logs.
  process.stdout.write('{}\n', () => process.kill(process.pid, 'SIGKILL'))
}

async function expectRows(title, entries, expected) {
  const found = []
  for await (const { key, values } of entries) found.push([key, ...values])
  found.sort(([a], [b]) => (a < b ? -1 : 1))
  assert.ok(
    JSON.stringify(found) === JSON.stringify(expected),
    `${title} has ${found.length} rows, or wrong ones`,
  )
}

async function exercise() {
  const random = seededRandom(seed, 1)
  const below = (limit) => randomBelow(random, limit)
  const cluster = await Cluster.open(options)
  const bucket = cluster.bucket('rows', properties)
  lines.push('opened')
  let written = 0
  const get = async ([key, value] = rows[below(rows.length)]) =>
    assert.ok((await bucket.get(key)).value?.text === value.text, `${key} has a wrong value`)
  const list = () => expectRows('a listing', bucket.entries({ keyType: 'text' }), rows)
  const range = (group = below(groups)) =>
    expectRows(
      'a range',
      bucket.range({ index: 'byGroup', equals: [group], keyType: 'text' }),
      rows.filter(([, value]) => value.group === group),
    )
  const count = async () => assert.equal(await bucket.count(), rows.length)
  const put = () => bucket.put(...rows[below(rows.length)]).then(() => written++)

  let isKilling = true
  const repeat = async (request, pauseMs) => {
    while (isKilling) await retrying(request).then(() => sleep(pauseMs))
  }
  const clients = [
    repeat(get, 20),
    repeat(put, 100),
    repeat(range, 200),
    repeat(count, 200),
    repeat(list, 400),
  ]
  for (let kills = 1 + below(2); kills > 0; kills--) {
    await sleep(below(400))
    cluster.faults.kill(1 + below(3))
  }
  await whole(cluster)
  isKilling = false
  await Promise.all(clients)
  for (const request of [list, range, count]) await retrying(request)
  for (const row of rows) await retrying(() => get(row))
  lines.push('closing')
  await cluster.close()
  lines.push('closed')
  say(JSON.stringify({ written, isDetected: lines.some((line) => /corrupt|was acknowledged/.test(line)) }))
}

const printLog = () => console.error(lines.slice(-12).map((line) => line.slice(0, 200)))
process.on('uncaughtExceptionMonitor', printLog)
// If the process hangs, its log shows where.
setTimeout(printLog, 25_000).unref()
await (seed === undefined ? fill() : exercise())
