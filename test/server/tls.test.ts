// Tests the Redis port over TLS: common clients with a password, client certificates, certificate renewal,
// and invalid files.

import { execFile, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { connect as connectPlain } from 'node:net'
import { connect, type TLSSocket } from 'node:tls'
import { promisify } from 'node:util'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { Passwords } from '../../dist/server/passwords.js'
import { TlsIdentity } from '../../dist/server/tls-identity.js'
import { Authority, hasOpenssl } from '../support/certificates.js'
import { request, startServer } from './harness.js'

const run = promisify(execFile)
const cliKnowsTls = spawnSync('redis-cli', ['--help'], { encoding: 'utf8' }).stdout?.includes('--cacert')

function identityOf(authority: Authority, name: string, ca?: string): TlsIdentity {
  const pem = (file: string) => authority.pem(file)
  return new TlsIdentity({ cert: pem(`${name}.pem`), key: pem(`${name}.key`), ca: ca && pem(ca) })
}

/** Sends PING, and resolves with everything received, or with the error that closed the connection. */
async function ping(options: Parameters<typeof connect>[0]): Promise<string> {
  const socket: TLSSocket = connect({ host: '127.0.0.1', ...(options as object) })
  onTestFinished(() => void socket.destroy())
  let heard = ''
  socket.on('data', (chunk) => {
    heard += chunk
  })
  socket.end(request('PING'))
  return new Promise((resolve) => {
    socket.on('error', (error: NodeJS.ErrnoException) => resolve(error.code ?? error.message))
    socket.on('close', () => resolve(heard))
  })
}

describe.skipIf(!hasOpenssl)('with a certificate', () => {
  test('common clients connect with the password', async () => {
    const authority = new Authority()
    authority.sign('server')
    const tls = identityOf(authority, 'server')
    const { server, lines } = await startServer({ tls, passwords: new Passwords(['secret']) })
    const { host, port } = server
    const ca = authority.pem('ca.pem').text

    const io = new Redis({ host, port, password: 'secret', tls: { ca }, lazyConnect: true })
    onTestFinished(() => io.disconnect())
    await io.connect()
    const large = 'x'.repeat(300_000)
    expect(await io.set('k', large)).toBe('OK')

    const node = createClient({ url: `rediss://:secret@${host}:${port}`, socket: { tls: true, ca } })
    onTestFinished(() => node.destroy())
    await node.connect()
    expect(await node.get('k')).toBe(large)

    if (cliKnowsTls) {
      const args = ['-p', String(port), '--tls', '--cacert', authority.path('ca.pem')]
      const env = { ...process.env, REDISCLI_AUTH: 'secret' }
      expect((await run('redis-cli', [...args, 'STRLEN', 'k'], { env })).stdout).toBe('300000\n')
    }
    const plain = connectPlain({ host, port })
    plain.on('error', () => {}).write(request('PING'))
    await once(plain, 'close')
    expect(lines.join('\n')).toMatch(/no TLS connection with .*: it does not speak TLS/)
  })

  test('and a CA, clients need a certificate signed by that CA', async () => {
    const authority = new Authority()
    const stranger = new Authority()
    for (const each of [authority, stranger]) each.sign('client', 'DNS:client')
    authority.sign('server')
    const { server } = await startServer({ tls: identityOf(authority, 'server', 'ca.pem') })
    const ca = authority.pem('ca.pem').text
    const client = (of: Authority) => ({ cert: of.pem('client.pem').text, key: of.pem('client.key').text })
    const common = { port: server.port, ca }
    expect(await ping({ ...common, ...client(authority) })).toBe('+PONG\r\n')
    expect(await ping({ ...common, ...client(stranger) })).not.toContain('PONG')
    expect(await ping(common)).not.toContain('PONG')
  })

  test('a renewal applies to new connections, and a mismatched key changes nothing', async () => {
    const authority = new Authority()
    authority.sign('old')
    authority.sign('new', 'DNS:renewed.test')
    const tls = identityOf(authority, 'old')
    const { server } = await startServer({ tls })
    const common = { port: server.port, ca: authority.pem('ca.pem').text }
    const before = connect({ host: '127.0.0.1', ...common })
    onTestFinished(() => void before.destroy())
    await once(before, 'secureConnect')
    const wrong = { cert: authority.pem('new.pem'), key: authority.pem('old.key') }
    expect(() => tls.renew(wrong)).toThrow(/old\.key does not belong to the certificate in new\.pem/)
    expect(await ping(common)).toBe('+PONG\r\n')
    tls.renew({ cert: authority.pem('new.pem'), key: authority.pem('new.key') })
    expect(await ping(common)).toBe('ERR_TLS_CERT_ALTNAME_INVALID')
    expect(await ping({ ...common, servername: 'renewed.test' })).toBe('+PONG\r\n')
    expect([tls.covers('renewed.test'), tls.covers('ringspun.test'), tls.covers('127.0.0.1')]).toEqual([
      true,
      false,
      false,
    ])
    before.write(request('PING'))
    expect(String((await once(before, 'data'))[0])).toBe('+PONG\r\n')
  })

  test('invalid files are refused by name, and an expired certificate is detected', () => {
    const authority = new Authority()
    authority.sign('server')
    const [cert, key] = [authority.pem('server.pem'), authority.pem('server.key')]
    const text = 'no PEM'
    const refused = (files: ConstructorParameters<typeof TlsIdentity>[0]) => () => new TlsIdentity(files)
    expect(refused({ cert: { name: 'a', text }, key })).toThrow('a holds no certificate in PEM form')
    expect(refused({ cert, key: { name: 'b', text } })).toThrow('b holds no private key in PEM form')
    expect(refused({ cert, key, ca: { name: 'c', text } })).toThrow('c holds no certificate in PEM form')
    expect(refused({ cert, key: authority.pem('ca.key') })).toThrow(
      'ca.key does not belong to the certificate',
    )
    const identity = new TlsIdentity({ cert, key })
    const day = 86_400_000
    expect(identity.problem(Date.now() + day)).toBeUndefined()
    expect(identity.problem(Date.now() + 3 * day)).toMatch(/^the certificate in server\.pem has expired: /)
    expect(identity.problem(Date.now() - day)).toMatch(/is not valid before/)
  })
})
