// Tests a Unix socket alongside the TCP port, with the same server and commands. Skipped on systems without
// Unix sockets.

import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Redis } from 'ioredis'
import { describe, expect, onTestFinished, test } from 'vitest'
import { freeSocket } from '../../dist/cli/serve/stale-socket.js'
import { startRedisServer } from '../../dist/server/redis-server.js'
import { fakeCluster } from './fake-cluster.js'
import { startServer } from './harness.js'

function temporary(): string {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-'))
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }))
  return dir
}

function client(options: { readonly path?: string; readonly port?: number }): Redis {
  const redis = new Redis({ ...options, host: '127.0.0.1', enableAutoPipelining: true } as never)
  onTestFinished(() => redis.disconnect())
  return redis
}

describe.skipIf(process.platform === 'win32')('a Unix socket', () => {
  test('serves ioredis with the same data as the TCP port', async () => {
    const path = join(temporary(), 'door')
    const { server } = await startServer({ socket: path })
    expect(server.socket).toBe(path)
    const near = client({ path })
    const far = client({ port: server.port })
    expect(await near.set('key', 'value')).toBe('OK')
    expect(await far.get('key')).toBe('value')
    const names = Array.from({ length: 500 }, (_, at) => `k${at}`)
    await Promise.all(names.map((name) => near.set(name, name)))
    expect(await Promise.all(names.map((name) => near.get(name)))).toEqual(names)
    expect(await near.call('CLIENT', 'INFO')).toContain(`addr=${path}:0`)
    expect(await far.call('CLIENT', 'INFO')).toContain('addr=127.0.0.1:')
  })

  test('is removed when the server closes', async () => {
    const path = join(temporary(), 'door')
    const { server } = await startServer({ socket: path })
    const redis = client({ path })
    await redis.set('key', 'value')
    expect(existsSync(path)).toBe(true)
    await server.close()
    expect(existsSync(path)).toBe(false)
  })

  test('that is in use or has an invalid path gives a typed error, and the port is released', async () => {
    const path = join(temporary(), 'door')
    const { server } = await startServer({ socket: path })
    const second = startRedisServer({ cluster: fakeCluster(), port: 0, socket: path })
    await expect(second).rejects.toMatchObject({ code: 'address-in-use' })
    const probe = createServer()
    await new Promise<void>((resolve) => probe.listen(0, '127.0.0.1', resolve))
    const { port } = probe.address() as { port: number }
    await new Promise((resolve) => probe.close(resolve))
    for (const wrong of ['', 'x'.repeat(104), `${temporary()}/none/door`]) {
      const refused = startRedisServer({ cluster: fakeCluster(), host: '127.0.0.1', port, socket: wrong })
      await expect(refused).rejects.toMatchObject({ code: 'option-invalid' })
    }
    const redis = client({ path })
    expect(await redis.ping()).toBe('PONG')
    expect(server.port).toBeGreaterThan(0)
  })

  test('is not removed by freeSocket while its server runs, and neither is a regular file', async () => {
    const dir = temporary()
    const path = join(dir, 'door')
    await freeSocket(path)
    const { server } = await startServer({ socket: path })
    await expect(freeSocket(path)).rejects.toMatchObject({ code: 'address-in-use' })
    await server.close()
    const file = join(dir, 'file')
    writeFileSync(file, 'a file of the user')
    await expect(freeSocket(file)).rejects.toMatchObject({ code: 'option-invalid' })
    expect(existsSync(file)).toBe(true)
  })
})
