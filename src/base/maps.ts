// Stands in for `getOrInsertComputed` of Map and WeakMap, which Node.js 20 does not have.

type AnyMap<K, V> = { get(key: K): V | undefined; set(key: K, value: V): unknown }

/** Returns the key's value. If there is none, it stores and returns the result of `create`. */
export function getOrInsert<K, V>(map: AnyMap<K, V>, key: K, create: () => NoInfer<V>): V {
  const known = map.get(key)
  if (known !== undefined) return known
  const created = create()
  map.set(key, created)
  return created
}
