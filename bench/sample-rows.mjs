// The keys and records of the `breadth` benchmark, and the functions that read them back and check them.

export const smallKeys = 2_000

export const listOf = (length, itemOf) => Array.from({ length }, (_, i) => itemOf(i))

/** Ten consecutive keys share a prefix. */
export const prefixOf = (i) => `u${String(Math.floor(i / 10)).padStart(6, '0')}:`
export const keyOf = (i) => prefixOf(i) + (i % 10)
/** The scores of `keys` rows are a permutation of their numbers. */
export const scoreOf = (i, keys) => (i * 7_919) % keys
export const recordOf = (i, keys = smallKeys) => ({
  id: i,
  score: scoreOf(i, keys),
  text: Math.random().toString(36).padEnd(13, '0').repeat(6),
})
export const rowsOf = (keys) => listOf(keys, (i) => [keyOf(i), recordOf(i, keys)])

export function check(found, expected) {
  if (found !== expected) throw new Error(`a store returned ${found} instead of ${expected}`)
}

/** Reads the value of every item, because a store may decode it only then. */
export function countSync(items) {
  let count = 0
  for (const item of items) if ((item.value ?? item) !== undefined) count++
  return count
}

export async function countAsync(items) {
  let count = 0
  for await (const item of items) if ((item.value ?? item) !== undefined) count++
  return count
}

export const redisValues = async (client, keys) =>
  (await client.mget(await keys)).map((text) => JSON.parse(text))

/** Passes the keys of `rowsOf` to `visit` in batches, and returns their number. */
export async function scanRedis(client, visit) {
  let count = 0
  for await (const keys of client.scanStream({ count: 1_000, match: 'u*' })) {
    if (keys.length > 0) await visit(keys)
    count += keys.length
  }
  return count
}
