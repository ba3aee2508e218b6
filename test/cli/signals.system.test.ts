// Tests the signal handler that all commands share, in a process that signals itself.

import { spawnSync } from 'node:child_process'
import { test as anyTest, expect } from 'vitest'
import { isWindows } from '../support/platform.js'

// On Windows, `process.kill` terminates a process without calling its signal handlers.
const test = anyTest.skipIf(isWindows)

const handler = new URL('../../dist/cli/terminal/signals.js', import.meta.url).href

/** Runs `afterFirst` when the first signal arrives. The process stays alive while `alive` is armed. */
function signalled(signal: string, afterFirst: string) {
  const program = `
    import { onStopSignal } from '${handler}'
    const send = () => process.kill(process.pid, '${signal}')
    const alive = setInterval(() => {}, 1000)
    onStopSignal((name) => { console.log(name); ${afterFirst} })
    send()`
  return spawnSync(process.execPath, ['--input-type=module', '-e', program], { encoding: 'utf8' })
}

test.each(['SIGINT', 'SIGTERM', 'SIGHUP'])('%s stops a command once, even if it arrives twice', (signal) => {
  const result = signalled(signal, 'process.once(name, () => clearInterval(alive)); send()')
  expect(result).toMatchObject({ status: 0, stdout: `${signal}\n` })
})

test('a later signal exits immediately', () => {
  expect(signalled('SIGINT', 'setInterval(send, 100)')).toMatchObject({ status: 130, stdout: 'SIGINT\n' })
})
