// Searches for locations in an object buffer that are still reported as current after another entry has
// overwritten them, in the build at `dist`. A single thread writes to a buffer so small that every location
// is reused many times. It reads each key once, and from then on only checks its location.

const memoryBytes = 64 * 1024
const keys = 900
const lengthMax = 300

export async function huntPlaces(dist, random, steps) {
  const load = (path) => import(new URL(path, dist).href)
  const { createObjectBuffer } = await load('storage/buffer/layout.js')
  const { ObjectBuffer } = await load('storage/buffer/object-buffer.js')
  const { ObjectCopy } = await load('storage/buffer/object-copy.js')
  const { ObjectReader, copied, placeWords } = await load('storage/buffer/reader.js')
  const { hashKey } = await load('core/ring/hash.js')
  const { KeyWords } = await load('core/ring/key-words.js')
  const memory = createObjectBuffer(memoryBytes)
  let buffer = new ObjectBuffer(memory)
  const reader = new ObjectReader(memory)
  const copy = new ObjectCopy()
  const all = Array.from({ length: keys }, (_, number) => {
    const name = String(number).padStart(6, '0')
    const key = `b\0${name}`
    const sought = new KeyWords('b\0')
    sought.pack(name)
    sought.hash = hashKey([7, 9], key)
    return { key, sought, version: 0, known: 0 }
  })
  const places = new Int32Array(keys * placeWords)
  const newValue = (version) => {
    const value = Buffer.alloc(4 + random(lengthMax))
    value.writeUInt32LE(version)
    return value
  }
  const faults = []
  let hits = 0
  for (let step = 1; step <= steps; step++) {
    const changed = all[random(keys)]
    const { key, sought } = changed
    const kind = random(10_000)
    if (kind < 5_000) {
      if (buffer.put(key, sought.hash, newValue(step), 'volatile')) changed.version = step
    } else if (kind < 5_500) {
      buffer.remove(key, sought.hash)
      changed.version = 0
    } else if (kind === 5_500) {
      buffer = new ObjectBuffer(memory)
      buffer.adopt(() => true)
    }
    const number = random(keys)
    const looked = all[number]
    if (looked.known > 0 && reader.isCurrent(places, number * placeWords)) {
      hits++
      if (looked.known !== looked.version)
        faults.push(`place of ${number}: ${looked.known}, not ${looked.version}`)
      continue
    }
    looked.known = 0
    if (reader.copyInto(looked.sought, copy) !== copied) continue
    looked.known = Buffer.from(copy.value).readUInt32LE()
    reader.notePlace(places, number * placeWords)
  }
  return { hits, faults }
}
