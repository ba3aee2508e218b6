// Helpers for the commands that measure for a long time, and then write a report to a file.

import { availableParallelism, cpus, totalmem } from 'node:os'
import { probeWritable } from '../../base/system/writable.js'
import { UsageError } from '../terminal/arguments.js'

export function describeMachine(): string {
  const model = cpus()[0]?.model.trim() ?? 'unknown processor'
  const memory = Math.round(totalmem() / 2 ** 30)
  return `${model}, ${availableParallelism()} cores, ${memory} GiB, ${process.platform}, Node.js ${process.versions.node}`
}

/** Call this first, so that a long measurement does not fail at its end. An existing file is not changed. */
export function checkWritable(path: string): void {
  try {
    probeWritable(path)
  } catch (error) {
    throw new UsageError(`cannot write the output: ${(error as Error).message}`)
  }
}
