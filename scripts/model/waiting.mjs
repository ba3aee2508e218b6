// How the model test waits for work that the cluster does in the background.

import { setTimeout as sleep } from 'node:timers/promises'

export const waitMsMax = 60_000
const triesMax = 1_000

export async function until(what, isDone) {
  for (const deadline = Date.now() + waitMsMax; !(await isDone()); await sleep(10))
    if (Date.now() > deadline) throw new Error(`${what} took over ${waitMsMax} ms`)
}

/**
 * Repeats a check until it finds no wrong answer. It counts tries instead of time, so that a pause of this
 * process does not use up the wait.
 */
export async function eventually(check) {
  for (let tries = 1; ; tries++) {
    try {
      return await check()
    } catch (error) {
      if (tries === triesMax || !error.message.startsWith('wrong answer')) throw error
    }
    await sleep(10)
  }
}
