// The names of a workload's keys. They are cached by index, because stores and maps hash a string faster when
// they have seen it before.

/** The maximum number of cached names. The names with the lowest indexes are cached. */
const cachedNamesMax = 1024 * 1024

/** Returns a caching version of `make`. `items` is the approximate number of keys. */
export function cachedNames(items: number, make: (index: number) => string): (index: number) => string {
  const names = new Array<string | undefined>(Math.min(items, cachedNamesMax))
  return (index) => {
    if (index >= names.length) return make(index)
    const known = names[index]
    if (known !== undefined) return known
    const name = make(index)
    names[index] = name
    return name
  }
}

export function keyNames(prefix: string, items: number): (index: number) => string {
  return cachedNames(items, (index) => prefix + index)
}
