// A listing returns each key that exists for its whole duration exactly once, while other keys come and go
// and a node dies.

import { expect, test } from 'vitest'
import { all, openCluster, temporary, textOf } from '../../runtime/threads/cluster-helpers.js'

const keys = (name: string, count: number) => Array.from({ length: count }, (_, i) => `${name}:${i}`)

test.each([
  ['in a directory', () => ({ dir: temporary() })],
  ['in memory only', () => ({})],
] as const)(
  'a listing returns each stable key once, despite writes and the death of a node, %s',
  async (_, options) => {
    const cluster = await openCluster({ nodes: 4, ...options() })
    const bucket = cluster.bucket<string>('carts')
    const lasting = keys('lasting', 3000).sort()
    await bucket.putMany(
      lasting.map((key) => [key, 'v'] as const),
      { w: 3, timeout: 30_000 },
    )
    let isOver = false
    const write = async () => {
      for (let i = 0; !isOver; i++) {
        const key = `passing:${i % 50}`
        await (i % 100 < 50 ? bucket.put(key, 'v') : bucket.delete(key)).catch(() => {})
      }
    }
    const writers = [write(), write()]
    const listed = async () => (await all(bucket.keys({ timeout: 30_000 }))).map(textOf)
    const byPage = async () => {
      const found: string[] = []
      let cursor: string | undefined
      do {
        const page = await bucket.scan({
          cursor,
          limit: 200,
          values: false,
          keyType: 'text',
          timeout: 30_000,
        })
        for (const { key } of page.entries) found.push(key)
        cursor = page.cursor
      } while (cursor !== undefined)
      return found
    }
    const isLasting = (key: string) => key.startsWith('lasting')
    try {
      for (let round = 0; round < 4; round++) {
        if (round === 2) cluster.faults.kill(2)
        const found = await (round % 2 === 0 ? listed() : byPage())
        expect(new Set(found).size).toBe(found.length)
        expect(found.filter(isLasting).sort()).toEqual(lasting)
      }
    } finally {
      isOver = true
      await Promise.all(writers)
    }
    expect((await all(bucket.keys({ prefix: 'lasting:12', keyType: 'text' }))).sort()).toEqual(
      lasting.filter((key) => key.startsWith('lasting:12')),
    )
    expect(await bucket.count({ prefix: 'lasting:12' })).toBe(111)
  },
)

test('a listing does not block the event loop of its thread', async () => {
  const cluster = await openCluster({})
  const bucket = cluster.bucket<string>('carts')
  await bucket.putMany(
    keys('k', 20_000).map((key) => [key, 'v'] as const),
    { timeout: 60_000 },
  )
  let turns = 0
  let isOver = false
  const turn = (): void => {
    turns++
    if (!isOver) setImmediate(turn)
  }
  turn()
  expect((await all(bucket.keys())).length).toBe(20_000)
  isOver = true
  expect(turns).toBeGreaterThan(10)
})
