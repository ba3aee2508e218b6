// Generates the values of the benchmarks from a fixed seed: bytes, and documents like those that applications
// cache. Objects have optional properties, nulls and some text outside ASCII, as real ones do.

import { seededRandom } from '../dist/base/random.js'

const random = seededRandom(1)
const below = (limit) => Math.floor(random() * limit)
const listOf = (length, item) => Array.from({ length }, (_, at) => item(at))
const word = () => String.fromCharCode(...listOf(3 + below(7), () => 97 + below(26)))
const phrase = (words) => listOf(words, () => (below(40) === 0 ? 'café' : word())).join(' ')

const url = () => `https://api.example.com/${listOf(3, word).join('/')}/${below(1e6)}`
const scalars = [
  word,
  () => below(1e7),
  () => phrase(3),
  () => below(1e4) / 100,
  () => new Date(1.7e12 + below(1e11)).toISOString(),
  () => below(2) === 0,
  () => (below(2) === 0 ? null : below(200)),
]

/** Returns a generator of records. Each of the last `optional` properties is missing from half of them. */
function recordsOf(size, types, optional = 0) {
  const fields = listOf(size, (at) => [`${word()}_${word()}`, types[at % types.length]])
  return () =>
    Object.fromEntries(
      fields.filter((_, at) => at < size - optional || below(2) === 0).map(([name, type]) => [name, type()]),
    )
}

const withLinks = [...scalars, url, url, url, url]
const row = recordsOf(14, scalars)
const user = recordsOf(16, withLinks, 1)
const project = recordsOf(70, withLinks, 2)
const label = recordsOf(5, scalars)
const events = listOf(20, () => recordsOf(10 + below(20), withLinks, 1))

const response = (at) => ({
  event: {
    ...events[at % events.length](),
    author: user(),
    labels: listOf(below(4), label),
    text: phrase(60),
  },
  project: { ...project(), owner: user() },
  watchers: listOf(below(3), user),
  sender: user(),
})
const bytesOf = (length) => () => Buffer.from(listOf(length, () => below(256)))

function kindOf(name, create) {
  const values = listOf(100, create)
  const isBytes = Buffer.isBuffer(values[0])
  const bytes = isBytes ? values[0].length : JSON.stringify(values).length / values.length
  return { label: isBytes ? name : `${name}, ${Math.round(bytes / 1000)} KB`, values, bytes, isBytes }
}

/** The size of a document is that of its JSON. */
export const kinds = {
  small: kindOf('100 bytes', bytesOf(100)),
  medium: kindOf('1,000 bytes', bytesOf(1_000)),
  response: kindOf('API response', response),
  rows: kindOf('50 rows', () => listOf(50, row)),
}

/** Adapts a store of bytes to a kind of value. It then holds documents as JSON. */
export function withJson(store, { isBytes }) {
  if (store === undefined || isBytes) return store
  return {
    ...store,
    set: (key, value) => store.set(key, JSON.stringify(value)),
    get: async (key) => JSON.parse(await store.get(key)),
  }
}
