// `ringspun serve` waits for an address only while the closing server of its directory holds it.

import { once } from 'node:events'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, expect, onTestFinished, test } from 'vitest'
import { awaitAddresses } from '../../dist/cli/serve/addresses.js'
import { lineOf } from '../../dist/processes/greeting.js'
import { isWindows } from '../support/platform.js'

const never = new Promise(() => {})

/** Takes a port, and listens in a directory as a process that reports these addresses. */
async function start(releasing: (port: number) => number[] | 'silent') {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-'))
  const folder = join(dir, 'processes')
  mkdirSync(folder)
  const taken = createServer().listen(0, '127.0.0.1')
  await once(taken, 'listening')
  const { port } = taken.address() as AddressInfo
  const holder = createServer((socket) => {
    socket.on('error', () => {}).resume()
    const answer = releasing(port)
    if (answer !== 'silent') socket.end(lineOf({ state: 'open', releasing: answer }))
  })
  await once(holder.listen(join(folder, 'socket')), 'listening')
  onTestFinished(() => {
    for (const server of [taken, holder]) server.close()
    rmSync(dir, { recursive: true })
  })
  const lines: string[] = []
  /** Releases the port as soon as the wait has begun. */
  const wait = (signal = never) =>
    awaitAddresses(dir, [{ host: '127.0.0.1', port }], signal, (_, text) => {
      lines.push(text)
      taken.close()
    })
  return { dir, port, taken, lines, wait }
}

describe.skipIf(isWindows)('an address that is in use', () => {
  test('is awaited if the server of the directory is releasing it', async () => {
    const { wait, lines } = await start((port) => [port])
    expect(await wait()).toBe(true)
    expect(lines).toEqual([expect.stringContaining('waiting for the previous server')])
  })

  test('is no longer awaited after a signal', async () => {
    const { wait } = await start((port) => [port])
    expect(await wait(Promise.resolve('SIGTERM'))).toBe(false)
  })

  test.each([
    ['is not closing', () => []],
    ['is releasing another address', (port: number) => [port + 1]],
  ])('is refused at once if the server of the directory %s', async (_, releasing) => {
    const { wait } = await start(releasing)
    await expect(wait()).rejects.toMatchObject({ code: 'address-in-use' })
  })

  test('is refused promptly if the server of the directory is suspended', async () => {
    const { wait } = await start(() => 'silent')
    const startedAt = performance.now()
    await expect(wait()).rejects.toMatchObject({ code: 'address-in-use' })
    expect(performance.now() - startedAt).toBeLessThan(5_000)
  })

  test('is still awaited if its closing server falls silent', async () => {
    let questions = 0
    const { dir, port, taken } = await start((own) => {
      if (++questions === 3) taken.close()
      return questions === 2 ? 'silent' : [own]
    })
    expect(await awaitAddresses(dir, [{ host: '127.0.0.1', port }], never, () => {})).toBe(true)
    expect(questions).toBe(3)
  })
})
