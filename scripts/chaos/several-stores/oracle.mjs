// Knows which copies survived a corruption, and judges what was read. It compares the bytes of the files
// before and after, so it shares no code with the product's reader.

import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { filesIn } from '../file-faults.mjs'
import { stateAfter } from './history.mjs'

export const nodes = ['node-1', 'node-2', 'node-3']
const pageBytes = 4096

/** Returns the bytes on which a piece of an object at this offset may depend. */
function surroundings(name, at) {
  // The keys in a block are stored as differences from the earlier ones.
  if (name.endsWith('.sst')) return [Math.max(0, at - pageBytes), at + 64]
  const margin = name.includes('sqlite') ? pageBytes : 128
  return [Math.max(0, at - margin), at + margin]
}

export class Oracle {
  /** `dir` is the intact directory. */
  constructor(dir, lastStep) {
    this.state = stateAfter(lastStep)
    this.files = new Map()
    /**
     * For each node, the places of each marker, and of each key in SQLite, which stores large values apart.
     */
    this.places = nodes.map((node) => {
      const places = new Map()
      for (const name of filesIn(join(dir, node), /\.(sst|log)$|sqlite|redo-/)) {
        const path = join(node, name)
        const bytes = readFileSync(join(dir, path))
        this.files.set(path, bytes)
        const pattern = name.includes('sqlite')
          ? /<\w+\/k\d+@\d>|(latest|siblings|exact|single)\0k\d{3}/g
          : /<\w+\/k\d+@\d>/g
        for (const { 0: text, index } of bytes.toString('latin1').matchAll(pattern)) {
          if (!places.has(text)) places.set(text, [])
          places.get(text).push([path, ...surroundings(name, index)])
        }
      }
      return places
    })
  }

  /** Returns the IDs of the keys whose latest version is untouched on some node of the corrupt copy. */
  survivorsIn(dir) {
    const read = (path) => (existsSync(join(dir, path)) ? readFileSync(join(dir, path)) : Buffer.alloc(0))
    const now = new Map([...this.files.keys()].map((path) => [path, read(path)]))
    const isUntouched = ([path, from, to]) =>
      now.get(path).subarray(from, to).equals(this.files.get(path).subarray(from, to))
    const survives = ({ bucket, key, marker }) =>
      this.places.some(
        (places) =>
          places.get(marker)?.every(isUntouched) &&
          (places.get(`${bucket}\0${key}`) ?? []).every(isUntouched),
      )
    return new Set(this.state.filter(survives).map(({ id }) => id))
  }

  /**
   * Describes the wrong results in `found`, which maps IDs to markers or to 'lost'. Within a stated loss, a
   * key may have an older version, unless it is one of `survivors`. It may be absent only if `isAccepted`.
   */
  violations(title, found, { isStated, survivors = new Set(), isAccepted = false }) {
    const isAllowed = (change) => {
      const { id, marker } = change
      const result = found[id] ?? []
      if (String(result) === (marker ?? '')) return true
      if (!isStated(change) || (survivors.has(id) && !result.includes(marker))) return false
      if (result === 'lost') return !isAccepted
      return result.length === 0 ? isAccepted : result.every((each) => each.startsWith(`<${id}@`))
    }
    const wrong = this.state.filter((change) => !isAllowed(change))
    if (wrong.length === 0) return []
    const [{ id, marker = 'deleted' }] = wrong
    return [
      `${title}: ${wrong.length} wrong, such as ${id}: ${String(found[id] ?? '') || 'absent'}, not ${marker}`,
    ]
  }
}
