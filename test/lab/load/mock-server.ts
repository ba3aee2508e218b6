// A small server with the Redis protocol, whose commands a test can replace in order to plant a fault.

import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { onTestFinished } from 'vitest'
import { ReplyReader } from '../../../dist/redis-client/reply-reader.js'

interface Request {
  readonly data: Map<string, string>
  readonly key: string
  readonly value: string
  /** The number of requests with this command so far. */
  readonly count: number
}

/** A GET returns its value. The other commands reply with OK, unless they return an error or an array. */
export type Behavior = Readonly<Record<string, (request: Request) => unknown>>

const correct: Behavior = {
  GET: ({ data, key }) => data.get(key),
  SET: ({ data, key, value }) => data.set(key, value),
  DEL: ({ data, key }) => data.delete(key),
}

const bulk = (text: unknown) => (typeof text === 'string' ? `$${text.length}\r\n${text}\r\n` : '$-1\r\n')

/** Before every `evictEvery`th GET, the server evicts the requested key and counts that in INFO. */
export async function startMock(behavior: Behavior = {}, evictEvery = Number.POSITIVE_INFINITY) {
  const data = new Map<string, string>()
  const counts: Record<string, number> = {}
  const requests: string[][] = []
  let evictions = 0
  const respond = (words: string[]) => {
    const [name = '', key = '', value = ''] = words
    const count = (counts[name] ?? 0) + 1
    counts[name] = count
    requests.push(words)
    if (name === 'INFO') return bulk(`evicted_keys:${evictions}\r\n`)
    if (name === 'SCAN') return `*2\r\n${bulk('0')}*${data.size}\r\n${[...data.keys()].map(bulk).join('')}`
    if (name === 'GET' && count % evictEvery === 0 && data.delete(key)) evictions++
    const result = (behavior[name] ?? correct[name])?.({ data, key, value, count })
    if (result instanceof Error) return `-${result.message}\r\n`
    if (Array.isArray(result)) return `*${result.length}\r\n${result.map(bulk).join('')}`
    return name === 'GET' ? bulk(result) : '+OK\r\n'
  }
  const sockets = new Set<Socket>()
  const server = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket)
    const replies: string[] = []
    const reader = new ReplyReader((words) =>
      replies.push(respond((words as Buffer[]).map((word) => word.toString('latin1')))),
    )
    socket.on('error', () => {})
    socket.on('data', (chunk) => {
      reader.push(chunk)
      socket.write(replies.splice(0).join(''), 'latin1')
    })
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const end = () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
  onTestFinished(end)
  return { target: `redis://127.0.0.1:${(server.address() as AddressInfo).port}`, data, requests, end }
}
