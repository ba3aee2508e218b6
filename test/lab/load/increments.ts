// Runs 100 concurrent `update` operations that increment three keys, and returns what the keys add up to.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type LoadOptions, runLoad } from '../../../dist/lab/load/index.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'

/** The keys start absent. A value is long enough to get a mark. */
const source = `export const workload = { about: 'increments', make: ({ random }) => ({
  marks: true,
  draw: () => ({
    type: 'update',
    key: 'n' + Math.floor(random() * 3),
    change: ([value]) => Buffer.from(String(parseInt(value ?? '0') + 1).padEnd(24)),
  }),
}) }`

export async function increment(options: Pick<LoadOptions, 'target' | 'bucket' | 'threads'>) {
  const file = join(temporary(), 'increments.mjs')
  writeFileSync(file, source)
  const common = { ...options, prefix: 'test:', keys: 3 }
  const { verdict, problems, failed } = await runLoad({
    ...common,
    workload: file,
    requests: 100,
    inFlight: 8,
    keep: true,
  })
  let [next, sum] = [0, 0]
  const reading = {
    draw: () => ({ type: 'get', key: `n${next++}` }),
    check: (_: unknown, [value]: readonly Uint8Array[]) => {
      sum += Number.parseInt(String(value), 10)
    },
  }
  await runLoad({ ...common, threads: 1, workload: reading, requests: 3, reuse: true })
  return { verdict, problems, failed, sum }
}

export const allCounted = { verdict: 'passed', problems: [], failed: 0, sum: 100 }
