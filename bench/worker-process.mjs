// Calls functions in a child process, one at a time. A call fails if the child exits, and the child exits
// when its parent does.

import { fork } from 'node:child_process'
import { once } from 'node:events'

/** Node.js 24 can deadlock in `process.exit()` while V8 compiles in the background. */
const exitMsMax = 30_000

/** Starts a script that calls `serveCalls`. */
export function startWorker(script) {
  const child = fork(script)
  const exited = once(child, 'exit')
  const failed = exited.then(([code, signal]) => {
    throw new Error(`a benchmark process exited with ${signal ?? `code ${code}`}`)
  })
  const response = () => Promise.race([once(child, 'message'), failed])
  const started = response()
  started.catch(() => {})
  return {
    call: async (name, ...args) => {
      await started
      child.send({ name, args }, () => {})
      const [{ result }] = await response()
      return result
    },
    stop: async () => {
      if (child.connected) child.disconnect()
      const timer = setTimeout(() => child.kill('SIGKILL'), exitMsMax)
      await exited
      clearTimeout(timer)
    },
  }
}

/** Serves the parent's calls, and awaits `close` before this process exits. */
export function serveCalls(functions, close) {
  process.on('message', async ({ name, args }) =>
    process.send({ result: await functions[name](...args) }, () => {}),
  )
  process.once('disconnect', async () => {
    await close()
    process.exit()
  })
  process.send({}, () => {})
}
