// Tests `ringspun serve` as a process: its ready line, the Redis protocol, shutdown by signal without data
// loss, and its exit codes.

import { once } from 'node:events'
import { existsSync, renameSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { join } from 'node:path'
import { describe, expect, test } from 'vitest'
import { some } from '../support/runs.js'
import { withoutSlowWarnings } from '../support/slow-warnings.js'
import { Connection, expectRefused, ringspun, serve, temporary } from './helpers.js'

const few = ['--nodes', '3', '--partitions', '16', '--memory', '32'] as const

/** Returns the numbers whose values are missing from the server. */
async function missing(numbers: readonly number[], door: number | string): Promise<number[]> {
  const connection = await Connection.open(door)
  const values = await Promise.all(numbers.map((number) => connection.say('GET', `k${number}`)))
  return numbers.filter((number, i) => values[i] !== `v${number}`)
}

describe('ringspun serve', () => {
  test('prints one ready line, responds on that port, and locks its directory', async () => {
    const dir = temporary()
    const serving = await serve('--dir', dir, ...few)
    expect(serving.stdout()).toBe(
      `ringspun ready resp=127.0.0.1:${serving.port} nodes=3 pid=${serving.child.pid}\n`,
    )
    expect(serving.port).toBeGreaterThan(0)
    const connection = await Connection.open(serving.port)
    expect(await connection.say('PING')).toBe('PONG')
    for (const words of [['KILL', '1'], ['HEAL'], ['NONSENSE']]) {
      await expect(connection.say('RS.FAULT', ...words)).rejects.toThrow('start the server with --faults')
    }
    expectRefused(ringspun('serve', '--dir', dir, '--port', '0'), 75, 'is open in another process')
    expect(await connection.say('SET', 'k', 'v')).toBe('OK')
    expect(await connection.say('GET', 'k')).toBe('v')
    const ended = await serving.end('SIGTERM')
    expect(ended.status).toBe(0)
    expect(ended.stdout.split('\n')).toHaveLength(2)
    expect(ended.stderr).toContain('node 1 is up')
    expect(ended.stderr).toContain('the cluster is closed')
    expectRefused(
      ringspun('serve', '--dir', dir, '--nodes', '5', '--port', '0'),
      78,
      `${dir} was created with 3 nodes; it cannot be opened with 5`,
    )
  })

  test('exits if its home refuses it after the nodes have started', () => {
    const dir = temporary()
    const file = join(dir, 'home.mjs')
    const methods = ['put', 'get', 'watch', 'forget', 'beat', 'close'].map((name) => `async ${name}() {}`)
    const refuses = `join: () => Promise.reject(Object.assign(new Error('it forgets'), { code: 'home-invalid' }))`
    writeFileSync(file, `export const home = { host: 'a', home: { ${[refuses, ...methods].join(', ')} } }`)
    const ended = ringspun(
      'serve',
      '--port',
      '0',
      '--dir',
      join(dir, 'data'),
      '--home',
      file,
      '--quiet',
      ...few,
    )
    expectRefused(ended, 70, 'it forgets')
  })

  test.each(some(['SIGINT', 'SIGTERM'] as const, 1))(
    'shuts down gracefully on %s, exits with 0, and keeps every acknowledged write',
    async (signal) => {
      const dir = temporary()
      const first = await serve('--dir', dir, '--quiet', ...few)
      const acknowledged: number[] = []
      let next = 0
      let stopped = false
      const writers = Array.from({ length: 4 }, async () => {
        const connection = await Connection.open(first.port)
        while (!stopped) {
          const batch = Array.from({ length: 20 }, () => next++)
          const told = batch.map(async (number) => {
            if ((await connection.say('SET', `k${number}`, `v${number}`)) === 'OK') acknowledged.push(number)
          })
          for (const { status } of await Promise.allSettled(told)) if (status === 'rejected') stopped = true
        }
      })
      await expect.poll(() => acknowledged.length).toBeGreaterThan(1_000)
      const ended = await first.end(signal)
      expect(ended.status).toBe(0)
      // A busy machine slows the nodes down, and the server logs that.
      expect(withoutSlowWarnings(ended.stderr)).toBe('')
      await Promise.all(writers)

      const second = await serve('--dir', dir)
      expect(second.nodes).toBe(3)
      await expect.poll(() => second.stderr().match(/: was shut down gracefully/g)).toHaveLength(3)
      expect(await missing(acknowledged, second.port)).toEqual([])
      expect((await second.end(signal)).status).toBe(0)
    },
  )

  test('keeps every acknowledged write after SIGKILL under load, and serves a Unix socket', async () => {
    const dir = temporary()
    const socket = `${temporary()}/door`
    const door = process.platform === 'win32' ? [] : ['--socket', socket]
    const first = await serve('--dir', dir, ...door, ...few)
    const connection = await Connection.open(door.length > 0 ? socket : first.port)
    const acknowledged: number[] = []
    const told = Promise.allSettled(
      Array.from({ length: 5_000 }, async (_, number) => {
        await connection.say('SET', `k${number}`, `v${number}`)
        acknowledged.push(number)
      }),
    )
    await expect.poll(() => acknowledged.length, { interval: 2 }).toBeGreaterThan(500)
    if (door.length > 0) expect(first.stdout()).toContain(` pid=${first.pid} socket=${socket}\n`)
    await first.end('SIGKILL')
    await told

    const second = await serve('--dir', dir, ...door)
    expect(await missing(acknowledged, second.port)).toEqual([])
    if (door.length > 0) {
      expect(await missing(acknowledged, socket)).toEqual([])
      expectRefused(ringspun('serve', '--dir', temporary(), '--port', '0', ...door), 69, socket)
    }
    await second.end('SIGTERM')
  })

  test('works with memory durability', async () => {
    const dir = temporary()
    const serving = await serve(
      '--dir',
      dir,
      '--conflicts',
      'last-write-wins',
      '--durability',
      'memory',
      '--dw',
      '0',
      ...few,
    )
    const connection = await Connection.open(serving.port)
    expect(await connection.say('SET', 'k', 'v')).toBe('OK')
    expect(await connection.say('GET', 'k')).toBe('v')
    expect((await serving.end('SIGTERM')).status).toBe(0)
  })
})

describe('ringspun serve exits with', () => {
  test('78 if the directory is a file', () => {
    expectRefused(ringspun('serve', '--dir', import.meta.filename, '--port', '0'), 78, 'is not a directory')
  })

  test('74 if the directory is renamed while it is in use', async () => {
    const dir = join(temporary(), 'data')
    const server = await serve('--dir', dir, ...few)
    const connection = await Connection.open(server.port)
    expect(await connection.say('SET', 'k', 'v')).toBe('OK')
    const exit = once(server.child, 'close')
    renameSync(dir, `${dir}-moved`)
    await expect.poll(() => connection.say('SET', 'k', 'w').catch(String)).toContain('storage-unavailable')
    expect((await exit)[0]).toBe(74)
    expect(server.stderr()).toContain(`${dir} was deleted, renamed or replaced while it was in use`)
    expect(existsSync(dir)).toBe(false)
  })

  test('69 if the port is in use, before creating a directory', async () => {
    const dir = join(temporary(), 'data')
    const holder = createServer()
    await new Promise<void>((resolve) => holder.listen(0, '127.0.0.1', resolve))
    const { port } = holder.address() as { port: number }
    const ended = ringspun('serve', '--dir', dir, '--port', String(port), '--quiet', ...few)
    expectRefused(ended, 69, String(port))
    expect(existsSync(dir)).toBe(false)
    holder.close()
    const serving = await serve('--dir', dir)
    expect((await serving.end('SIGTERM')).status).toBe(0)
  })
})

test("ringspun serve exits with 64 if the socket's folder is missing, before creating a directory", () => {
  const [dir, socket] = [join(temporary(), 'data'), join(temporary(), 'missing', 'door')]
  expectRefused(ringspun('serve', '--dir', dir, '--port', '0', '--socket', socket, ...few), 64, socket)
  expect(existsSync(dir)).toBe(false)
})

describe('RS.FAULT', () => {
  test('injects faults into a server that was started with --faults, and no write is lost', async () => {
    const serving = await serve('--dir', temporary(), '--faults', ...few)
    const connection = await Connection.open(serving.port)
    for (let i = 0; i < 100; i++) expect(await connection.say('SET', `k${i}`, `v${i}`)).toBe('OK')
    expect(await connection.say('RS.FAULT', 'KILL', '1')).toBe('OK')
    expect(await connection.say('RS.FAULT', 'STALL', '2', '500')).toBe('OK')
    expect(await connection.say('RS.FAULT', 'ISOLATE', '1', '3')).toBe('OK')
    expect(await connection.say('RS.FAULT', 'HEAL')).toBe('OK')
    expect(await connection.say('RS.FAULT', 'WIPE', '3')).toBe('OK')
    for (const words of [['KILL'], ['KILL', 'x'], ['STALL', '1'], ['HEAL', '1'], ['NONSENSE', '1']]) {
      await expect(connection.say('RS.FAULT', ...words)).rejects.toThrow('ERR')
    }
    await expect(connection.say('RS.FAULT', 'KILL', '9')).rejects.toThrow('option-invalid')
    const until = performance.now() + 30_000
    for (let i = 0; i < 100;) {
      const value = await connection.say('GET', `k${i}`).catch(() => undefined)
      if (value === `v${i}`) i++
      expect(performance.now()).toBeLessThan(until)
    }
    expect((await serving.end('SIGTERM')).status).toBe(0)
  })
})
