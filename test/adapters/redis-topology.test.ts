// Tests how the Redis tier compares a client's primaries with those that the servers name.

import { expect, test } from 'vitest'
import type { RedisCommands } from '../../dist/adapters/redis-tier/client.js'
import { confirmPrimaries } from '../../dist/adapters/redis-tier/topology.js'

/** `views` has the primaries that each of the client's primaries names. A server's ID is its host. */
function survey(views: Record<string, readonly string[]>, nodes: string | Error = '') {
  const asked: (string | undefined)[] = []
  const redis = {
    servers: () => Object.keys(views).map((host) => ({ address: `${host}:1` })),
    cluster: {
      async sendTo(address: string, [, name]: readonly string[]) {
        if (name === 'SLOTS') return views[address.slice(0, -2)]?.map((host) => [0, 0, [host, 1, host]])
        if (nodes instanceof Error) throw nodes
        return nodes
      },
      addressOf: (announced: string) => announced,
      rediscover: (informed: string | undefined) => asked.push(informed),
    },
  }
  return { asked, confirmed: confirmPrimaries(redis as unknown as RedisCommands, 60_000) }
}

const agreed = { a: ['a', 'b', 'a'], b: ['a', 'b', 'a'] }

test.each([
  ['no slot is moving', ''],
  ['a slot is moving between them', 'a myself,master 0-9 [7->-b]'],
  ['the user may not list the nodes', new Error('NOPERM')],
])('primaries that agree with the client are confirmed if %s', async (_, nodes) => {
  const { asked, confirmed } = survey(agreed, nodes)
  await confirmed
  expect(asked).toEqual([])
})

test.each([
  ['has replaced a primary that does not know it', ['c', 'b']],
  ['has been added', ['a', 'b', 'c']],
])('the client reloads its slots from the server that knows that a primary %s', async (_, view) => {
  const { asked, confirmed } = survey({ a: ['a', 'b'], b: view })
  await expect(confirmed).rejects.toMatchObject({ code: 'tier-failed' })
  expect(asked[0]).toBe('b:1')
})

test('the primaries are not confirmed while keys move to a server that owns no slot yet', async () => {
  await expect(survey(agreed, 'a myself,master 0-9 [7->-c]').confirmed).rejects.toThrow('new primary')
})
