// What do calls cost in a process that cannot map the holder's memory, as on macOS and Windows? Compares the
// socket with shared memory and with Redis, by the CPU time of this process plus the holder or the server.
//
//     --rounds N    the number of rounds (default 5), each of which lasts a sixth of --seconds

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { Cluster } from '../../dist/index.js'
import { kinds, withJson } from '../sample-values.mjs'
import { openRedis } from '../stores/redis.mjs'
import { alternate, priced, rate, table, temporaryDirectory } from '../tools.mjs'

const warmUps = 2

export async function run({ seconds, options }) {
  const { dir, remove } = temporaryDirectory()
  const redis = await openRedis(dir)
  if (redis === undefined) throw new Error('this benchmark needs redis-server')
  const data = join(dir, 'data')
  const open = (memory) =>
    Cluster.open({ dir: data, nodes: 3, shared: { lingerMs: 0, memory }, log: () => {} })
  const [socket, mapped] = [await open('socket'), await open(undefined)]
  const holder = [Number(readFileSync(join(data, 'processes', 'pid'), 'latin1'))]
  const [cache, mappedCache] = [socket, mapped].map((cluster) => cluster.cache('values', { ttl: 3_600_000 }))
  const bucket = socket.bucket('values', { conflicts: 'last-write-wins' })
  const rows = []
  try {
    for (const kind of [kinds.small, kinds.response]) {
      const server = withJson(redis, kind)
      const entries = kind.values.map((value, at) => [`key:${at}`, value])
      await Promise.all(
        entries.flatMap((entry) => [cache.set(...entry), bucket.put(...entry), server.set(...entry)]),
      )
      const calls = [
        ['hit', holder, (key) => cache.get(key).then(checkFound)],
        ['get', holder, (key) => bucket.get(key).then(({ value }) => checkFound(value))],
        ['Redis GET', redis.pids, (key) => server.get(key).then(checkFound)],
        ['hit, shared memory', holder, (key) => mappedCache.get(key).then(checkFound)],
        ['cache set', holder, (key, value) => cache.set(key, value)],
        ['Redis SET', redis.pids, server.set],
      ]
      for (const callers of [16, 1]) {
        const contestants = calls.map(([name, pids, call]) => ({
          name,
          run: () =>
            priced(() => rate((at) => call(...entries[at % entries.length]), callers, seconds / 6), pids),
        }))
        const results = await alternate(contestants, Number(options.rounds ?? 5), warmUps)
        const costs = Object.fromEntries(results.map(({ name, cpu }) => [name, cpu]))
        rows.push({ value: kind.label, callers: String(callers), ...costs })
      }
    }
  } finally {
    await Promise.all([socket.close(), mapped.close(), redis.close()])
    // Opening the directory for exclusive use waits until the holder has released it.
    await (await Cluster.open({ dir: data, log: () => {} })).close()
    remove()
  }
  console.log('CPU time per call, in microseconds\n')
  table(rows)
  return rows
}

function checkFound(value) {
  if (value == null) throw new Error('a store has lost a key')
}
