// The open file limit caps the number of connections. Each connection uses a file descriptor, and the nodes
// in this process crash if no descriptors are left for them.

import { readFileSync } from 'node:fs'
import { attempt } from '../../base/system/attempt.js'

/** Returns the open file limit, or undefined if it is unknown. */
function openFilesMax(): number | undefined {
  const line = attempt(() => /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'latin1')))
  return line ? Number(line[1]) : undefined
}

/** Returns half of the open file limit, or undefined if that allows at least `usual` connections. */
export function fewerConnections(usual: number, files = openFilesMax()): number | undefined {
  return files === undefined || files / 2 >= usual ? undefined : Math.max(1, Math.floor(files / 2))
}
