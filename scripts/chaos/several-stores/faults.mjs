// Corrupts any subset of the nodes of a directory.

import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { randomBelow, shuffled } from '../../../dist/base/random.js'
import { copyFolder, corruptFiles, filesIn, tableFiles } from '../file-faults.mjs'

const logFiles = /\.log$|-wal$|redo-/
const remove = (path) => rmSync(path, { recursive: true })

function flipInValues(store, pattern, below) {
  for (const name of filesIn(store, pattern)) {
    const bytes = readFileSync(join(store, name))
    const markers = [...bytes.toString('latin1').matchAll(/@\d></g)]
    if (markers.length > 0) bytes[markers[below(markers.length)].index] ^= 1 << below(8)
    writeFileSync(join(store, name), bytes)
  }
}

const removeAll =
  (pattern) =>
  ({ store }) => {
    for (const name of filesIn(store, pattern)) remove(join(store, name))
  }

const badValues = 'a bit in a value of each table'
/** The title, the weight and the function of each fault. */
const faults = [
  [badValues, 6, ({ store, below }) => flipInValues(store, tableFiles, below)],
  ['a bit in a value of each log', 2, ({ store, below }) => flipInValues(store, logFiles, below)],
  ['random faults', 6, ({ store, below }) => corruptFiles(store, below)],
  ['no logs', 1, removeAll(logFiles)],
  ['no manifest or database file', 1, removeAll(/MANIFEST|\.sqlite$/)],
  ['no folder', 1, ({ target }) => remove(target)],
  ['overwritten by an older copy', 2, ({ source, target }) => copyFolder(source, target)],
  [
    'replaced by an older copy',
    2,
    ({ source, target }) => {
      remove(target)
      copyFolder(source, target)
    },
  ],
].flatMap(([title, weight, apply]) => Array(weight).fill({ title, apply }))

/** Returns a description for each node that was corrupted. `older` is an earlier copy of the directory. */
export function corruptNodes(dir, older, random) {
  const below = (limit) => randomBelow(random, limit)
  const nodes = readdirSync(dir)
    .filter((name) => name.startsWith('node-'))
    .sort()
  const victims = shuffled(nodes, random).slice(0, [1, 2, 2, 3, 3, 3][below(6)])
  const chosen = victims.map(() => faults[below(faults.length)])
  // If all witnesses went back in time or were destroyed, the directory would be a valid older one.
  const hasWitness = victims.length < nodes.length || chosen.some(({ title }) => title === badValues)
  return victims.map((node, at) => {
    const part = hasWitness && below(2) === 0 ? node : join(node, 'objects')
    const { title, apply } = chosen[at]
    const store = join(dir, node, 'objects')
    return `${part}: ${apply({ store, below, source: join(older, part), target: join(dir, part) }) ?? title}`
  })
}
