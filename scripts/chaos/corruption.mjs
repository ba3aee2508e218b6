// The round `random-corruption`. Each cycle copies a data directory, corrupts the store of one node, and runs
// corruption-process.mjs on the copy. The seed determines the corruption and the order of requests and kills,
// but not their timing. A cycle fails on a signal, a hang or a wrong result.

import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { commonOptions, folder, runToEnd, say, Tally } from './tools.mjs'

const program = new URL('./corruption-process.mjs', import.meta.url)
/** The files that hold the rows get two thirds of the faults. */
const tableFiles = /\.(sst|sqlite)$/
const otherFiles = /^(CURRENT$|MANIFEST-|redo.redo-)|\.(log|sqlite-wal)$/

const overwrite = (change) => (path, below) => {
  const bytes = readFileSync(path)
  writeFileSync(path, change(bytes, below) ?? bytes)
}
const flipBits = (count) =>
  overwrite((bytes, below) => {
    for (let flip = 0; flip < count; flip++) bytes[below(bytes.length)] ^= 1 << below(8)
  })
const fillSector = (nextByte) =>
  overwrite((bytes, below) => {
    const start = below(Math.ceil(bytes.length / 512)) * 512
    for (let at = start; at < Math.min(bytes.length, start + 512); at++) bytes[at] = nextByte(below)
  })

const faults = Object.entries({
  '1 flipped bit': flipBits(1),
  '8 flipped bits': flipBits(8),
  '64 flipped bits': flipBits(64),
  'a sector of zeros': fillSector(() => 0),
  'a sector of noise': fillSector((below) => below(256)),
  truncated: overwrite((bytes, below) => bytes.subarray(0, below(bytes.length))),
  deleted: (path) => rmSync(path),
})

/** Applies one or two faults to one node, and describes them. */
function corrupt(dir, seed) {
  const random = seededRandom(seed)
  const below = (limit) => randomBelow(random, limit)
  const node = `node-${1 + below(3)}`
  const store = join(dir, node, 'objects')
  const applied = [node]
  for (let left = 1 + below(2); left > 0; left--) {
    const kind = below(3) === 0 ? otherFiles : tableFiles
    const isTarget = (name) => kind.test(name) && statSync(join(store, name)).size > 0
    const names = readdirSync(store, { recursive: true }).filter(isTarget).sort()
    if (names.length === 0) continue
    const name = names[below(names.length)]
    const [title, apply] = faults[below(faults.length)]
    apply(join(store, name), below)
    applied.push(`${name}: ${title}`)
  }
  return applied.join(', ')
}

export async function randomCorruption(cycles, { seed: firstSeed }) {
  const tally = new Tally('random corruption under listings, gets and node kills')
  const [intact, copy] = [join(folder(), 'data'), join(folder(), 'data')]
  await runToEnd(program, { ...commonOptions, dir: intact })
  let detected = 0
  for (let seed = firstSeed; seed < firstSeed + cycles; seed++) {
    cpSync(intact, copy, { recursive: true, filter: (path) => !statSync(path).isSocket() })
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
