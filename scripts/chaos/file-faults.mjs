// Random faults in the files of a store. `below(limit)` returns a seeded random integer.

import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'

/** The files that hold the rows get two thirds of the faults. */
export const tableFiles = /\.(sst|sqlite)$/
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

export function copyFolder(from, to) {
  cpSync(from, to, { recursive: true, filter: (path) => !statSync(path).isSocket() })
}

/** Returns the names of the store's nonempty files that match. */
export function filesIn(store, pattern) {
  const isTarget = (name) => pattern.test(name) && statSync(join(store, name)).size > 0
  return readdirSync(store, { recursive: true }).filter(isTarget).sort()
}

/** Applies one or two faults to a store, and describes them. */
export function corruptFiles(store, below) {
  const applied = []
  for (let left = 1 + below(2); left > 0; left--) {
    const names = filesIn(store, below(3) === 0 ? otherFiles : tableFiles)
    if (names.length === 0) continue
    const name = names[below(names.length)]
    const [title, apply] = faults[below(faults.length)]
    apply(join(store, name), below)
    applied.push(`${name}: ${title}`)
  }
  return applied.join(', ')
}
