// Suggests the intended name for a misspelled one, for error messages.

/**
 * Returns the closest name within two edits, or within one edit for words of up to five letters. Failing
 * that, returns the only name that starts with the word, or undefined.
 */
export function closest(misspelt: string, names: readonly string[]): string | undefined {
  const word = misspelt.toLowerCase()
  let found: string | undefined
  let least = word.length < 2 ? 1 : word.length < 6 ? 2 : 3
  for (const name of names) {
    const distance = editsBetween(word, name.toLowerCase())
    if (distance >= least) continue
    least = distance
    found = name
  }
  if (found !== undefined || word.length < 2) return found
  const longer = names.filter((name) => name.toLowerCase().startsWith(word))
  return longer.length === 1 ? longer[0] : undefined
}

/** Returns the Levenshtein distance, counting a transposition of adjacent letters as one edit. */
function editsBetween(a: string, b: string): number {
  let before: readonly number[] = []
  let row: readonly number[] = Array.from({ length: b.length + 1 }, (_, j) => j)
  for (let i = 1; i <= a.length; i++) {
    const next = [i]
    for (let j = 1; j <= b.length; j++) {
      const replaced = (row[j - 1] as number) + (a[i - 1] === b[j - 1] ? 0 : 1)
      const isSwapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1]
      const swapped = isSwapped ? (before[j - 2] as number) + 1 : replaced
      next.push(Math.min((row[j] as number) + 1, (next[j - 1] as number) + 1, replaced, swapped))
    }
    before = row
    row = next
  }
  return row[b.length] as number
}
