// Pipelines that outrun the nodes wait in their own sockets, so a quiet client has no long queue ahead of it.

import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { startRedisServer } from '../../dist/server/redis-server.js'
import { openSmall } from '../client/helpers.js'

const [connections, commands] = [20, 1_000]
const reply = '+OK\r\n'

test('the server stops reading pipelines while requests wait for the nodes, and refuses none', async () => {
  const cluster = await openSmall({ conflicts: 'last-write-wins', timeout: 120_000 })
  const server = await startRedisServer({ cluster, port: 0 })
  onTestFinished(() => server.close())
  let waitingMax = 0
  const flood = async (_, client: number) => {
    const socket = connect(server.port, server.host).setEncoding('latin1')
    socket.write(Array.from({ length: commands }, (_, at) => `SET key-${client}-${at} value\r\n`).join(''))
    let replies = ''
    for await (const chunk of socket) {
      replies += chunk
      waitingMax = Math.max(waitingMax, cluster.status().requestsWaiting)
      if (replies.length >= commands * reply.length) break
    }
    return replies
  }
  for (const replies of await Promise.all(Array.from({ length: connections }, flood)))
    expect(replies).toBe(reply.repeat(commands))
  expect(waitingMax).toBeLessThan(10 * connections)
  expect(cluster.status().requestsShed).toBe(0)
})
