// Tests message framing between the two ends of a socket, however the bytes are split into chunks.

import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { lineOf, readLine } from '../../dist/processes/greeting.js'
import { newPipe } from '../../dist/processes/holder-folder.js'
import { SocketPort } from '../../dist/processes/socket-port.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { isWindows } from '../support/platform.js'

const memories = {
  nameOf: (memory: SharedArrayBuffer) => memory.byteLength,
  memoryOf: (name: unknown) => new SharedArrayBuffer(Number(name)),
}

async function pair(): Promise<[Socket, Socket]> {
  const path = isWindows ? newPipe() : join(temporary(), 'socket')
  const server = createServer()
  onTestFinished(() => void server.close())
  server.listen(path)
  const near = connect(path)
  const [far] = (await once(server, 'connection')) as [Socket]
  return [near, far]
}

test('messages arrive in order, with shared memory passed by name, and then the port closes', async () => {
  const [near, far] = await pair()
  near.write(lineOf({ wants: 'attach', lingerMs: 5 }))
  const port = new SocketPort(near, memories)
  const large = 'x'.repeat(300_000)
  const sent = [
    { a: [1, undefined, { b: new SharedArrayBuffer(16) }] },
    { large },
    { bytes: new Uint8Array([1, 2]) },
  ]
  for (const message of sent) port.postMessage(message)
  port.close()
  port.postMessage({ after: 'the end' })
  // The messages follow the first line, possibly in the same chunk.
  expect(await readLine(far)).toMatchObject({ wants: 'attach', lingerMs: 5 })
  const other = new SocketPort(far, memories)
  const received: unknown[] = []
  other.on('message', (message) => received.push(message))
  await once(other, 'close')
  expect(received).toEqual(sent)
})

test('a port that the other side has closed does not keep the process alive', async () => {
  const [near, far] = await pair()
  const port = new SocketPort(near, memories)
  port.on('message', () => {})
  far.destroy()
  await once(port, 'close')
  const timers = () => process.getActiveResourcesInfo().filter((type) => type === 'Timeout').length
  const before = timers()
  port.close()
  expect(timers()).toBe(before)
})

test('a message that refers to released memory closes the port', async () => {
  const [near, far] = await pair()
  const memoryOf = () => {
    throw new Error('the process that made it has ended')
  }
  const port = new SocketPort(near, { ...memories, memoryOf })
  const received: unknown[] = []
  port.on('message', (message) => received.push(message))
  const other = new SocketPort(far, memories)
  for (const message of [{ a: 1 }, { b: new SharedArrayBuffer(8) }, { c: 1 }]) other.postMessage(message)
  await once(port, 'close')
  expect(received).toEqual([{ a: 1 }])
  expect(port.failure?.message).toBe('the process that made it has ended')
})

test('readLine returns undefined for an invalid greeting or an early end of stream', async () => {
  for (const bytes of ['hello\n', '{"no":"version"}\n', 'null\n', '']) {
    const [near, far] = await pair()
    near.end(bytes)
    expect(await readLine(far)).toBeUndefined()
  }
})
