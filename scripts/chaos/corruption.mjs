// The round `random-corruption`. Each cycle copies a data directory, corrupts the store of one node, and runs
// corruption-process.mjs on the copy. The seed determines the corruption and the order of requests and kills,
// but not their timing. A cycle fails on a signal, a hang or a wrong result.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { copyFolder, corruptFiles } from './file-faults.mjs'
import { commonOptions, folder, runToEnd, say, Tally } from './tools.mjs'

const program = new URL('./corruption-process.mjs', import.meta.url)

/** Applies one or two faults to one node, and describes them. */
function corrupt(dir, seed) {
  const random = seededRandom(seed)
  const below = (limit) => randomBelow(random, limit)
  const node = `node-${1 + below(3)}`
  return `${node}, ${corruptFiles(join(dir, node, 'objects'), below)}`
}

export async function randomCorruption(cycles, { seed: firstSeed }) {
  const tally = new Tally('random corruption under listings, gets and node kills')
  const [intact, copy] = [join(folder(), 'data'), join(folder(), 'data')]
  await runToEnd(program, { ...commonOptions, dir: intact })
  let detected = 0
  for (let seed = firstSeed; seed < firstSeed + cycles; seed++) {
    copyFolder(intact, copy)
    const applied = corrupt(copy, seed)
    try {
      const report = await runToEnd(program, { ...commonOptions, dir: copy, seed })
      tally.written += report.written
      if (report.isDetected) detected++
    } catch (error) {
      say(`seed ${seed}: ${error.message}`)
      tally.strange.push(`seed ${seed}: ${applied}`)
    }
    tally.cycles++
    rmSync(copy, { recursive: true })
  }
  tally.words.push(`a node reported the corruption in ${detected} cycles`)
  return tally.done()
}
