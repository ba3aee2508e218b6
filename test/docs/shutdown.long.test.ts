// Runs the node:cluster recipe of docs/guides/processes.md unmodified.

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { expect, onTestFinished, test } from 'vitest'
import { command, createApplication } from './application.js'
import { blocksOf } from './pages.js'

const recipe = blocksOf('docs/guides/processes.md', 'mjs').find((text) => text.startsWith('// server.mjs'))

test.skipIf(process.platform === 'win32')(
  'the workers finish a request after SIGTERM, and exit',
  async () => {
    const cwd = createApplication()
    writeFileSync(join(cwd, 'server.mjs'), recipe)
    const env = { ...process.env, PORT: '0' }
    const primary = spawn(process.execPath, ['server.mjs'], {
      cwd,
      env,
      detached: true,
      stdio: ['ignore', 'pipe', 'inherit'],
    })
    const closed = once(primary, 'close')
    onTestFinished(async () => {
      primary.kill('SIGKILL')
      await closed
      await promisify(execFile)(process.execPath, [command, 'stop', '--dir', './data'], { cwd })
    })
    let [output, responses] = ['', '']
    primary.stdout.on('data', (text) => (output += text))
    await expect.poll(() => output, { timeout: 120_000 }).toMatch(/^(port \d+\n){2}$/)

    // The first response shows that a worker has also received the start of the second request.
    const socket = connect(Number(/\d+/.exec(output)), '127.0.0.1').on('data', (text) => (responses += text))
    const headers = 'GET / HTTP/1.1\r\nHost: localhost\r\n'
    socket.write(`${headers}\r\n${headers}`)
    await once(socket, 'data')
    process.kill(-primary.pid, 'SIGTERM')
    // Let the shutdown start before the request is complete.
    await sleep(300)
    socket.write('\r\n')
    await once(socket, 'close')
    expect(responses.match(/200 OK/g), responses).toHaveLength(2)
    expect(await closed).toEqual([0, null])
  },
)
