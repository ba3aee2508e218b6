// One run of a process that will be killed. It opens a cluster in a directory and verifies the acknowledged
// writes of earlier runs. It then writes until it dies, and records each acknowledged write in a notes file,
// which lies outside the directory and outlives the process.
//
// Arguments: the directory, the notes file, and the settings as JSON.

import { appendFileSync, existsSync, readFileSync } from 'node:fs'
import { Cluster } from '../../dist/ringspun.js'
import { Load, whole } from './load.mjs'
import { say } from './tools.mjs'

const [dir, notes, given] = process.argv.slice(2)
const { bucket, keys, writes = true, errors, withRuns, ...options } = JSON.parse(given)

let pending = []
/**
 * Resolves when the note is in the file. The writer waits for this before its next write, or a kill could
 * leave two writes without a note.
 */
function note(name, number) {
  if (pending.length === 0) setImmediate(flush)
  return new Promise((resolve) => pending.push({ line: `${name} ${number}\n`, resolve }))
}
function flush() {
  const noted = pending
  pending = []
  appendFileSync(notes, noted.map(({ line }) => line).join(''))
  for (const { resolve } of noted) resolve()
}

const lines = []
const cluster = await Cluster.open({
  conflicts: 'siblings',
  dir,
  ...options,
  log: (_level, text) => lines.push(text),
})
const siblings = cluster.bucket('chaos', bucket)

/** Spreads the keys over all three modes. A run stores only last-write-wins copies in its own loop. */
function allModes() {
  const exact = cluster.bucket('exact', { exact: true, durability: bucket?.durability })
  const buckets = [siblings, cluster.bucket('latest', { ...bucket, conflicts: 'last-write-wins' }), exact]
  const bucketOf = (name) => buckets[Number(name.slice(1)) % buckets.length]
  return {
    // An exact bucket would refuse the old context if a failed attempt took effect.
    put: (name, value, { context, ...given }) =>
      bucketOf(name).put(name, value, bucketOf(name) === exact ? given : { ...given, context }),
    get: (name, given) => bucketOf(name).get(name, given),
    getMany: (names, given) => Promise.all(names.map((name) => bucketOf(name).get(name, given))),
  }
}

const load = new Load(withRuns ? allModes() : siblings, keys, { errors, note })
for (const line of existsSync(notes) ? readFileSync(notes, 'latin1').split('\n') : []) {
  const [name, number] = line.split(' ')
  const key = load.keys[Number(name.slice(1))]
  if (number) key.number = Math.max(key.number, Number(number))
}
const { lost, strange } = await load.look({ r: 2 })
if (writes) {
  // An unacknowledged write may have taken effect. Record the numbers found, because writing continues from
  // them.
  await Promise.all(load.keys.map(({ name, number }) => note(name, number)))
} else {
  await whole(cluster)
  const later = await load.look({ r: 3, pr: 3 })
  lost.push(...later.lost.filter((each) => !lost.includes(each)))
  strange.push(...later.strange)
}
const wasClosed = lines.some((line) => line.includes(': was shut down gracefully'))
say(JSON.stringify({ lost, strange, wasClosed }))

/** Leaves work for every step of the shutdown, and closes. The process stays alive until it is killed. */
async function closeWithGarbage() {
  const entries = Array.from({ length: 40 }, (_, at) => [`g${at}`, Buffer.alloc(20_000)])
  const [timeout, conflicts] = [60_000, 'last-write-wins']
  await cluster.bucket('expired', { conflicts }).putMany(entries, { ttl: 1, timeout })
  await cluster.bucket('cleared', { conflicts }).putMany(entries, { timeout })
  await load.stop()
  await cluster.bucket('cleared').clear()
  say(JSON.stringify({ isClosing: true }))
  const startedAt = performance.now()
  await cluster.close()
  say(JSON.stringify({ closeMs: performance.now() - startedAt }))
}

if (writes) {
  process.once('SIGINT', closeWithGarbage)
  process.on('SIGUSR2', () => say(JSON.stringify({ errors: load.errors })))
  let counted = 0
  setInterval(() => {
    const copies = cluster.machine.status.counter(1, 'batchCopies')
    if (copies > counted) appendFileSync(`${notes}.runs`, `${copies - counted}\n`)
    counted = copies
  }, 20)
  load.start()
  await load.writers
} else {
  await cluster.close()
}
