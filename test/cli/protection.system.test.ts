// Without a password, `ringspun serve` accepts only its own user and root, and listens only on loopback.

import { execFile } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, statSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { isWindows } from '../support/platform.js'
import { Connection, expectRefused, ringspun, type Serving, serve, temporary } from './helpers.js'

const few = ['--threads', '0', '--nodes', '3', '--partitions', '16', '--memory', '32', '--http', '0'] as const
const canSwitchUser = process.platform === 'linux' && process.getuid?.() === 0
const scrape = 'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n'

const httpPortOf = (serving: Serving) => Number(/http=[^ ]+:(\d+)/.exec(serving.stdout())?.[1])

/** Sends the text as the user nobody, and returns the first reply. `isBrief` closes the socket at once. */
async function asNobody(port: number, text: string, isBrief = false): Promise<string> {
  const program = `const socket = net.connect(${port}, '127.0.0.1')
    socket.write(${JSON.stringify(text)}, () => ${isBrief} && socket.destroy())
    socket.once('data', (data) => { console.log(String(data)); socket.destroy() })`
  const nobody = { uid: 65_534, gid: 65_534, cwd: '/', env: {} }
  return (await promisify(execFile)(process.execPath, ['-e', program], nobody)).stdout
}

test.each([
  [
    ['--host', '0.0.0.0'],
    /refusing to listen on 0\.0\.0\.0 without a password.*--password-file.* --unprotected/,
  ],
  [['--host', ''], /refusing to listen on all addresses/],
  [['--host', '::', '--http', '0', '--http-unprotected'], /refusing to listen on :: .* --unprotected/],
  [['--http', '0', '--http-host', '0.0.0.0'], /refusing to listen on 0\.0\.0\.0 .* --http-unprotected/],
  [['--http-unprotected'], /needs --http PORT/],
])('serve %j is refused before it creates its directory', (args, message) => {
  const dir = join(temporary(), 'data')
  expectRefused(ringspun('serve', '--dir', dir, '--port', '0', ...args), 64, message)
  expect(existsSync(dir)).toBe(false)
})

test.skipIf(isWindows)(
  'the own user can use every endpoint, and the Unix socket ignores the umask',
  async () => {
    const socket = join(temporary(), 'socket')
    const umask = process.umask(0)
    const starting = serve('--dir', temporary(), ...few, '--socket', socket)
    process.umask(umask)
    const serving = await starting
    expect(statSync(socket).mode & 0o077).toBe(0)
    for (const at of [serving.port, socket])
      expect(await (await Connection.open(at)).say('PING')).toBe('PONG')
    expect((await fetch(`http://127.0.0.1:${httpPortOf(serving)}/metrics`)).status).toBe(200)
    // These clients close their sending side before the server knows their user.
    const [asking, silent] = ['PING\r\n', ''].map((text) => connect(serving.port, '127.0.0.1').end(text))
    const closed = once(silent?.resume() as NonNullable<typeof silent>, 'close')
    expect(String(await asking?.toArray())).toBe('+PONG\r\n')
    await closed
  },
)

test.skipIf(!canSwitchUser)(
  'another user is refused on both ports, even if it disconnects first',
  async () => {
    const serving = await serve('--dir', temporary(), ...few)
    expect(await asNobody(serving.port, 'SET a 1\r\n')).toMatch(/^-DENIED .*--password-file.* --unprotected/)
    expect(await asNobody(httpPortOf(serving), scrape)).toMatch(/^HTTP\/1.1 403 .*--http-unprotected/s)
    serving.child.kill('SIGSTOP')
    await asNobody(serving.port, 'SET a 1\r\n', true)
    serving.child.kill('SIGCONT')
    await expect.poll(() => serving.stderr().match(/warn redis: refused/g)?.length).toBe(2)
    expect(await (await Connection.open(serving.port)).say('GET', 'a')).toBe(null)
  },
)

test.skipIf(!canSwitchUser).each([
  ['--unprotected', /^\+PONG/, 200],
  ['--http-unprotected', /^-DENIED/, 200],
  ['--password-file', /^-NOAUTH/, 401],
])('with %s, another user gets %s and the status %i', async (option, reply, status) => {
  const password = join(temporary(), 'password')
  writeFileSync(password, 'secret')
  const serving = await serve('--dir', temporary(), ...few, option, ...(status === 401 ? [password] : []))
  expect(await asNobody(serving.port, 'PING\r\n')).toMatch(reply)
  expect(await asNobody(httpPortOf(serving), scrape)).toContain(`HTTP/1.1 ${status} `)
})
