// How long do cache libraries take to clear a cache over the Redis protocol? Keyv, BentoCache and unstorage
// each list the keys with their prefix and delete them, in different ways. The benchmark clears `--keys` keys
// (default 5,000) among 5,000 others, alternating between `ringspun serve` and a Redis without persistence.
// `--against DIR` adds the build of another clone.

import { fileURLToPath, pathToFileURL } from 'node:url'
import { redisDriver } from 'bentocache/drivers/redis'
import { Redis } from 'ioredis'
import { createClient } from 'redis'
import unstorageDriver from 'unstorage/drivers/redis'
import { freePorts, startProgram, until } from '../../scripts/servers/program.mjs'
import { diskDirectory, median, table } from '../tools.mjs'

const others = 5_000
const roundsCounted = 7

export async function run({ options }) {
  const keys = Number(options.keys ?? 5_000)
  const { dir, remove } = diskDirectory(options.dir)
  const servers = await startServers(options.against, dir)
  try {
    const results = {}
    for (const [library, open] of Object.entries(libraries)) {
      results[library] = await timesOf(open, servers, keys)
    }
    table(Object.entries(results).map(([library, times]) => rowOf(library, times)))
    return results
  } finally {
    for (const { stop } of servers) await stop()
    remove()
  }
}

async function startServers(against, dir) {
  const [port, ownPort, otherPort] = await freePorts(3)
  const listen = (number) => ['--port', String(number)]
  const serve = (build, name, number) =>
    startProgram(
      process.execPath,
      [
        fileURLToPath(new URL('dist/cli/main.js', build)),
        'serve',
        '--dir',
        `${dir}/${name}-data`,
        '--conflicts',
        'last-write-wins',
        '--dw',
        '0',
        ...listen(number),
      ],
      `${dir}/${name}`,
    )
  const redis = [...listen(port), '--bind', '127.0.0.1', '--save', '']
  const servers = [
    { name: 'redis', port, ...(await startProgram('redis-server', redis, `${dir}/redis`)) },
    { name: 'ringspun', port: ownPort, ...(await serve(new URL('../../', import.meta.url), 'own', ownPort)) },
  ]
  if (against !== undefined)
    servers.push({
      name: 'other build',
      port: otherPort,
      ...(await serve(pathToFileURL(`${against}/`), 'other', otherPort)),
    })
  const running = servers.filter(({ pid }) => pid !== undefined)
  for (const { port } of running) {
    const client = connect(port)
    await until('the server', () => client.ping())
    await fill(client, (i) => `other:${i}`, others)
    client.disconnect()
  }
  return running
}

/** The Redis adapter of each library. `keyOf` returns the Redis keys of its cache. */
const libraries = {
  // @keyv/redis 4 and 5 send these commands.
  keyv: async (port) => {
    const client = createClient({ url: `redis://127.0.0.1:${port}` })
    await client.connect()
    const clear = async () => {
      const deletions = []
      let cursor = '0'
      do {
        const page = await client.scan(cursor, { MATCH: 'app::*', COUNT: 1000, TYPE: 'string' })
        cursor = String(page.cursor)
        if (page.keys.length > 0) deletions.push(client.unlink(page.keys))
      } while (cursor !== '0')
      await Promise.all(deletions)
    }
    return { keyOf: (i) => `app::${i}`, clear, close: () => client.close() }
  },
  bentocache: async (port) => {
    // The factory ignores the driver's connection. Without this one, it would use the default port, where an
    // unrelated server may be running.
    const connection = { host: '127.0.0.1', port }
    const driver = redisDriver({ connection }).factory({ connection, prefix: 'app' })
    return { keyOf: (i) => `app:${i}`, clear: () => driver.clear(), close: () => driver.disconnect() }
  },
  unstorage: async (port) => {
    const driver = unstorageDriver({ base: 'app', host: '127.0.0.1', port })
    return { keyOf: (i) => `app:${i}`, clear: () => driver.clear(), close: () => driver.dispose() }
  },
}

/** Returns the milliseconds of each round, by server. The first rounds are a warm-up. */
async function timesOf(open, servers, keys) {
  const times = Object.fromEntries(servers.map(({ name }) => [name, []]))
  const warmUp = 3
  for (let round = 0; round < warmUp + roundsCounted; round++) {
    for (const { name, port } of servers) {
      const cache = await open(port)
      const client = connect(port)
      await fill(client, cache.keyOf, keys)
      const begun = performance.now()
      await cache.clear()
      if (round >= warmUp) times[name].push(performance.now() - begun)
      const left = await client.dbsize()
      if (left !== others) throw new Error(`${name} has ${left} keys after a clear, not ${others}`)
      client.disconnect()
      await cache.close()
    }
  }
  return times
}

function rowOf(library, times) {
  const row = { library }
  for (const [name, rounds] of Object.entries(times)) {
    row[`${name} ms`] = median(rounds).toFixed(1)
    if (name !== 'redis' && times.redis !== undefined)
      row[`${name}: ratio`] = median(rounds.map((ms, at) => ms / times.redis[at])).toFixed(2)
  }
  return row
}

function connect(port) {
  const client = new Redis({ port, host: '127.0.0.1' })
  // The first attempts fail while a server starts, and ioredis retries.
  client.on('error', () => {})
  return client
}

async function fill(client, keyOf, count) {
  const value = Buffer.alloc(100, 'x')
  for (let at = 0; at < count; at += 1_000) {
    const pipeline = client.pipeline()
    for (let i = at; i < Math.min(count, at + 1_000); i++) pipeline.set(keyOf(i), value)
    await pipeline.exec()
  }
}
