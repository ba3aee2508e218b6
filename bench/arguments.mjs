// Validates the options of a benchmark, so that a typo fails at once and not after minutes of measuring.

export class UsageError extends Error {}

export function checkOptions(options, known) {
  for (const [name, value] of Object.entries(options)) {
    if (!known.includes(name))
      throw new UsageError(`there is no option --${name}; there are --${known.join(', --')}`)
    if (value === undefined) throw new UsageError(`--${name} needs a value`)
  }
}

export function wholeNumber(name, value, least) {
  if (/^\d+$/.test(value) && Number(value) >= least) return Number(value)
  throw new UsageError(`--${name} must be a whole number of at least ${least}, got "${value}"`)
}

export function positiveNumber(name, value) {
  if (Number(value) > 0 && Number.isFinite(Number(value))) return Number(value)
  throw new UsageError(`--${name} must be a positive number, got "${value}"`)
}

/** Returns the names that match the regular expression of `--only`. */
export function selectNames(names, only = '') {
  let pattern
  try {
    pattern = new RegExp(only)
  } catch (error) {
    throw new UsageError(`--only: ${error.message}`)
  }
  const selected = names.filter((name) => pattern.test(name))
  if (selected.length === 0) throw new UsageError(`--only matches none of these:\n  ${names.join('\n  ')}`)
  return selected
}
