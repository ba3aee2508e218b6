// Evaluates the recipe of docs/guides/processes.md several times, as a development server would, and then
// reopens a shared cluster. Usage: node --expose-gc reloads.mjs DIR SHARED_DIR

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'

const [dir, sharedDir] = process.argv.slice(2)
const library = new URL('../../dist/ringspun.js', import.meta.url).href
const page = readFileSync(new URL('../../docs/guides/processes.md', import.meta.url), 'utf8')
const recipe = /```mjs\n(\/\/ cluster\.js.*?)```/s.exec(page)[1]
const exitListeners = process.listenerCount('exit')

/** The query string makes Node.js reload ringspun itself too. */
function evaluate(edit) {
  const source = recipe
    .replace("'ringspun'", JSON.stringify(`${library}?edit=${edit}`))
    .replace("'./data'", `${JSON.stringify(dir)}, nodes: 1, partitions: 4`)
  return import(`data:text/javascript,${encodeURIComponent(source)}`)
}

const { cluster } = await evaluate(0)
await cluster.cache('c').set('k', 'warm')
assert.equal(await (await evaluate(1)).cluster.cache('c').get('k'), 'warm')
await cluster.close()
assert.equal(process.listenerCount('exit'), exitListeners)

const { Cluster } = await import(library)
for (let round = 0; round < 3; round++) {
  await (await Cluster.open({ dir: sharedDir, nodes: 1, partitions: 4, shared: true })).close()
  // The listener that cleans up the holder's memory is removed once that memory has been garbage-collected.
  for (let tries = 0; process.listenerCount('exit') > exitListeners; tries++) {
    assert.ok(tries < 200, 'an exit listener remains')
    await sleep(20)
    globalThis.gc()
  }
}
