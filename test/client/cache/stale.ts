// Runs the search for stale reads (stale-hunt.mjs) in a separate process, against this build or a modified
// copy.

import { execFile } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

const script = fileURLToPath(new URL('./stale-hunt.mjs', import.meta.url))
const built = new URL('../../../dist/', import.meta.url).href

export interface Found {
  readonly looks: number
  readonly hits: number
  readonly faults: number
  readonly first: readonly string[]
}

interface Hunt {
  readonly dist?: string
  readonly seed?: number
  readonly steps: number
  /** If set, the reader is another process, and this directory's holder process is killed during the run. */
  readonly dir?: string
  readonly memory?: 'socket'
}

export async function hunt({ dist = built, seed = 1, steps, dir, memory }: Hunt): Promise<Found> {
  const given = [dist, `${seed}`, `${steps}`, ...[dir, memory].flatMap((each) => each ?? [])]
  const { stdout } = await promisify(execFile)(process.execPath, [script, ...given])
  return JSON.parse(stdout) as Found
}
