// Runs a step whose failure needs no explanation, such as reading a file that may be missing.

/** Returns the result of a synchronous step, or undefined if it throws. */
export function attempt<R>(step: () => R): R | undefined {
  try {
    return step()
  } catch {
    return undefined
  }
}
