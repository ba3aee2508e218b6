// Binary searches in sorted arrays. Each returns the length of the array if no item qualifies.

/** Returns the index of the first item that passes the test. All later items must pass it too. */
export function firstWhere<T>(items: ArrayLike<T>, test: (item: T) => boolean): number {
  let low = 0
  for (let high = items.length; low < high;) {
    const middle = (low + high) >>> 1
    if (test(items[middle] as T)) high = middle
    else low = middle + 1
  }
  return low
}

/** Returns the index of the first string that is not less than `text`. It spares hot paths the callback. */
export function lowerBound(sorted: readonly string[], text: string): number {
  let low = 0
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1
    if ((sorted[middle] as string) < text) low = middle + 1
    else high = middle
  }
  return low
}
