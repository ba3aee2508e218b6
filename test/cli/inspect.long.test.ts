// Tests `ringspun buckets`, `keys` and `get` against an application, a closed directory and a server.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { sharedDirectory } from '../processes/members.js'
import { openCluster, temporary } from '../runtime/threads/cluster-helpers.js'
import { Connection, type Ended, serve } from './helpers.js'

const program = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

/** The commands must not block this thread, because it serves the cluster. */
function commandsFor(...target: string[]) {
  const run = (command: string, ...args: string[]) =>
    new Promise<Ended>((resolve) => {
      execFile(process.execPath, [program, command, ...target, ...args], (error, stdout, stderr) =>
        resolve({ status: Number(error?.code ?? 0), stdout, stderr }),
      )
    })
  const json = async (command: string, ...args: string[]) => {
    const { stdout, stderr } = await run(command, '--json', ...args)
    expect(stdout, stderr).not.toBe('')
    return JSON.parse(stdout)
  }
  return { run, json }
}

test('the buckets of an application are shown while it runs, and after it has closed', async () => {
  const dir = sharedDirectory()
  const cluster = await openCluster({ dir })
  const { run, json } = commandsFor('--dir', dir)
  const carts = cluster.bucket('carts')
  for (const value of [1, '1']) await carts.put('-ann', value, { expiresAt: Date.UTC(2099, 0) })
  await carts.put(Buffer.from([255]), { at: new Date(0), count: 2n ** 60n })
  await carts.put('a\x1b[2J\nb', '\x1b[2J')
  const stock = cluster.bucket('stock', { exact: true })
  await cluster.update([[stock, 'lamp']], () => [3])

  expect((await run('get', 'carts', '--', '-ann')).stdout).toBe(
    "Sibling 1 of 2:\n1\nSibling 2 of 2:\n'1'\nExpires: 2099-01-01T00:00:00.000Z\n",
  )
  const { stdout } = await run('keys', 'carts')
  expect(stdout).toMatch(/^-ann\na.+b\n0xff\n$/)
  expect(stdout + (await run('get', 'carts', 'a\x1b[2J\nb')).stdout).not.toContain('\x1b')
  expect(await json('keys', 'carts', '--prefix=-')).toMatchObject({ keys: ['-ann'], complete: true })
  expect(await json('keys', 'carts', '--limit', '1')).toMatchObject({
    keys: [expect.anything()],
    complete: false,
  })
  expect(await run('get', 'carts', 'bob')).toMatchObject({ status: 1, stdout: '' })
  expect(await run('get', 'cart', 'bob')).toMatchObject({
    status: 64,
    stderr: expect.stringContaining('the bucket carts?'),
  })
  expect(cluster.hasBucket('cart')).toBe(false)
  expect((await json('buckets')).buckets).toMatchObject([
    { name: 'carts', keys: 3, properties: { conflicts: 'siblings' } },
    { name: 'stock', keys: 1, properties: { exact: true } },
  ])

  await cluster.close()
  expect(await json('get', 'carts', '--hex', '0xff')).toEqual({
    key: { $bytes: '/w==' },
    values: [{ at: { $date: '1970-01-01T00:00:00.000Z' }, count: { $bigint: String(2n ** 60n) } }],
  })
})

test('a cache is shown with its namespaces and invalidations, and counts no hit', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir })
  const { run, json } = commandsFor('--dir', dir)
  const users = cluster.cache('users', { ttl: 3_600_000, stale: 3_600_000, keep: 'restart', memory: 2 ** 22 })
  await users.set('ann', 'Oslo', { tags: ['old'] })
  await users.set('bob', 'Rome', { tags: ['removed'] })
  await users.set('\0', 'escaped')
  await users.namespace('eu').set('cleo', 1, { ttl: Number.POSITIVE_INFINITY })
  await users.invalidate('old', 'stale')
  await users.invalidate('removed', 'gone')

  expect((await run('get', 'users', 'ann')).stderr).toContain('the cache users? Add --cache.')
  expect(await json('keys', 'users', '--cache')).toEqual({
    keys: ['\0', 'ann'],
    namespaces: ['users/eu'],
    complete: true,
  })
  expect((await json('keys', 'users/eu', '--cache', '--prefix', 'c')).keys).toEqual(['cleo'])
  expect(await json('get', 'users/eu', 'cleo', '--cache')).toEqual({
    key: 'cleo',
    values: [1],
    state: 'fresh',
  })
  expect(await json('get', 'users', 'ann', '--cache')).toMatchObject({ values: ['Oslo'], state: 'stale' })
  expect((await json('get', 'users', 'bob', '--cache')).values).toEqual([])
  expect((await json('buckets')).caches).toMatchObject([
    {
      name: 'users',
      memoryBytes: expect.any(Number),
      properties: { ttl: 3_600_000, keep: 'restart', memory: 2 ** 22 },
    },
  ])
  expect(users.stats()).toMatchObject({ hits: 0, staleHits: 0, misses: 0 })
})

test('what a Redis client stored is shown as text', async () => {
  const { port } = await serve('--dir', temporary(), '--nodes', '1', '--partitions', '4')
  const redis = await Connection.open(port)
  await redis.say('SELECT', '2')
  await redis.say('HSET', 'ann', 'city', 'Oslo')
  const { run } = commandsFor('--port', String(port))
  expect((await run('get', '@2', 'ann')).stdout).toBe("{ city: <bytes 'Oslo'> }\nExpires: never\n")
  expect((await run('buckets')).stdout).toMatch(/@2 +1 +- +conflicts=last-write-wins n=1/)
})

test('import --exact creates an exact bucket in an open or closed directory, and converts none', async () => {
  const dir = sharedDirectory()
  const cluster = await openCluster({ dir })
  await cluster.bucket('carts').put('ann', 1, { timeout: 60_000 })
  const file = join(temporary(), 'accounts.jsonl')
  writeFileSync(file, '{"key":"ann","value":5}\n')
  const { run, json } = commandsFor('--dir', dir)
  for (const bucket of ['open', 'closed']) {
    expect(await run('import', '--bucket', bucket, '--exact', file)).toMatchObject({ status: 0 })
    expect((await run('import', '--bucket', 'carts', '--exact', file)).stderr).toContain('is not exact')
    await cluster.close()
  }
  const { buckets } = await json('buckets')
  const exact = buckets.filter(({ properties }) => properties.exact)
  expect(exact.map(({ name, keys }) => `${name} ${keys}`)).toEqual(['closed 1', 'open 1'])
})
