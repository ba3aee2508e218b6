// Assertions that also run in production: a broken invariant stops the node before the fault spreads.

/** Asserts an internal invariant. Never use it to validate external input. `invariant` is the text to log. */
export function assert(condition: boolean, invariant: string): asserts condition {
  if (!condition) throw new Error(`invariant broken: ${invariant}`)
}

/** Makes a missing case of a union a compile error. */
export function unreachable(value: never): never {
  throw new Error(`invariant broken: unexpected case ${JSON.stringify(value)}`)
}
