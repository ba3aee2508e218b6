// Tests how long the listener asks the holder process to keep running after the last process has left.

import { once } from 'node:events'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { lineOf } from '../../dist/processes/greeting.js'
import { withSocketPath } from '../../dist/processes/holder-folder.js'
import { HolderListener } from '../../dist/processes/holder-listener.js'
import { now } from '../../dist/runtime/threads/clock.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { isWindows } from '../support/platform.js'

/** Returns a function that attaches and leaves, and resolves to the remaining linger time. */
async function listen() {
  const folder = temporary()
  let onLeft = (_lingerMs: number) => {}
  const listener = new HolderListener({ onAttach: () => {}, onLastDetach: (lingerMs) => onLeft(lingerMs) })
  onTestFinished(() => {
    listener.refuse()
    listener.close()
  })
  await listener.listen(folder, undefined)
  return async (lingerMs: number) => {
    const left = new Promise<number>((resolve) => (onLeft = resolve))
    await withSocketPath(folder, 'socket', async (path) => {
      const socket = connect(path)
      socket.write(lineOf({ wants: 'attach', lingerMs }))
      await once(socket, 'data')
      socket.destroy()
    })
    return left
  }
}

test.skipIf(isWindows)("a process can extend the holder's linger time, but cannot shorten it", async () => {
  const attachAndLeave = await listen()
  expect(await attachAndLeave(1_000)).toBeCloseTo(1_000)
  const startedAt = now()
  expect(await attachAndLeave(600_000)).toBeCloseTo(600_000)
  const remainingMs = await attachAndLeave(0)
  expect(remainingMs).toBeGreaterThanOrEqual(600_000 - (now() - startedAt))
  expect(remainingMs).toBeLessThanOrEqual(600_000)
})
