// Tests the monitor's HTTP server: what it serves, which host names it accepts, and its limits.

import { once } from 'node:events'
import { request } from 'node:http'
import { request as requestByTls } from 'node:https'
import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { type Monitor, type MonitorOptions, startMonitor } from '../../dist/monitor/http-server.js'
import { Passwords } from '../../dist/server/passwords.js'
import { TlsIdentity } from '../../dist/server/tls-identity.js'
import { Authority, hasOpenssl } from '../support/certificates.js'
import { hostileSource } from './source.js'

async function start(names: readonly string[] = [], options: Partial<MonitorOptions> = {}): Promise<Monitor> {
  const common = { source: hostileSource(), host: '127.0.0.1', port: 0, log: () => {} }
  const monitor = await startMonitor({ ...common, names, ...options })
  onTestFinished(() => monitor.close())
  return monitor
}

interface Answer {
  readonly status: number | undefined
  readonly headers: Readonly<Record<string, unknown>>
  readonly body: string
}

async function ask(
  { port }: Monitor,
  path: string,
  { method = 'GET', host = `127.0.0.1:${port}`, headers = {}, ca = '' } = {},
): Promise<Answer> {
  const to = { host: '127.0.0.1', port, path, method, headers: { host, ...headers }, agent: false }
  const sent = ca === '' ? request(to) : requestByTls({ ...to, ca, servername: '' })
  sent.end()
  const [response] = await once(sent, 'response')
  let body = ''
  for await (const chunk of response) body += chunk
  return { status: response.statusCode, headers: response.headers, body }
}

test('serves the page, its files and the metrics', async () => {
  const monitor = await start()
  const page = await ask(monitor, '/')
  expect(page).toMatchObject({ status: 200, headers: { 'content-type': 'text/html; charset=utf-8' } })
  const files = [...page.body.matchAll(/(?:src|href)="(\/[^"]+)"/g)].map(([, path]) => path as string)
  expect(files).toHaveLength(2)
  for (const path of [...files, '/monitor/charts/charts.js'])
    expect((await ask(monitor, path)).status).toBe(200)
  const metrics = await ask(monitor, '/metrics')
  expect(metrics.headers['content-type']).toBe('text/plain; version=0.0.4; charset=utf-8')
  expect(metrics.body).toContain('# TYPE x_total counter')
  expect((await ask(monitor, '/other')).status).toBe(404)
  expect((await ask(monitor, '/monitor/page/../http-server.js')).status).toBe(404)
})

test('keys and values require the password', async () => {
  const keys = {
    buckets: () => ['carts'],
    keys: async (bucket: string, prefix: string, cursor = 'none') => ({
      keys: [{ id: 'id', text: `${bucket} ${prefix} ${cursor}` }],
      cursor: undefined,
    }),
    value: () => Promise.reject(new Error('no such bucket')),
  }
  const source = { ...hostileSource(), keys }
  await expect(start([], { source })).rejects.toMatchObject({ code: 'option-invalid' })
  const monitor = await start([], { source, passwords: new Passwords(['secret']) })
  expect((await ask(monitor, '/keys?bucket=carts')).status).toBe(401)
  const headers = { authorization: `Basic ${Buffer.from('any:secret').toString('base64')}` }
  const page = await ask(monitor, '/keys?bucket=carts&prefix=a%26b', { headers })
  expect(JSON.parse(page.body)).toEqual({ keys: [{ id: 'id', text: 'carts a&b none' }] })
  expect(await ask(monitor, '/value', { headers })).toMatchObject({ status: 400, body: 'no such bucket\n' })
  const closed = await start([], { passwords: new Passwords(['secret']) })
  expect((await ask(closed, '/buckets', { headers })).status).toBe(404)
})

test('every response has a restrictive content security policy', async () => {
  const monitor = await start()
  for (const path of ['/', '/metrics', '/other']) {
    const policy = (await ask(monitor, path)).headers['content-security-policy']
    expect(policy).toContain("default-src 'none'")
    expect(policy).not.toContain('unsafe')
  }
})

test('accepts only its own host names', async () => {
  const monitor = await start(['metrics.example'])
  const { port } = monitor
  for (const host of [`127.0.0.1:${port}`, '127.0.0.1', `localhost:${port}`, 'Metrics.example:80'])
    expect((await ask(monitor, '/metrics', { host })).status).toBe(200)
  for (const host of [
    'elsewhere.example',
    `elsewhere.example:${port}`,
    '127.0.0.2',
    '127.0.0.1.elsewhere.example',
  ])
    for (const path of ['/', '/metrics', '/events'])
      expect(await ask(monitor, path, { host })).toMatchObject({
        status: 421,
        body: expect.not.stringContaining('x_total'),
      })
})

