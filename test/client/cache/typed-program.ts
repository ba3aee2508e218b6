// Uses typed and untyped caches as a TypeScript application would. test/adapters/types.system.test.ts
// compiles this file.

import { type Cache, Cluster } from 'ringspun'

interface User {
  readonly id: string
  readonly born?: Date
}

export async function use(cluster: Cluster): Promise<unknown> {
  const any = cluster.cache('any', { ttl: 60_000 })
  const id: string = (await any.getOrSet('a', async ({ key }) => ({ id: key }))).id
  const many = await any.getOrSetMany(['a'], async (ids) => new Map(ids.map((each) => [each, each.length])))
  const rows = await any.getOrSetMany(['a'], (ids) => ids.map((each) => ({ id: each })))
  const byId = await any.getOrSetMany(['a'], () => ({ a: 1 }))
  const lengths: number[] = [...many, ...byId]
  const ids: string[] = rows.map((row) => row.id)
  const find = any.cached(async (each: string) => ({ each }), { name: 'find', ttl: 5 })
  const found: string = (await find('a')).each

  const users: Cache<User> = cluster.cache<User>('users')
  const user: User = await users.getOrSet('a', ({ previous }) => previous ?? { id: 'a' })
  const maybe: User | undefined = await users.get('a')
  const both: User[] = await users.getOrSetMany(['a'], async () => new Map<number, User>([[1, { id: 'a' }]]))
  // @ts-expect-error A loader must return what the cache holds.
  await users.getOrSet('a', () => 5)
  const part = (await any.namespace('part').getOrSet('a', () => 1)) + 1
  const all: readonly Cache[] = [any, users]
  return [id, lengths, ids, found, user, maybe, both, part, all]
}

/** The nodes may belong to another process. */
export async function useShared(): Promise<unknown> {
  const cluster = await Cluster.open({ dir: './data', shared: true })
  // @ts-expect-error Members belong to the process that has the nodes.
  cluster.admin.ring()
  return use(cluster)
}
