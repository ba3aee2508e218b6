// Tests passwords and TLS in `ringspun serve`: the dashboard, the commands that connect to the server,
// reloading of files, and invalid files.

import { spawnSync } from 'node:child_process'
import { chmodSync, copyFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test, vi } from 'vitest'
import { Authority, hasOpenssl } from '../support/certificates.js'
import { type Ended, expectRefused, ringspun, serve, temporary } from './helpers.js'

const few = ['--nodes', '3', '--partitions', '16', '--memory', '32'] as const
const command = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

/** Runs a command with the password in the environment, where other users cannot see it. */
function ringspunAs(password: string, ...args: readonly string[]): Ended {
  const env = { ...process.env, RINGSPUN_PASSWORD: password }
  const { status, stdout, stderr } = spawnSync(process.execPath, [command, ...args], {
    encoding: 'utf8',
    timeout: 120_000,
    env,
  })
  return { status, stdout, stderr }
}

function fileWith(text: string, mode = 0o600): string {
  const path = join(temporary(), 'file')
  writeFileSync(path, text)
  chmodSync(path, mode)
  return path
}

test.skipIf(!hasOpenssl)(
  'commands, the load generator and the dashboard work with a password and TLS',
  async () => {
    const authority = new Authority()
    const { cert, key } = authority.sign('server')
    const ca = authority.path('ca.pem')
    const password = fileWith('secret\n', 0o644)
    const open = ['--password-file', password, '--tls-cert', cert, '--tls-key', key, '--http', '0']
    const serving = await serve('--dir', temporary(), ...few, ...open)
    // The log has its own pipe, so it may arrive after the ready line.
    await expect
      .poll(serving.stderr)
      .toContain(`every user of this machine can read ${password}: chmod 600 ${password}`)
    await expect.poll(serving.stderr).toContain('the dashboard is at https://127.0.0.1:')
    const at = ['--port', String(serving.port), '--json']

    expect(ringspunAs('secret', 'nodes', ...at, '--tls-ca', ca)).toMatchObject({ status: 0, stderr: '' })
    const byFile = ringspun('nodes', ...at, '--tls-ca', ca, '--password-file', password)
    expect(byFile).toMatchObject({ status: 0, stderr: '' })
    expectRefused(
      ringspun('nodes', ...at, '--tls-ca', ca),
      69,
      'the server needs a password: use --password-file',
    )
    expectRefused(ringspunAs('secret', 'nodes', ...at, '--tls'), 69, 'name the CA that signed')
    expectRefused(ringspunAs('wrong', 'nodes', ...at, '--tls-ca', ca), 69, 'does not accept the password')

    const target = `rediss://default@127.0.0.1:${serving.port}?ca=${ca}`
    const load = ['load', '--target', target, '--requests', '200', '--warm-up', '0', '--keys', '50', '--json']
    expect(JSON.parse(ringspunAs('secret', ...load).stdout)).toMatchObject({ holds: true })

    // Replace the certificate and its key, and then the password file.
    const renewed = authority.sign('renewed', 'DNS:renewed.test')
    copyFileSync(renewed.cert, cert)
    copyFileSync(renewed.key, key)
    writeFileSync(password, '\n')
    await vi.waitFor(() => expect(serving.stderr()).toContain(`reloaded after a change: ${cert}`), 10_000)
    await vi.waitFor(() => expect(serving.stderr()).toContain(`${password} holds no password`), 10_000)
    const after = ringspunAs('secret', 'nodes', ...at, '--tls-ca', ca)
    expectRefused(after, 69, /does not match certificate's altnames/)
    expect((await serving.end('SIGTERM')).status).toBe(0)
  },
)

test('a password in the environment is harmless if the server requires none', async () => {
  const serving = await serve('--dir', temporary(), ...few)
  expect(ringspunAs('secret', 'nodes', '--port', String(serving.port))).toMatchObject({ status: 0 })
  expect((await serving.end('SIGTERM')).status).toBe(0)
})

test('invalid files and incomplete TLS options are refused', () => {
  const dir = join(temporary(), 'new')
  const refuse = (args: readonly string[], sentence: string) =>
    expectRefused(ringspun('serve', '--dir', dir, ...args), 64, sentence)
  refuse(['--password-file', '/nowhere/password'], 'cannot read /nowhere/password: ENOENT')
  const [empty, text] = [fileWith('\n'), fileWith('no PEM')]
  refuse(['--password-file', empty], `${empty} holds no password`)
  refuse(['--tls-cert', text, '--tls-key', text], `${text} holds no certificate in PEM form`)
  refuse(['--tls-cert', text], '--tls-cert and --tls-key must be used together')
  refuse(['--tls-ca', text], '--tls-ca needs --tls-cert and --tls-key')
})