test('a configured password is required on every path, with any user name', async () => {
  const monitor = await start([], { passwords: new Passwords(['a:b ü']) })
  const as = (pair: string) => ({
    headers: { authorization: `Basic ${Buffer.from(pair).toString('base64')}` },
  })
  for (const path of ['/', '/metrics', '/events', '/monitor/page/page.js', '/other'])
    expect(await ask(monitor, path)).toMatchObject({
      status: 401,
      headers: { 'www-authenticate': 'Basic realm="ringspun", charset="UTF-8"' },
    })
  expect(await ask(monitor, '/metrics', as('me:a:b ü'))).toMatchObject({ status: 200 })
  expect(await ask(monitor, '/metrics', as(':a:b ü'))).toMatchObject({ status: 200 })
  expect(await ask(monitor, '/metrics', { headers: { authorization: 'Bearer x' } })).toMatchObject({
    status: 401,
  })
  expect(await ask(monitor, '/metrics', as('me:wrong'))).toMatchObject({ status: 401 })
  const host = 'elsewhere.example'
  expect(await ask(monitor, '/metrics', { ...as('me:a:b ü'), host })).toMatchObject({ status: 421 })
})

test('other sites may link to the page, but may not fetch from it', async () => {
  const monitor = await start()
  const from = (site: string, mode: string) =>
    ask(monitor, '/metrics', { headers: { 'sec-fetch-site': site, 'sec-fetch-mode': mode } })
  expect(await from('cross-site', 'navigate')).toMatchObject({ status: 200 })
  expect(await from('same-origin', 'cors')).toMatchObject({ status: 200 })
  expect(await from('cross-site', 'no-cors')).toMatchObject({ status: 403 })
  expect(await from('same-site', 'cors')).toMatchObject({ status: 403 })
})

test.skipIf(!hasOpenssl)('over TLS, the names in the certificate are also accepted', async () => {
  const authority = new Authority()
  authority.sign('server')
  const tls = new TlsIdentity({ cert: authority.pem('server.pem'), key: authority.pem('server.key') })
  const monitor = await start([], { tls })
  const ca = authority.pem('ca.pem').text
  expect(await ask(monitor, '/metrics', { ca })).toMatchObject({ status: 200 })
  expect(await ask(monitor, '/metrics', { ca, host: 'ringspun.test' })).toMatchObject({ status: 200 })
  expect(await ask(monitor, '/metrics', { ca, host: 'other.test' })).toMatchObject({ status: 421 })
})

test('accepts only GET and HEAD', async () => {
  const monitor = await start()
  expect(await ask(monitor, '/metrics', { method: 'HEAD' })).toMatchObject({ status: 200, body: '' })
  for (const method of ['POST', 'PUT', 'DELETE', 'OPTIONS'])
    expect(await ask(monitor, '/metrics', { method })).toMatchObject({
      status: 405,
      headers: { allow: 'GET, HEAD' },
    })
})

test('closes connections that send too much, or nothing', async () => {
  const { port } = await start()
  const end = async (text: string) => {
    const socket = connect({ host: '127.0.0.1', port })
    socket.on('error', () => {})
    socket.write(text)
    let answer = ''
    socket.setEncoding('utf8').on('data', (chunk) => {
      answer += chunk
    })
    await once(socket, 'close')
    return answer.split('\r\n')[0]
  }
  const long = `GET / HTTP/1.1\r\nHost: 127.0.0.1\r\nX-Long: ${'x'.repeat(20_000)}\r\n\r\n`
  const ends = await Promise.all([end(long), end(''), end('GET / HTTP/1.1\r\nHost: 127.0')])
  expect(ends).toEqual([
    'HTTP/1.1 431 Request Header Fields Too Large',
    expect.any(String),
    expect.any(String),
  ])
})

test('a dashboard beyond the limit receives a "full" event', async () => {
  const monitor = await start()
  const open = async () => {
    const sent = request({ host: '127.0.0.1', port: monitor.port, path: '/events', agent: false })
    sent.end()
    const [response] = await once(sent, 'response')
    const [first] = await once(response.setEncoding('utf8'), 'data')
    return first as string
  }
  for (let pages = 0; pages < limits.livePagesMax; pages++) expect(await open()).toContain('retry: 1000')
  expect(await open()).toBe(`event: full\ndata: ${limits.livePagesMax}\n\n`)
})

test('the event stream starts with the history, continues with samples, and ends when the server closes', async () => {
  const monitor = await start()
  const sent = request({ host: '127.0.0.1', port: monitor.port, path: '/events' })
  sent.end()
  const [response] = await once(sent, 'response')
  expect(response.headers['content-type']).toBe('text/event-stream')
  const events: string[] = []
  for await (const chunk of response.setEncoding('utf8')) {
    events.push(...[...chunk.matchAll(/^event: (\w+)$/gm)].map(([, name]) => name as string))
    if (events.includes('sample')) void monitor.close()
  }
  expect(events[0]).toBe('start')
  expect(events.at(-1)).toBe('end')
})
