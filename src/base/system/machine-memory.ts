// Determines how much memory this process may use, from which the default sizes are derived.

import { totalmem } from 'node:os'

/** The memory limit of the container, or else the memory of the machine. */
export function availableBytes(): number {
  // Without a limit this is 0 or undefined, depending on the version of Node.js.
  const limit = process.constrainedMemory?.() ?? 0
  return limit > 0 ? Math.min(limit, totalmem()) : totalmem()
}
