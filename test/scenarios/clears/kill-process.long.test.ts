// SIGKILL at any moment of a clear: afterwards the bucket has all of its keys, or none.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { expect, onTestFinished, test } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'

const script = fileURLToPath(new URL('./clearer.mjs', import.meta.url))

/**
 * Kills the process `delayMs` after it has filled the bucket for the third time. Returns the lines that it
 * printed.
 */
async function clearUntilKilled(dir: string, round: number, delayMs: number): Promise<string[]> {
  const child = spawn(process.execPath, [script, dir, String(round)], {
    stdio: ['ignore', 'pipe', 'inherit'],
  })
  onTestFinished(() => void child.kill('SIGKILL'))
  const exit = once(child, 'exit')
  const said: string[] = []
  for await (const line of createInterface({ input: child.stdout })) {
    said.push(line)
    if (line === `filled ${round}.3`) setTimeout(() => child.kill('SIGKILL'), delayMs)
  }
  await exit
  return said
}

test('a clear is atomic when the process is killed', { timeout: 120_000 }, async () => {
  const dir = temporary()
  const random = seededRandom(7)
  for (let round = 1; round <= 4; round++) {
    const said = await clearUntilKilled(dir, round, randomBelow(random, 60))
    const cluster = await openCluster({ dir })
    const keys = Array.from({ length: 20 }, (_, i) => `k${i}`)
    const found = await cluster.bucket<string>('carts').getMany(keys, { timeout: 60_000 })
    await cluster.close()
    const last = said.findLast((line) => line.startsWith('filled'))?.slice('filled '.length)
    const values = found.flatMap((result) => result.values)
    const context = `round ${round}: ${said.slice(-2).join(', ')}; found ${new Set(values).size} values`
    // After its last line, the process may have started to fill the bucket again.
    if (said.at(-1)?.startsWith('cleared')) expect(values, context).not.toContain(last)
    else expect([0, 20], context).toContain(values.filter((value) => value === last).length)
  }
})
